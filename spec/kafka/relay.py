"""A loopback relay to one broker on loopback. relay.lua starts it and describes what it does.

    relay.py BROKER_PORT REPLY_FILE

Each line of stdin is `SERIAL NAME VALUE`, and sets a field of Link. The relay then replaces
REPLY_FILE with `SERIAL PORT BYTES_UP BYTES_DOWN [API_KEY=REQUESTS ...]`.
"""
import collections
import os
import socket
import struct
import sys
import threading
import time

HOST = "127.0.0.1"
UP, DOWN = 0, 1
PIECE = 2048
NAMES_BROKERS = {3, 10, 60}  # Metadata, FindCoordinator, DescribeCluster
TOO_FEW_BROKERS = b"broker(s) are registered"


class Link:
    """What all connections share."""

    def __init__(self):
        self.rate, self.stall, self.cut, self.cut_at = 0, 0, 0, -1
        self.delay_at = -1
        self.cuts_left, self.lose_at, self.fences = -1, -1, 0
        self.bytes, self.free_at = [0, 0], [0.0, 0.0]
        self.requests = collections.Counter()
        self.sockets = set()
        self.lock = threading.Lock()

    def send(self, sink, frame, way):
        at = 0
        while at < len(frame):
            while self.stall and not self.cut:
                time.sleep(0.02)
            rate = self.rate
            piece = frame[at:at + (PIECE if rate else 64 * PIECE)]
            at += len(piece)
            with self.lock:
                self.bytes[way] += len(piece)
                # A thread that wakes late may catch up, so that a busy machine keeps the rate.
                start = max(self.free_at[way], time.monotonic() - 0.1)
                due = self.free_at[way] = start + len(piece) / rate if rate else 0
            time.sleep(max(0, due - time.monotonic()))
            sink.sendall(piece)

    def disconnect(self, sockets):
        for each in sockets:
            self.sockets.discard(each)
            try:
                each.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass


def read_frame(source):
    head = source.recv(4, socket.MSG_WAITALL)
    size = struct.unpack(">i", head)[0]
    body = source.recv(size, socket.MSG_WAITALL)
    if len(body) < size:
        raise OSError("closed within a frame")
    return head + body


def address(port):
    return HOST.encode() + struct.pack(">i", port)


def change_response(key, frame):
    if key == link.lose_at:
        link.lose_at = -1
        raise OSError("the response is lost")
    if link.fences and TOO_FEW_BROKERS in frame:
        link.fences -= 1
        return frame.replace(TOO_FEW_BROKERS, b"currently fenced".ljust(len(TOO_FEW_BROKERS)))
    if key in NAMES_BROKERS:
        return frame.replace(address(broker_port), address(own_port))
    return frame


def pump(source, sink, way, keys):
    """`keys` has the API key of each request in flight, by correlation id."""
    try:
        while not link.cut:
            frame = read_frame(source)
            if way == UP:
                key = keys[frame[8:12]] = struct.unpack(">h", frame[4:6])[0]
                with link.lock:
                    link.requests[key] += 1
                if key == link.cut_at and link.cuts_left:
                    link.cuts_left -= 1
                    break
                if key == link.delay_at:
                    time.sleep(0.1)
            else:
                frame = change_response(keys.pop(frame[4:8], None), frame)
            link.send(sink, frame, way)
    except (OSError, ValueError, struct.error):
        pass
    link.disconnect([source, sink])


def accept():
    while True:
        client = server.accept()[0]
        try:
            broker = socket.create_connection((HOST, broker_port))
        except OSError:
            client.close()
            continue
        keys = {}
        for each in client, broker:
            each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            link.sockets.add(each)
        for args in (client, broker, UP, keys), (broker, client, DOWN, keys):
            threading.Thread(target=pump, args=args, daemon=True).start()


def reply(serial):
    with link.lock:
        words = [serial, own_port, *link.bytes, *("%d=%d" % item for item in link.requests.items())]
    with open(reply_file + ".new", "w") as file:
        print(*words, file=file)
    os.rename(reply_file + ".new", reply_file)


broker_port, reply_file, link = int(sys.argv[1]), sys.argv[2], Link()
server = socket.create_server((HOST, 0))
own_port = server.getsockname()[1]
threading.Thread(target=accept, daemon=True).start()
for line in sys.stdin:
    serial, name, value = line.split()
    if name == "quit":
        break
    setattr(link, name, int(value))
    if link.cut:
        link.disconnect(list(link.sockets))
    reply(serial)
