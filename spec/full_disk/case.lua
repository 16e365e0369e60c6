-- Fills the empty file system at DIRECTORY, frees it in one WAY, and checks every record.
--     case.lua WAY OPTIONS DIRECTORY
-- OPTIONS are words:
--     foreign      another file takes the last free blocks, also after each close
--     reopen       the store is closed and opened again before deleting
--     killed       the process that fills the disk is killed
--     command      the sediment command deletes
--     background   background work frees the space
--     competitor   another process tries to append all the time
--     copied       the store's files come from a plain copy, so Btrfs copies them on write
--     cloned       the control pages share their blocks with other files, as after a snapshot
local disk = require "disk"
local sediment = require "sediment"

local way, options, root, role = arg[1], arg[2], arg[3], arg[4]
local path = root .. "/s"
local function has(option) return options:find(option, 1, true) ~= nil end
local function shell(line) assert(disk.run(line) == 0, line) end
local function again(as)
  return ("exec %s %s %s '%s' '%s' %s"):format(arg[-1], arg[0], way, options, root, as)
end
local function open() return assert(sediment.open(path, { background = has "background" })) end
local function value(offset) return ("%08d"):format(offset):rep(250) end

local function command(words)
  shell(("out=$(bin/sediment %s --store '%s' 2>&1) || ! echo \"$out\""):format(words, path))
end

local function append(topic)
  local expected = assert(topic:latest())
  local offset, message, code = topic:append("key" .. expected % 5, value(expected))
  assert(offset == expected or code == "disk_full", message)
  return offset
end

local function check(topic, last)
  local previous = topic:earliest() - 1
  for offset, _, found in topic:records() do
    assert(found == value(offset), "wrong value at " .. offset)
    assert(offset == previous + 1 or way == "compaction", "gap before " .. offset)
    previous = offset
  end
  assert(previous == last, ("the last record is %d, not %d"):format(previous, last))
end

-- Writeback makes the mapped pages clean, so the next write to each of them faults.
local function exhaust()
  if has "foreign" then
    for _, size in ipairs { "256k", "4k" } do
      local dd = "sync -f '%s'; dd if=/dev/zero bs=%s >> '%s/filler' 2> /dev/null"
      disk.run(dd:format(root, size, root))
    end
  end
  shell(("sync -f '%s'"):format(root))
end

