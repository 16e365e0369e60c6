import java.util.*;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.server.policy.*;

/** The limits of a hosted cluster, and a tool that grants permissions. */
public class Hosting implements CreateTopicPolicy, AlterConfigPolicy {
  public void configure(Map<String, ?> settings) {}

  public void close() {}

  public void validate(CreateTopicPolicy.RequestMetadata request) {
    check(request.configs());
    if (request.topic().startsWith("capped") && number(request.configs(), "retention.ms", 0) < 0)
      throw new PolicyViolationException("retention.ms must have a limit");
    if (!request.topic().startsWith("strict")) return;
    if (request.configs().containsKey("flush.ms"))
      throw new InvalidConfigurationException("a config cannot be set");
    if (number(request.configs(), "max.compaction.lag.ms", Long.MAX_VALUE) < 6 * 3600000)
      throw new PolicyViolationException("max.compaction.lag.ms is too short");
  }

  public void validate(AlterConfigPolicy.RequestMetadata request) { check(request.configs()); }

  private static long number(Map<String, String> configs, String name, long missing) {
    return configs.get(name) == null ? missing : Long.parseLong(configs.get(name));
  }

  private static void check(Map<String, String> configs) {
    if (number(configs, "segment.bytes", Long.MAX_VALUE) < 50 << 20)
      throw new PolicyViolationException("segment.bytes is too small");
    if (number(configs, "max.message.bytes", 0) > 8 << 20)
      throw new PolicyViolationException("max.message.bytes is too large");
  }

  /** Hosting SERVERS USER:RESOURCE_TYPE:PREFIX:OPERATION,OPERATION... ... */
  public static void main(String[] args) throws Exception {
    List<AclBinding> acls = new ArrayList<>();
    for (String rule : List.of(args).subList(1, args.length)) {
      String[] fields = rule.split(":");
      var type = ResourceType.fromString(fields[1]);
      var resource = new ResourcePattern(type, fields[2], PatternType.PREFIXED);
      for (String operation : fields[3].split(",")) {
        acls.add(new AclBinding(resource, new AccessControlEntry("User:CN=" + fields[0], "*",
            AclOperation.fromString(operation), AclPermissionType.ALLOW)));
      }
    }
    try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", args[0]))) {
      admin.createAcls(acls).all().get();
    }
  }
}
