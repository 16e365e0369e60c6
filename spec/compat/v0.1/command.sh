# A script written against the command of release 0.1. It runs in an empty directory and prints
# what scripts depend on: records and exit statuses. Text for people may change.
status() { sediment "$@" > output 2>&1; echo "$*: $?"; }
lists() { word=$1; shift; sediment "$@" | grep -qw "$word"; echo "$* lists $word: $?"; }

echo 'return { key = function() return "keep", 2 end }' > two.lua
cat > topics.lua <<'END'
return {
  events = { retention_ms = -1 },
  prices = { partitions = 2, cleanup_policy = "compact", policy_script = "two.lua" },
}
END
cat > fill.lua <<'END'
local store = assert(require("sediment").open "store")
for i, value in ipairs { "1", "bad", "3" } do
  local options = { timestamp = 1700000000000 + i, headers = { { "h", "v" } } }
  assert(store:topic("events"):append("k" .. i, value, options))
end
assert(store:close())
END
cat > sum.lua <<'END'
local label = ...
return {
  topics = { "events" },
  dead_letter = "rejected",
  commit_every = false,
  init = function(state) state.sum = 0 end,
  on_record = function(record, state) state.sum = state.sum + assert(tonumber(record.value)) end,
  on_done = function(state) print(label, state.sum) end,
}
END

status --version
status apply topics.lua --store store
status apply topics.lua --store store -n --reset --delete
"$SEDIMENT_LUA" fill.lua
sediment cat events --store store
sediment cat events --store store --json --from 1 --max 1
sediment cat --partition store/events-0 --from 2 --uncommitted --skip-corrupt
sediment run sum.lua first --store store -q
sediment run sum.lua second --store store -q
sediment run sum.lua other --store store -q --group other --from 2
sediment run sum.lua uncommitted --store store -q --no-commit --from 2
sediment cat rejected --store store | cut -f 4,5
lists prices topics --store store
lists compact topics prices --store store
lists other groups --store store
lists events groups sum --store store
lists keep policy two --store store
status policy spare two.lua --store store
status policy spare --delete --store store
status groups other --delete --store store
status maintain --store store
status backup backup --store store
status verify --store backup
status verify --partition backup/events-0
status copy backup events target renamed --group sum -q
sediment cat renamed --store target
status topics events --delete --store store
status cat events --store store
status cat --no-such-option