local function fill(topic)
  -- Deleting these must free more than the competitor and the later appends take together.
  for _ = 1, 2200 do assert(append(topic)) end
  if has "cloned" then
    disk.run(([[cd '%s' && mkdir clones && { chattr +C clones
      cp --reflink=always --parents s/sediment.control s/*/sediment.control clones
    } 2> /dev/null]]):format(root))
  end
  exhaust()
  for _ = 1, 3 do
    while append(topic) do end
    exhaust()
  end
  return topic:latest() - 1
end

-- Puts keys across the page boundaries of the append buffer, at every alignment that fits.
local function append_across_pages(topic)
  for i = 1, 600 do
    local offset, message, code = topic:append(("k"):rep(16 + i % 16), ("v"):rep(40))
    assert(offset or code == "disk_full", message)
  end
end

if role == "filler" then
  print(fill(open():topic "t"))
  io.stdout:flush()
  os.execute "kill -9 $PPID"
elseif role == "competitor" then
  local topic = assert(open():topic "competitor")
  print "ready"
  io.stdout:flush()
  local batch = { { value = ("c"):rep(30000) } }
  local deadline = os.time() + 100
  while not disk.exists(root .. "/../stop") and topic:latest() < 40 and os.time() < deadline do
    local offset, message, code = topic:append_batch(batch)
    assert(offset or code == "disk_full", message)
  end
  print "done"
  os.exit(0)
end

local function commit(store, offset)
  local consumer = assert(store:consumer { group = "g", topics = { "t" } })
  assert(consumer:commit { t = { [0] = offset } })
  consumer:close()
end

local function create()
  local store = open()
  assert(store:topic("t", {
    retention_ms = -1,
    segment_bytes = way == "one_segment" and 2 ^ 30 or 2 ^ 20,
    cleanup_policy = way == "compaction" and "compact" or "delete",
    min_compaction_lag_ms = 1e9,
  }))
  if way == "queue" then
    assert(store:topic("t"):alter { retention_ms = 0, retention_groups = "g" })
    commit(store, 0)
  end
  assert(store:topic("competitor", {}) and store:topic("small", {}))
  assert(append(assert(store:topic("other", {}))))
  assert(store:close())
  if has "copied" then
    shell(("cd '%s' && cp -r --reflink=never s copy && rm -r s && mv copy s"):format(root))
  end
  local free = "$(df -k --output=avail . | tail -n 1)"
  shell(("cd '%s' && sync -f . && fallocate -l $((%s - 12000))K ballast"):format(root, free))
end

local function delete_with_api(store, topic, last)
  if way == "delete_topic" then return assert(store:delete_topic "t") end
  if way == "compaction" then
    assert(topic:alter { min_compaction_lag_ms = 0 })
    return assert(topic:compact { force = true })
  end
  if way == "retention" then
    assert(topic:alter { retention_bytes = 1 })
  elseif way == "queue" then
    commit(store, last - 2)
  else
    assert(topic:delete_records(last - 2) == last - 2)
  end
  if not has "background" then assert(topic:retain()) end
end

local function delete_with_command(last)
  local steps = ({
    delete_topic = { "topics t --delete" },
    retention = { "topics t --set retention.bytes=1", "maintain" },
    compaction = { "topics t --set min.compaction.lag.ms=0", "compact t" },
  })[way]
  if not steps then
    local store = open()
    if way == "queue" then
      commit(store, last - 2)
    else
      assert(store:topic("t"):delete_records(last - 2))
    end
    store:close()
    exhaust()
  end
  for _, step in ipairs(steps or { "maintain" }) do command(step) end
end

create()
local last
if has "killed" then
  local filler = io.popen(again "filler")
  last = assert(tonumber(filler:read "*l"))
  filler:close()
end
local store = open()
local topic = assert(store:topic "t")
local small = assert(store:topic "small")
if not last then assert(small:append("k", "v") and small:flush()) end
last = last or fill(topic)
check(topic, last)
append_across_pages(small)

if has "reopen" or has "command" then
  local closed, message, code = store:close()
  assert(closed or code == "disk_full", message)
  exhaust()
  if has "command" then delete_with_command(last) end
  store = open()
  topic = store:topic "t"
  if topic then check(topic, last) end
end

local competitor = has "competitor" and io.popen(again "competitor")
if competitor then assert(competitor:read "*l" == "ready") end
if not has "command" then delete_with_api(store, topic, last) end
if competitor then
  disk.write(root .. "/../stop", "")
  assert(competitor:read "*l" == "done")
  competitor:close()
end

local other = assert(store:topic "other")
if has "background" then
  local used = ("$(du -sk '%s' 2> /dev/null | cut -f 1)"):format(path)
  shell("until [ " .. used .. " -lt 6500 ]; do sleep 0.1; done")
  -- The files shrink before the pass repays the reserve. `retain` waits for the end of that pass.
  if way ~= "delete_topic" then
    assert(assert(topic:retain()).segments == 0, "background work left segments to delete")
  end
end
for i = 1, 500 do assert(append(other), "still full after " .. i .. " appends") end
assert(other:flush())
if way ~= "delete_topic" then
  check(topic, last)
  assert(append(topic) == last + 1)
end
assert(store:close())

store = open()
check(store:topic "other", 500)
if way ~= "delete_topic" then check(store:topic "t", last + 1) end
assert(store:close())
command "verify"
print(way .. " freed the disk")
