-- Measures __sediment_mirrors while 200 sources commit once a second each (README.md). A source is
-- a transactional producer that repeats the progress record of a real mirror.
--     ledger_size.lua BROKER_DIR SECONDS
local core = require "sediment.core"
local sediment = require "sediment"

local LEDGER, PROCESSES, SOURCES_EACH, REPORT_MS = "__sediment_mirrors", 8, 25, 5000
local dir, seconds, process = arg[1], assert(tonumber(arg[2])), arg[3]
local path = "kafka://" .. io.lines(dir .. "/servers")()
local until_ms = core.monotonic_ms() + 1000 * seconds

local function commit_repeatedly(text)
  local stores, ledgers = {}, {}
  for i = 1, SOURCES_EACH do
    stores[i] = assert(sediment.open(path,
      { transactional_id = ("size-%s-%d"):format(process, i), options = { ["linger.ms"] = 0 } }))
    ledgers[i] = assert(stores[i]:topic(LEDGER))
  end
  while core.monotonic_ms() < until_ms do
    local due_ms = core.monotonic_ms() + 1000
    for i, store in ipairs(stores) do
      local key = ("size/%s-%d"):format(process, i)
      assert(store:transaction(function(tx) tx:append(ledgers[i], key, text) end))
    end
    core.sleep_ms(math.max(0, due_ms - core.monotonic_ms()))
  end
end

if process then return commit_repeatedly(io.read "*a") end

local source = assert(sediment.open(dir .. "/source"))
local topic = assert(source:topic("size", {}))
local mirror =
  assert(sediment.mirror { source = source, topic = "size", target = path, source_id = "real" })
for i = 1, 10 do assert(topic:append("k" .. i, "v") and mirror:wait()) end
mirror:close()
local ledger = assert(assert(sediment.open(path)):topic(LEDGER))
local text = ""
for _, key, value in ledger:records {} do text = key == "size/real" and value or text end
for i = 1, PROCESSES do
  local command = "printf %%s '%s' | %s %s '%s' %d %d &"
  os.execute(command:format(text, arg[-1], arg[0], dir, seconds, i))
end
print(("progress: %d bytes\nseconds\tcommits\tbytes"):format(#text))
for i = 1, 1000 * seconds / REPORT_MS do
  core.sleep_ms(REPORT_MS)
  local pipe = assert(io.popen(("cat '%s/1/data/%s-0/'*.log | wc -c"):format(dir, LEDGER)))
  print(("%.0f\t%.0f\t%s"):format(i * REPORT_MS / 1000, ledger:latest() / 2, pipe:read "*l"))
  io.flush()
  pipe:close()
end
