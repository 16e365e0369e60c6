local disk = require "disk"
local manual = require "manual"
local scripts = require "scripts"
local sediment = require "sediment"
local server = require "nginx.server"
local support = require "support"

describe("monitoring", function()
  local path, store

  before_each(function()
    local topic
    path, store, topic = support.begin {
      cleanup_policy = "compact,delete",
      retention_bytes = "1MB",
      retention_ms = "10s",
    }
    for i = 1, 10 do
      topic:append("k", i)
    end
    assert(topic:roll() and topic:flush() and store:maintain())
    assert(store:consumer({ group = 'g"\n', topics = { "t" } }):commit { t = { [0] = 0 } })
    support.now = support.now + 5000
  end)
  after_each(support.cleanup)

  local function sample(text, name)
    return tonumber(
      text:match("\nsediment_" .. name .. '{[^}]*topic="t"[^}]*} (%S+)')
        or text:match("\nsediment_" .. name .. " (%S+)")
    )
  end

  local function all_metrics()
    support.open(path, { options = { remote_storage_url = "file://" .. support.foreign() } })
    assert(store:topic("tiered", { remote_storage_enable = true }))
    local source = assert(store:topic("mirrored", { retention_ms = -1 }))
    local options = { source = store, target = support.path(), topic = "mirrored" }
    local mirror = assert(sediment.mirror(options))
    assert(source:append("k", "v") and mirror:wait(60000) and mirror:close())
    local script = { group = "job", topics = { "mirrored" }, on_record = function() end }
    local job = assert(store:job(script))
    assert(job:wait(60000) and job:close())
    local views = { copies = { from = "rows", map = function(row) return row end } }
    job = assert(store:kv "rows" and store:job { group = "views", views = views })
    assert(job:wait(60000) and job:close())
    assert(assert(store:queue("mirrored", { group = "queue" })):close())
    assert(store:set_defaults { store_max_bytes = 1 })
    return store:metrics()
  end

  it("measures ages by the store's clock", function()
    local text = store:metrics()
    assert.equal(5, sample(text, "oldest_record_age_seconds"))
    assert.equal(5, sample(text, "maintenance_age_seconds"))
    assert.equal(0.5, sample(text, "consumer_group_retention_used_ratio"))
  end)

  it("shows another process the counters, after the writer has exited", function()
    local deleted = store:topic("t"):retain({ now = support.now + 9999 }).bytes
    store:close()
    local text = support.succeeded(scripts.sediment(path, "metrics"))
    assert.equal(10, sample(text, "records_appended_total"))
    assert.equal(1, sample(text, "cleans_total"))
    assert.equal(deleted, sample(text, "deleted_bytes_total"))
    assert.equal(
      deleted + sample(text, "compacted_bytes_total"),
      sample(text, "appended_bytes_total")
    )
    assert.is_true(sample(text, "flushes_total") > 0 and sample(text, "longest_clean_seconds") > 0)
    assert.matches('{"group":"g\\"\\u000a",', scripts.sediment(path, "metrics", "--json"), 1, true)
  end)

  it("reports the last compaction of a closed store", function()
    store:close()
    local text = support.succeeded(scripts.sediment(path, "metrics"))
    assert.equal((support.now - 5000) / 1000, sample(text, "cleaned_timestamp_seconds"))
  end)

  it("reports failed maintenance until it succeeds, also across restarts", function()
    local function restart()
      assert(store:close())
      store = support.open(path)
      assert(store:topic("t"):append("k", "v") and store:topic("t"):roll())
      local text = store:metrics()
      return { sample(text, "uncleanable"), sample(text, "unretained_partitions") }
    end
    assert(store:policy("p", "return { segment = error, key = error }"))
    assert(store:topic("t"):alter { policy_script = "p" })
    assert.is_nil(store:topic("t"):retain() or store:topic("t"):compact { force = true })
    assert.same({ 1, 1 }, restart())
    assert(store:policy("p", "return { key = function() end }") and store:maintain())
    assert.same({ 0, 0 }, restart())
  end)

  it("adds the given labels to every series, and none by default", function()
    local labels = { store = 'a "b"\n', zone = "1" }
    local plain, labeled = store:metrics(), store:metrics { labels = labels }
    local added = 'store="a \\"b\\"\\n",zone="1"'
    for line in labeled:gmatch "\n(sediment_[^\n]*)" do
      assert.matches("{" .. added, line, 1, true)
    end
    local function stable(text) return (text:gsub("\nsediment_disk_[^\n]*", "")) end
    local stripped = labeled:gsub("{" .. added .. "}", ""):gsub("{" .. added .. ",", "{")
    assert.equal(stable(plain), stable(stripped))
    assert.equal(math.floor(support.now / 1000), sample(plain, "export_timestamp_seconds"))
    local text = support.succeeded(scripts.sediment(path, "metrics", "--label", "store=a=b"))
    assert.matches('\nsediment_topics{store="a=b"} 2\n', text, 1, true)
    text = support.succeeded(scripts.sediment(path, "metrics", "--label", "store=a", "--json"))
    assert.matches('{"labels":{"store":"a"},"name":"sediment_topics","value":2}', text, 1, true)
  end)

  it("rejects labels that Prometheus would drop or confuse", function()
    for _, word in ipairs { "topic=a", "__name__=a", "1a=b", "a-b=c", "a=", "a" } do
      local _, message, status = scripts.sediment(path, "metrics", "--label", word)
      assert.same({ 2, true }, { status, message:find "%-%-label: " ~= nil })
    end
    assert.equal(2, select(3, scripts.sediment(path, "metrics", "--label=a=1", "--label=a=2")))
    for _, labels in ipairs { { group = "a" }, { "a" }, { a = true } } do
      assert.error_matches(function() store:metrics { labels = labels } end, "bad argument #1")
    end
  end)

  it("documents every metric, and alerts only on metrics that exist", function()
    assert.not_matches("remote", store:metrics())
    local text = all_metrics()
    for name in text:gmatch "# TYPE sediment_(%S+)" do
      assert.truthy(manual.read("docs/cli.md"):find("`" .. name .. "`"), name)
    end
    for name in manual.read("examples/prometheus/alerts.yml"):gmatch "sediment_([%w_]+)" do
      assert.truthy(text:find("\nsediment_" .. name .. "[ {]"), name)
    end
  end)

  it("passes promtool", function()
    if scripts.shell "command -v promtool" == "" then return pending "promtool is not installed" end
    disk.write(path .. ".prom", all_metrics())
    assert.equal("", scripts.shell("promtool check metrics 2>&1 < " .. path .. ".prom"))
    assert.matches(
      "SUCCESS",
      scripts.shell "promtool test rules spec/operations/alerts_test.yml 2>&1"
    )
  end)

  it("explains, erases and reads all partitions in nginx", function()
    if server.missing then return pending(server.missing) end
    local init = [[local t = assert(require("resty.sediment").open %q):topic "t"
      local partition = select(6, t:records { partition = "all" }())
      ngx.log(ngx.ERR, t:explain().topic, partition, t:roll("all")[0], t:erase("k").records)]]
    local nginx = server.start { workers = 1, init_worker = init:format(path) }
    nginx:stop()
    assert.matches("t0101", nginx:log())
  end)

  it("serves the documented nginx location", function()
    if server.missing then return pending(server.missing) end
    local conf = manual.blocks("docs/operations.md", "nginx")[1].code:gsub("/var/lib/app/log", path)
    local init, http = conf:match "init_worker_by_lua_block (%b{})(.*)"
    http = http:gsub("listen [%d.:]+", "listen unix:%%(folder)/metrics")
    local nginx = server.start { workers = 2, init_worker = init:sub(2, -2), http = http }
    finally(function() nginx:stop() end)
    nginx.socket = nginx.folder .. "/metrics"
    assert.equal(10, sample(nginx:get "/metrics", "records_appended_total"))
    assert.equal("", nginx:errors())
  end)
end)
