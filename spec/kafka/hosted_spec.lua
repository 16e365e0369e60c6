-- A hosted cluster: its limits on topics, its load balancer, certificates and permissions.
-- spec/kafka/hosted sets the broker up.
local disk = require "disk"
local patient = require "kafka.patient"
local real = require "kafka.real"
local scripts = require "scripts"
local sediment = require "sediment"
local server = require "nginx.server"
local support = require "support"
local workers = require "kafka.workers"

local TLS, PATH = os.getenv "SEDIMENT_TLS", "kafka://" .. os.getenv "SEDIMENT_BALANCER"
local MIB, SHORT_MS, LONG_MS = 1024 * 1024, 1000, 4000
local IS_OUTAGE = { unavailable = true, timeout = true }

-- For what is slow and differs little between versions of librdkafka: it runs with the system's.
local it_once = os.getenv "LIBRDKAFKA_DIR" and function() end or it

local serial, files, stores

local function replace(path, text)
  disk.write(path .. ".new", text)
  assert(os.rename(path .. ".new", path))
end

local function balance(mode, keeps_connections)
  if not keeps_connections then serial = real.fresh() end
  replace(TLS .. "/mode", mode .. " " .. serial)
end

local function install(name, only)
  for _, kind in ipairs(only and { only } or { "pem", "key" }) do
    replace(files .. "." .. kind, disk.read(("%s/%s.%s"):format(TLS, name, kind)))
  end
end

local function options_of(timeout_ms)
  return {
    timeout_ms = timeout_ms, state_dir = support.path(), transactional_id = real.fresh "id",
    options = {
      ["security.protocol"] = "ssl", ["ssl.ca.location"] = TLS .. "/ca.pem",
      ["ssl.certificate.location"] = files .. ".pem", ["ssl.key.location"] = files .. ".key",
      ["session.timeout.ms"] = 3000, ["heartbeat.interval.ms"] = 300,
    },
  }
end

