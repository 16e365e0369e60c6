local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

describe("with a remote tier, the command", function()
  local directory, url

  local function run(line)
    local words = {}
    for word in line:gmatch "%S+" do words[#words + 1] = word end
    return scripts.sediment(directory .. "/s", (table.unpack or unpack)(words))
  end
  local function prints(pattern, line) assert.matches(pattern, (support.succeeded(run(line)))) end
  local function complains(expected, pattern, line)
    local stdout, stderr, status = run(line)
    assert.matches(pattern, stderr)
    assert.equal(expected, status, line)
    return stdout, stderr
  end
  local function unmount() assert(os.rename(directory .. "/tier", directory .. "/away")) end
  local function mount() assert(os.rename(directory .. "/away", directory .. "/tier")) end

  -- Each record has a segment of 72 bytes. After maintenance, the last two are local.
  local function append(first, last)
    local store = support.open(directory .. "/s", { options = { remote_storage_url = url } })
    local config = { remote_storage_enable = true, retention_ms = -1, segment_ms = "forever",
      local_retention_bytes = 100, segment_bytes = 1000 }
    local topic = assert(store:topic("t", config))
    for i = first, last do assert(topic:roll() and topic:append("k" .. i, "v" .. i)) end
    store:close()
  end

  before_each(function()
    directory = support.foreign()
    url = "file://" .. directory .. "/tier"
    append(0, 3)
    prints("3 segments uploaded %(216 B%), 2 segments evicted", "maintain")
  end)
  after_each(support.cleanup)

  it("saves the URL in a new store, but no credentials", function()
    for _, setting in ipairs { "remote.storage.s3.secret.access.key=HIDDEN",
      "AWS_SESSION_TOKEN=HIDDEN", "remote.storage.url=user:HIDDEN@bucket" } do
      local stdout, stderr = complains(2, ".", "defaults --store ../n --set " .. setting)
      assert.not_matches("HIDDEN", stdout .. stderr)
      assert.is_false(disk.exists(directory .. "/n"))
    end
    complains(1, "another store", "defaults --store ../n --set remote.storage.url=" .. url)
    complains(1, "no remote tier", "tier --store ../n")
    prints("/tier2\n", "defaults --store ../n --set remote.storage.url=" .. url .. "2")
    prints("the same", "copy . t ../n")
    prints('"topic":"t"', "tier --store ../n --json")
  end)

  it("says why it rejects a config", function()
    complains(1, "compacted topic", "topics t --set cleanup.policy=compact")
    complains(1, "delete.on.disable", "topics t --set remote.storage.enable=false")
    complains(1, "must not exceed", "topics t --set retention.bytes=1")
    complains(1, "compacted topic",
      "topics c --create --set cleanup.policy=compact --set remote.storage.enable=true")
  end)

  it("reports on both tiers during an outage", function()
    append(4, 4)
    unmount()
    complains(1, "mounted", "maintain")
    prints("t%-0 +0%-2 +3 +216 B +2 +72 B +failed: unavailable", "tier")
    prints("216 B +delete +no limit +216 B\n", "topics")
    prints("remote\n.*remote\n.*both\n.*local\n.*local\n$", "segments t")
    prints("0%-1 .-remote%): unlimited.*tier_failed.*is failing", "explain t")
    prints('"pending_size":72,"segments":3,"size":216.*"log":1100', "plan --json")
    prints("is failing.*Remote tier.*remote segment", "report -o -")
    prints("5\n", "groups g --seek 0 --topic t")
    complains(0, "360 B.*216 B in the remote tier", "topics t --set retention.bytes=720")
    local metrics = run "metrics"
    for name, value in pairs { remote_size_bytes = 216, remote_segments = 3, remote_failed = 1,
      remote_copy_lag_bytes = 72, remote_copy_errors_total = 1, size_limit_bytes = 1100,
      consumer_group_retention_used_ratio = 0.5 } do
      assert.equal(value, tonumber(metrics:match(name .. '{[^}]*topic="t"[^}]*} (%S+)')), name)
    end
    complains(1, "may be intact", "verify")
    mount()
    prints('"uploaded_segments":1', "maintain --json")
    prints(" ok\n", "topics t")
  end)

  it("reads both tiers, or fails without skipping", function()
    local readers = {
      ["cat t"] = "v0\n.*v1\n.*v2\n.*v3\n$",
      ["get t k0"] = "^v0\n$",
      ["dump t"] = "^k0\tv0\n.*k3\tv3\n$",
      ["segments t --batches --json"] = '^{"base_offset":0.*"remote".*"both".*"local"',
      ["groups g --seek @1 --topic t"] = "0 +4\n",
      ["copy . t ../plain"] = "0%-3 +0%-3.*the same",
    }
    unmount()
    for line in pairs(readers) do assert.equal("", (complains(1, "mounted", line))) end
    mount()
    for line, pattern in pairs(readers) do prints(pattern, line) end
  end)

  it("keeps a checkpoint through an outage", function()
    disk.write(directory .. "/count.lua", [[return { topics = { "t" }, checkpoint = true,
      on_corrupt = "skip",
      on_record = function(_, state) state.n = (state.n or 0) + 1 print(state.n) end }]])
    local lines = { "run ../count.lua", "run ../count.lua --partition t-0 --state-dir ../state" }
    for _, line in ipairs(lines) do prints("^1\n2\n3\n4\n$", line) end
    append(4, 6)
    prints("3 segments evicted", "maintain")
    for _, line in ipairs(lines) do
      unmount()
      assert.equal("", (complains(1, "mounted", line)))
      mount()
      prints("^5\n6\n7\n$", line)
    end
  end)

  it("restores a store, and says what is missing", function()
    prints("t%-0: restored from offset 0 up to offset 2 %(3 segments", "restore " .. url .. " ../n")
    prints("v0\n.*v2\n$", "cat t --store ../n")
    prints("\n0 segments uploaded", "maintain --store ../n")
    prints("%(owner%)", "tier --claim --store ../n")
    complains(1, "taken over", "maintain")
    complains(1, "not empty", "restore " .. url .. " ../n")
    complains(2, "not a URL", "restore ../m " .. url)
    scripts.shell("rm " .. directory .. "/tier/*/t-0/" .. disk.log(1))
    local listing = complains(1, "lacks 1 segment", "restore --json " .. url .. " ../m")
    assert.matches('"end_offset":3,"missing_segments":1', listing)
    complains(1, disk.log(1), "segments t --batches")
  end)

  it("lets an outdated backup claim the tier only by force", function()
    complains(0, "not copied", "backup ../b")
    prints("tier_read_only", "explain t --store ../b")
    prints("No size cap: t", "plan --store ../b")
    append(4, 4)
    prints("1 segment uploaded", "maintain")
    complains(1, "%-%-force", "tier --claim --store ../b")
    local stdout = complains(0, "reuses any offsets", "tier --claim --force --store ../b")
    assert.matches("%(owner%).*Discarded up to 1 record ", stdout)
  end)

  it("says how many records maintenance has deleted", function()
    complains(0, "warning", "topics t --set retention.bytes=216")
    prints("\nt: up to 1 record deleted\n", "maintain")
    complains(0, "warning", "topics t --set retention.bytes=100")
    prints('"deleted_records":1,', "maintain --json")
  end)

  it("tells eviction from loss", function()
    prints("leaves the local disk at the next.*delete 0 segments",
      "explain t --set local.retention.bytes=0")
    prints("delete 1 segment", "explain t --set retention.bytes=216")
    prints("upload_disabled",
      "explain t --set remote.log.copy.disable=true --set local.retention.bytes=-2")
    complains(1, "must not exceed", "explain t --set retention.bytes=1")
    prints("^%+ c", "topics c --create --set cleanup.policy=compact")
    prints('"other_topics":%["t"%]', "erase c k0 --json")
    local off = " t --set remote.storage.enable=false --set remote.log.delete.on.disable=true"
    prints("tiering_disabled.*delete 2 segments", "explain" .. off)
    complains(0, "only in the remote tier %(up to 2 records", "topics" .. off)
    prints("yet to delete the objects of 1 topic", "tier")
    prints("0 segments uploaded", "maintain")
    prints("^0\t2\t", "cat t")
  end)
end)
