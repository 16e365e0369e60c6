-- Helpers for specs of several stores that mirror or copy their topic t to each other.
local assert = require "luassert"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"

local sites = {}

--- Returns { store, path, topic }. Without `config` the topic does not exist.
function sites.new(config, options)
  local path = support.path()
  local store = support.open(path, options)
  return { store = store, path = path, topic = config and assert(store:topic("t", config)) }
end

-- Returns the closed mirror, what was logged, and the message and the code of a failure.
local function attempt(from, to, id, options)
  local stderr, logged = io.stderr, {}
  options = options or {}
  options.source, options.target = options.source or from.store, to.store
  options.topic, options.source_id = from.name or "t", id
  options.target_topic = to.name or "t"
  rawset(io, "stderr", { write = function(_, text) logged[#logged + 1] = text end })
  local mirror = assert(sediment.mirror(options))
  local ok, done, message, code = pcall(mirror.wait, mirror, 120000)
  mirror:close()
  rawset(io, "stderr", stderr)
  assert(ok, done)
  return mirror, table.concat(logged), message, code
end

--- Mirrors until the target is complete. Returns the stats and what was logged.
function sites.mirror(from, to, id, options)
  local mirror, logged, message = attempt(from, to, id, options)
  assert(not message, message)
  to.topic = assert(to.store:topic(to.name or "t"))
  return mirror:stats(), logged
end

--- The code that accepts the stop with this message.
function sites.code(message) return (assert(message:match "%-%-accept (%x+)", message)) end

--- Expects a stop that can be accepted. Returns its code, its message and what was logged.
function sites.stop(from, to, id, options)
  local _, logged, message, code = attempt(from, to, id, options)
  assert.equal("policy", code, message)
  return sites.code(message), message, logged
end

--- The same as `mirror`, after accepting a stop.
function sites.accept(from, to, id, options)
  options = options or {}
  options.accept = sites.stop(from, to, id, options)
  return sites.mirror(from, to, id, options)
end

--- Runs a plain copy. Returns its messages and status.
function sites.copy(from, to, ...)
  local _, said, status =
    scripts.sediment("/", "copy", "-q", from.path, from.name or "t", to.path, to.name or "t", ...)
  to.topic = to.store:topic(to.name or "t")
  return said, status
end

function sites.words(site) return support.words(site.topic:records { partition = 0 }) end

--- The size of a local site's first partition on disk.
function sites.bytes(site)
  local bytes = 0
  assert(site.topic:roll())
  for _, segment in ipairs(assert(site.topic:segments(0))) do bytes = bytes + segment.size end
  return bytes
end

return sites