local function open(user, timeout_ms)
  install(user)
  stores[#stores + 1] = patient(sediment.open, PATH, options_of(timeout_ms))
  return stores[#stores]
end

local function write_client_config(directory)
  install "app"
  local settings = ""
  for setting, value in pairs(options_of().options) do
    settings = settings .. setting .. "=" .. value .. "\n"
  end
  disk.write(directory .. "client", settings)
end

local function eventually(f) return assert(real.await(120, f)) end

local function code_of(f, ...)
  local ok, result, _, code = pcall(f, ...)
  if ok then return code end
  return type(result) == "table" and result.code or error(result, 0)
end

-- On a busy machine, a call with a short timeout can end before the broker has responded.
local function is_denied(f, ...)
  local code
  for _ = 1, 20 do
    code = code_of(f, ...)
    if not IS_OUTAGE[code] then break end
  end
  assert.equal("unauthorized", code)
end

local function append_async(topic)
  local pending, message, code = topic:append_async("k", "v")
  if not pending then return nil, message, code end
  return pending:wait(60000)
end

local function transact(store, topic)
  return store:transaction(function(tx) tx:append(topic, "k", "v") end)
end

local function count_records(topic)
  local count = 0
  for _ in topic:records() do count = count + 1 end
  return count
end

local function counting_job(input, totals_name)
  local totals
  return {
    group = real.fresh "job", topics = { input }, exactly_once = true, checkpoint = false,
    init = function(_, store)
      totals = assert(store:kv(totals_name))
      assert(store:window(totals_name .. "-window", {
        size_ms = "1m", grace_ms = 0, on_close = function() end,
      }))
    end,
    on_record = function(record) assert(totals:incr(record.key, 1, { init = 0 })) end,
  }
end

local function finish(service)
  assert(service:wait(120000))
  assert(service:close())
end

describe("a hosted cluster", function()
  local topic, admin, name

  before_each(function()
    stores, files = {}, support.path()
    balance "lenient"
    topic, admin, name = workers.begin()
  end)
  after_each(function()
    balance "lenient"
    for _, store in ipairs(stores) do store:close() end
    real.close_all()
    workers.finish()
  end)

  local function config_of(topic_name) return assert(assert(admin:topic(topic_name)):describe()) end

  describe("with limits on topics", function()
    if os.getenv "LIBRDKAFKA_DIR" then return end -- They do not depend on its version.
    local edge, edge_path
    before_each(function()
      edge_path = support.path()
      edge = assert(sediment.open(edge_path))
      stores[1] = edge
    end)

    local function mirror(options)
      options.source, options.target, options.topic = edge, real.PATH, real.fresh "events"
      local config = { segment_bytes = "20MiB", max_message_bytes = "10MiB", retention_ms = 123456 }
      assert(assert(edge:topic(options.topic, config)):append("k", "v"))
      return assert(sediment.mirror(options)), options.topic
    end

    it("gets a kv without only the rejected config", function()
      local kv_name = real.fresh "kv"
      assert(assert(real.open { state_dir = support.path() }:kv(kv_name)):put("k", "v"))
      local config = config_of(kv_name)
      assert.same({ value = 64 * MIB, source = "topic" }, config["segment.bytes"])
      assert.equal("compact", config["cleanup.policy"].value)
      assert.not_equal("topic", config["max.message.bytes"].source)
    end)

    for what, create in pairs {
      ["kv"] = function(store, kv_name) assert(store:kv(kv_name)) end,
      ["job's table"] = function(store, kv_name)
        assert(require("sediment.job.internal_topics").kv(store, kv_name))
      end,
      ["mirror of a kv"] = function(_, kv_name)
        assert(assert(edge:kv(kv_name)):put("k", "v"))
        finish(assert(sediment.mirror { source = edge, target = real.PATH, topic = kv_name }))
      end,
    } do
      it("gets a " .. what .. " when configs are rejected with both error codes", function()
        local kv_name = real.fresh "strict"
        create(real.open { state_dir = support.path() }, kv_name)
        local config = config_of(kv_name)
        assert.equal("compact", config["cleanup.policy"].value)
        assert.equal(64 * MIB, config["segment.bytes"].value)
        assert.equal(3600000, config["delete.retention.ms"].value)
      end)
    end

    it("raises an invalid config that the user has asked for", function()
      assert.error_matches(function()
        admin:topic(real.fresh "strict", { flush_ms = 1000 })
      end, "a config cannot be set")
    end)

    it("gets the kvs that nginx opens before and after the fork", function()
      if server.missing then return pending(server.missing) end
      workers.serve { http = ([[init_by_lua_block {
        store = assert(require("resty.sediment").open(%q, { state_dir = %q }))
        early = assert(store:kv %q)
      }]]):format(real.PATH, support.path(), real.fresh "strict") }
      assert.equal("1 2", workers.run(([[
        local late = assert(store:kv %q)
        assert(early:put("k", "1"))
        assert(late:put("k", "2"))
        return early:get "k" .. " " .. late:get "k"]]):format(real.fresh "strict")))
      assert.no_match("too large", workers.nginx:log())
    end)

    it("gets a mirror's target, progress and dead letters", function()
      local letters = real.fresh "letters"
      local started, target = mirror { source_id = "edge", dead_letter = letters }
      finish(started)
      assert.equal(1, count_records(assert(admin:topic(target))))
      assert.equal(123456, config_of(target)["retention.ms"].value)
      assert.equal(10000, config_of "__sediment_mirrors"["delete.retention.ms"].value)
      assert.equal("delete", config_of(letters)["cleanup.policy"].value)
      assert.same({ value = -1, source = "topic" }, config_of(letters)["retention.ms"])
    end)

    it("applies its own retention where it rejects an unlimited one", function()
      local target, letters = real.fresh "capped", real.fresh "capped"
      assert(assert(edge:topic(target, {})):append("k", "v"))
      finish(assert(sediment.mirror {
        source = edge, target = real.PATH, topic = target, dead_letter = letters,
      }))
      local job_letters = real.fresh "capped"
      finish(assert(real.open { state_dir = support.path() }:job {
        group = real.fresh "job", topics = { target }, dead_letter = job_letters, on_record = error,
      }))
      assert.equal(1, count_records(assert(admin:topic(job_letters))))
      for _, created in ipairs { target, letters, job_letters } do
        assert.not_equal("topic", config_of(created)["retention.ms"].source)
      end
    end)

    it("gets the target of a row mirror", function()
      local target = real.fresh "rows"
      assert(edge:topic(target, {}))
      finish(assert(sediment.mirror {
        source = edge, target = real.PATH, topic = target, changelog = "debezium",
      }))
      assert.equal("compact", config_of(target)["cleanup.policy"].value)
    end)

    it("gets a copy of a kv", function()
      local kv_name = real.fresh "kv"
      assert(assert(edge:kv(kv_name)):put("k", "v"))
      assert(real.run(("sediment copy %s %s %s"):format(edge_path, kv_name, real.PATH)))
      assert.equal(1, count_records(assert(admin:topic(kv_name))))
    end)

    it("reports a rejected config that the user has asked for", function()
      local started, target = mirror { config = { max_message_bytes = "9MiB" } }
      assert.equal("policy", eventually(function()
        started:wait(100)
        return started:stats().code
      end))
      started:close()
      real.fails("unknown_topic", admin:topic(target))
      real.fails("policy", admin:topic(target, { segment_bytes = MIB }))
    end)

    it("truncates a dead letter that would need a rejected limit", function()
      local letters = real.fresh "letters"
      assert(topic:alter { max_message_bytes = 8 * MIB })
      patient(function()
        local offset, message, code = topic:append("k", ("v"):rep(7 * MIB))
        return offset, message, code == "too_large" and "timeout" or code
      end)
      finish(assert(admin:job {
        group = real.fresh "job", topics = { name }, dead_letter = letters,
        on_record = function() error "rejected" end,
      }))
      assert.equal(1, count_records(assert(admin:topic(letters))))
    end)
  end)

  it_once("needs only the documented permissions", function()
    local input, log, totals = real.fresh "input", real.fresh "log", real.fresh "kv"
    assert(assert(admin:topic(input, {})):append("k", "v"))
    assert(admin:topic(log, {}))
    local store = open "app"
    assert(assert(store:topic(log)):append("k", "v"))
    assert(transact(store, assert(store:topic(log))))
    finish(assert(store:job(counting_job(input, totals))))
    assert.equal("1", assert(store:kv(totals)):get "k")
    assert.equal("compact", config_of "__sediment_jobs"["cleanup.policy"].value)
    assert.equal("compact", config_of "__sediment_producers"["cleanup.policy"].value)
  end)

  -- The first user gets no producer id, and the second one may write only to other topics.
  for _, user in ipairs { "reader", "writer" } do
    it("denies each kind of write to the " .. user, function()
      local store = open(user)
      local denied = assert(store:topic(name))
      for _ = 1, 2 do
        real.fails("unauthorized", denied:append("k", "v"))
        real.fails("unauthorized", denied:append_batch { { value = "1" }, { value = "2" } })
        real.fails("unauthorized", append_async(denied))
        real.fails("unauthorized", transact(store, denied))
      end
      assert.equal(0, denied:latest())
    end)
  end

  for _, mode in ipairs { "close", "reset" } do
    it("is in an outage while its load balancer answers a handshake with " .. mode, function()
      local store = open("admin", SHORT_MS)
      local far = patient(store.topic, store, name)
      balance(mode)
      assert.is_true(IS_OUTAGE[code_of(sediment.open, PATH, options_of(SHORT_MS))])
      assert.is_true(IS_OUTAGE[code_of(far.latest, far)])
      assert.is_true(IS_OUTAGE[code_of(far.append, far, "k", "v")])
      balance "lenient"
      patient(far.append, far, "k", "v")
    end)
  end

  it("rejects a certificate that is expired or missing, and its own can be rejected", function()
    install "expired"
    real.fails("unauthorized", sediment.open(PATH, options_of()))
    local options = options_of()
    options.options["ssl.certificate.location"], options.options["ssl.key.location"] = nil, nil
    real.fails("unauthorized", sediment.open(PATH, options))
    install "admin"
    options = options_of()
    options.options["ssl.ca.location"] = TLS .. "/old-ca.pem"
    local message = real.fails("unauthorized", sediment.open(PATH, options))
    assert.matches("may also have expired, or be for another host name", message)
  end)

  it("names a key file that cannot be read", function()
    install("admin", "pem")
    local message = support.raised(sediment.open, PATH, options_of())
    assert.matches("check that this process can read " .. files .. ".key", message, 1, true)
  end)

  it_once("sediment run does not warn of a shared table that it may not read", function()
    local directory, input = support.foreign(), real.fresh "input"
    assert(assert(admin:topic(input, {})):append("k", "v"))
    assert(real.open { state_dir = directory .. "state" }:table(name, { shared = true }))
    write_client_config(directory)
    disk.write(directory .. "job.lua", ("return { topics = { %q }, group = %q, on_record = type }")
      :format(input, real.fresh "job"))
    local _, stderr = support.succeeded(scripts.sediment(directory, "run", "job.lua", "-q",
      "--store", PATH, "--command-config", "client", "--state-dir", "state"))
    assert.equal("", stderr)
  end)

  it_once("lets a copy stand by only with Read on the election's group", function()
    local directory, input = support.foreign(), real.fresh "input"
    assert(assert(admin:topic(input, {})):append("k", "v"))
    write_client_config(directory)
    disk.write(directory .. "job.lua", ([[return { topics = { %q }, tables = {},
      on_record = function() io.popen "kill $PPID":close() end }]]):format(input))
    local function run(group)
      return select(2, scripts.sediment(directory, "run", "job.lua", "--follow", "--standby",
        "--store", PATH, "--command-config", "client", "--state-dir", "state", "--group", group))
    end
    assert.matches("1 record in .*; committed", (run(real.fresh "job")))
    local message, status = run "denied"
    assert.matches("needs Read on group 'denied.standby'", message)
    assert.equal(1, status)
  end)

  describe("that stops accepting a certificate", function()
    it("denies new connections, although an old one still works", function()
      assert(topic:append("k", "v"))
      local store = open("old", SHORT_MS)
      local far = patient(store.topic, store, name)
      patient(far.latest, far)
      balance("strict", true)
      is_denied(count_records, far)
      is_denied(far.append, far, "k", "v")
    end)

    it("accepts its replacement from a store that stays open", function()
      local store = open("old", SHORT_MS)
      local far = patient(store.topic, store, name)
      local kv = patient(store.kv, store, real.fresh "kv")
      local function consumer(group)
        local options = { group = group, topics = { name }, auto_offset_reset = "earliest" }
        return patient(store.consumer, store, options)
      end
      local alone, member = consumer(), consumer(real.fresh "group")
      local function receives(reader, value)
        return function()
          for _, record in ipairs(reader:poll { timeout_ms = 100 } or {}) do
            if record.value == value then return true end
          end
        end
      end
      local calls = {
        function() return far:append("k", "v") end,
        function() return append_async(far) end,
        function() return transact(store, far) end,
        function() return kv:put("k", "v") end,
        function() return count_records(far) end,
      }
      local function use_all(value)
        for _, call in ipairs(calls) do eventually(function() return not code_of(call) end) end
        assert(topic:append("k", value))
        eventually(receives(alone, value))
        eventually(receives(member, value))
      end
      use_all "before"
      balance "strict"
      is_denied(member.commit, member)
      for _, call in ipairs(calls) do is_denied(call) end
      install("admin", "pem")
      is_denied(calls[5])
      install("admin", "key")
      use_all "after"
      patient(member.commit, member)
    end)

    it_once("does not stop jobs whose files were replaced in time", function()
      local store, totals, seen = open("old", LONG_MS), real.fresh "kv", {}
      local exact = patient(store.job, store, counting_job(name, totals))
      local plain = patient(store.job, store, {
        group = real.fresh "job", topics = { name },
        on_record = function(record) seen[record.key] = true end,
      })
      local function process(key)
        assert(topic:append(key, "v"))
        for _, job in ipairs { exact, plain } do
          eventually(function()
            local is_done = job:wait(1000)
            assert.not_equal("failed", job:stats().state, job:stats().error)
            return is_done
          end)
        end
        assert.is_true(seen[key])
        assert.equal("1", assert(real.open { state_dir = support.path() }:kv(totals)):get(key))
      end
      process "before"
      install "admin"
      balance "strict"
      process "after"
      exact:close()
      plain:close()
    end)

    it_once("accepts its replacement from nginx, without a reload", function()
      if server.missing then return pending(server.missing) end
      assert(topic:alter { cleanup_policy = "compact" })
      install "old"
      workers.serve { init_worker = ([[
        local patient = require "kafka.patient"
        store = patient(require("resty.sediment").open, %q, { timeout_ms = %d, options = {
          ["security.protocol"] = "ssl", ["ssl.ca.location"] = %q,
          ["ssl.certificate.location"] = %q, ["ssl.key.location"] = %q } })
        topic = patient(store.topic, store, %q)
        state = patient(store.table, store, %q, { follow = true })
      ]]):format(PATH, LONG_MS, TLS .. "/ca.pem", files .. ".pem", files .. ".key", name, name) }
      local function returns(expected, text)
        eventually(function() return workers.run(text) == expected end)
      end
      local APPEND = [[return select(3, topic:append("k", %q)) or "done"]]
      returns("done", APPEND:format "before")
      returns("before", [[return state:get "k"]])
      balance "strict"
      returns("unauthorized", APPEND:format "lost")
      returns("unauthorized", "return select(3, topic:latest())")
      install "admin"
      returns("done", APPEND:format "after")
      returns("after", [[return state:get "k"]])
    end)
  end)
end)
