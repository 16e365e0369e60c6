# A script written against the commands that release 0.2 added. It runs in an empty directory and
# prints what scripts depend on: records, members of JSON listings and exit statuses.
export SEDIMENT_STORE=store
status() { sediment "$@" > output 2>&1; echo "$*: $?"; }

# Later releases may add members, so only the named ones are printed.
members() {                               # members 'NAME...' COMMAND...
    names=$1; shift
    echo "$*:"
    sediment "$@" --json | NAMES=$names "$SEDIMENT_LUA" -e '
        for line in io.lines() do
          local object = require("cjson").decode(line)
          for name in os.getenv("NAMES"):gmatch "%S+" do
            local value = object[name]
            io.write(" ", name, "=", type(value) == "number" and ("%.0f"):format(value) or tostring(value))
          end
          print()
        end'
}

cat > count.lua <<'END'
return {
  topics = { "users" }, checkpoint = true, schema = 1,
  on_record = function(_, state) state.count = (state.count or 0) + 1 end,
  on_done = function(state) print("count", state.count) end,
}
END
printf 'id,name,at\n1,Ana,2023-11-14\n2,Bo,2023-11-15\n1,Rui,2023-11-16\n' > users.csv

status defaults --set retention.ms=forever --set "segment.ms=1h"
members 'config value' defaults
status defaults --unset segment.ms
status topics users --create --set cleanup.policy=compact
status topics users --create
status topics users --create --if-not-exists
status topics users --set delete.retention.ms=2d --unset segment.ms
status produce users users.csv --key id --value name --timestamp at
sediment run count.lua -q
echo '2:' | sediment produce users -K : -Z -q
sediment run count.lua -q
sediment get users 1
status get users 2
sediment get users 1 --history
sediment dump users
sediment dump users --at 2023-11-15T12:00
sediment cat users --to 3 --last 2 --format '%t %p %o %T %k=%s %K\n'
sediment cat users --key 1 -p 0 --json
status groups billing --seek 1 --topic users
sediment groups billing --json | grep -o '"committed":[0-9]*'
members 'topic partitions' topics
members 'base_offset records' segments users
status copy store users target --group billing
status copy store users target
sediment dump users --store target
sediment groups billing --store target --json | grep -o '"committed":[0-9]*'
status compact users --roll
status erase users 1
status get users 1
for command in 'explain users' plan 'report --output report.html' help 'completion bash'; do
    status $command
done
sediment metrics | grep '^sediment_log_start_offset{topic="users"'
members 'topic partition log_start_offset log_end_offset skipped_bytes' \
    import again target/users-0 --store imported

sediment defaults --set "remote.storage.url=file://$PWD/tier" > output
status topics audit --create --set remote.storage.enable=true --set segment.bytes=100
for value in first second; do echo $value | sediment produce audit -q; done
status maintain
status tier
sediment restore "file://$PWD/tier" restored > output
sediment cat audit --store restored --format '%o %s\n'
