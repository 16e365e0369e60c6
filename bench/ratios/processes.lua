-- The measurements of bench/ratios/init.lua that start whole processes. It prints the CPU time of
-- one in microseconds. The store is created once, by the version that is measured.
--     lua bench/ratios/processes.lua DIRECTORY NAME
local lua, directory, name = arg[-1], arg[1], arg[2]

local OPEN = ("local store = assert(require[[sediment]].open[[%s]])"):format(directory)

local function program(body)
  return ("%s -e '%s %s assert(store:close())'"):format(lua, OPEN, body)
end

local function command(words)
  return ("SEDIMENT_LUA=%s sediment %s --store %s"):format(lua, words, directory)
end

local function add_keys(store)
  local kv = assert(store:kv "t")
  for i = 1, 10000 do assert(kv:put(i, ("v"):rep(100))) end
end

local function add_segments(store)
  local topic = assert(store:topic("t", { segment_index_bytes = 1024 }))
  for _ = 1, 10000 do assert(topic:append("k", "v") and topic:roll()) end
end

local function add_topics(store)
  for i = 1, 2000 do assert(assert(store:topic("t" .. i, {})):append("k", "v")) end
end

local CASES = {
  start = { fill = add_keys, runs = 20, line = program "assert(store:kv[[t]]:get(1))" },
  get = { fill = add_keys, runs = 20, line = command "get t 1" },
  open = { fill = add_segments, runs = 2, line = program "assert(store:topic[[t]]:latest() > 0)" },
  topics = { fill = add_topics, runs = 2, line = command "topics" },
}

local case = CASES[name]
if not require("lfs").attributes(directory) then
  local store = assert(require("sediment").open(directory))
  case.fill(store)
  assert(store:close())
end

-- The last line of `times` has the user and system time of the shell's children.
local SCRIPT = 'bash -ec "for _ in {1..%d}; do %s; done > /dev/null; LC_ALL=C; times"'
local pipe = assert(io.popen(SCRIPT:format(case.runs, case.line)))
local user, system = pipe:read("*a"):match "0m(%S+)s 0m(%S+)s%s*$"
pipe:close()
print((user + system) / case.runs * 1e6)
