// Checks the verdicts of spec/support/framings.lua against Kafka's own batch reader.
// Input lines: CODEC READABLE HEX NAME. Exits with 1 if a verdict differs or there is no input.
import java.nio.ByteBuffer;
import java.util.HexFormat;
import java.util.Scanner;
import org.apache.kafka.common.record.internal.MemoryRecords;

public class Framings {
  /** Returns why Kafka rejects a two-record batch with this payload, or null. */
  static String rejection(short codec, byte[] payload) {
    ByteBuffer batch = ByteBuffer.allocate(61 + payload.length);
    // Iterating does not verify the CRC, so it stays 0.
    batch.putLong(0).putInt(49 + payload.length).putInt(0).put((byte) 2).putInt(0);
    batch.putShort(codec).putInt(1).putLong(1).putLong(1);
    batch.putLong(-1).putShort((short) -1).putInt(-1).putInt(2).put(payload).flip();
    try {
      MemoryRecords.readableRecords(batch).records().forEach(record -> {});
      return null;
    } catch (RuntimeException | org.xerial.snappy.SnappyError e) {
      return e + " (" + e.getCause() + ")";
    }
  }

  public static void main(String[] args) {
    Scanner input = new Scanner(System.in);
    boolean agrees = input.hasNextLine();
    while (input.hasNextLine()) {
      String[] fields = input.nextLine().split(" ", 4);
      String why = rejection(Short.parseShort(fields[0]), HexFormat.of().parseHex(fields[2]));
      if ((why == null) == Boolean.parseBoolean(fields[1])) continue;
      System.out.println(fields[3] + ": " + (why == null ? "Kafka reads it" : why));
      agrees = false;
    }
    System.exit(agrees ? 0 : 1);
  }
}
