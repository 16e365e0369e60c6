-- For memo.c. An input is the old facts of a deleted row. The ledger either rejects them, or takes
-- back exactly the keys that job/view/memo.lua finds.
package.path = "lua/?.lua;lua/?/init.lua"
local core = require "sediment.core"
local memo = require "sediment.job.view.memo"

return function(input)
  local out, writes = core.view_writes(), core.view_writes()
  local rules = { part = tostring }
  local ledger, closures = core.view_ledger(rules, "index", {}, type, out, writes, 99)
  writes:set("rid", input)
  ledger:has_entry(nil, "a\0id\0")
  closures.begin "id"
  if not closures.replace("commit", nil) then return end
  local keys, found = memo.parse_facts(input), {}
  for _, key in ipairs(out:keys()) do found[key] = assert(keys[key]) end
  for _, key in ledger.next_group, ledger, 0 do
    if key:find "^g" then found[key:sub(2)] = assert(keys[key:sub(2)]) end
  end
  for key in pairs(keys) do assert(found[key]) end
end
