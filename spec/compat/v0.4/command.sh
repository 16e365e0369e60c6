# A script written against what release 0.4 added to the command. It runs in an empty directory.
export SEDIMENT_STORE=store
status() { sediment "$@" > output 2>&1; echo "$*: $?"; }

cat > count.lua <<'END'
local counts
return {
  topics = { "users" }, exactly_once = true, checkpoint = false,
  init = function(_, store) counts = assert(store:kv "counts") end,
  on_reset = function() assert(counts:delete "records") end,
  on_record = function() assert(counts:incr("records", 1, { init = 0 })) end,
}
END
cat > work.lua <<'END'
local store = assert(require("sediment").open "store")
local queue = assert(store:queue("mail", { group = "senders" }))
assert(queue:reject(assert(queue:take()), "no address"))
assert(queue:close() and store:close())
END

status put users u1 Ana
status put users u2 Bo --ttl 1h
status delete users u1
status get users u1
sediment get users u2
status run count.lua
status put users u3 Cy
status run count.lua --keep-state
sediment get counts records
status run count.lua --from earliest
sediment get counts records
status put sums 5 1200 --key-format int64 --value-format int64
sediment dump sums --key-format hex --value-format int64

status topics mail --create
echo welcome | status produce mail --key ana
echo later | status produce mail --key bo --delay 1h
"$SEDIMENT_LUA" work.lua
sediment queue mail --json | grep -Eo '"(group|backlog|leased|waiting|dead_letters)":[^,}]*' | sort
status queue mail senders --retry-dead

status topics events --create
echo '{"k":"{\"id\":1}","v":"{\"op\":\"c\",\"after\":{\"id\":1,\"name\":\"Ana\"},\"source\":{}}"}' |
  status produce events --format jsonl --key k --value v
status copy --changelog debezium store events replica rows
sediment dump rows --store replica
