-- Downloads a schema and its references through Confluent's REST API. Messages never quote a
-- response, which could repeat the credentials.
local bundle = require "sediment.registry.bundle"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local transient = require "sediment.base.transient"

local client = {}

local NO_MODULE = "it needs the module sediment.registry.http, which is missing or does not load: "
  .. "build with libcurl (Debian: libcurl4-openssl-dev), or install the rock sediment-registry"
local NOT_SERIALIZED = "HTTP 500 for %s; if the registry cannot serialize this schema, as Karapace "
  .. "cannot with a reference or java_multiple_files, save protoc's descriptor with "
  .. "`sediment schemas --import FILE --registry URL`"
local UNKNOWN_ID, SLICE_MS = "40403", 100
local FIRST_PAUSE_MS, LONGEST_PAUSE_MS = 100, 1000

local fail = errors.fail

local function fail_transiently(format, ...)
  fail("unavailable", "%s", transient.note(format:format(...)))
end

-- Any other status comes from a wrong URL or request.
local function is_transient(status) return status == 408 or status == 429 or status >= 500 end

--- Returns the optional C module. `open` calls this, so that a later chroot does no harm.
---@return table?
function client.load()
  local found, http = pcall(require, "sediment.registry.http")
  return found and http or nil
end

local function await(request, scheduler, deadline)
  local yields, pause_ms = scheduler:mode("a schema fetch", "wait") == "yield", 1
  while true do
    local status, body, is_too_large = request:result(yields and 0 or SLICE_MS)
    if status ~= nil then return status, body, is_too_large end
    if core.monotonic_ms() > deadline then return false, "Timeout was reached" end
    if yields and scheduler:stopping() then return false, "the host is stopping" end
    if yields then scheduler:sleep(pause_ms) end
    pause_ms = math.min(2 * pause_ms, 16)
  end
end

local function send(session, path)
  local endpoint = session.endpoint
  local http = client.load() or fail("unsupported", NO_MODULE) ---@type any
  local left_ms = math.max(1, session.deadline - core.monotonic_ms())
  local request, problem = http.get(endpoint.url .. path, left_ms, bundle.SIZE_MAX, endpoint.user,
    endpoint.password, endpoint.ca)
  if not request then fail_transiently("%s", problem) end
  local status, body, is_too_large = await(request, session.scheduler, session.deadline)
  request:close()
  if is_too_large then fail("unsupported", "the response is larger than 8 MiB") end
  return status, body
end

-- Returns false if there is no time for another request.
local function pause(session, ms)
  local scheduler = session.scheduler
  if core.monotonic_ms() + 2 * ms > session.deadline then return false end
  if scheduler:mode("a schema fetch", "wait") ~= "yield" then
    core.sleep_ms(ms)
    return not core.caught_signal()
  end
  scheduler:sleep(ms)
  return not scheduler:stopping()
end

local function escape(text)
  return (text:gsub("[^%w._~-]", function(c) return ("%%%02X"):format(c:byte()) end))
end

---@return sediment.registry.schema
local function get(session, path, subject)
  local query = subject and (path:find "%?" and "&" or "?") .. "subject=" .. escape(subject) or ""
  local status, body = send(session, path .. query)
  local pause_ms = FIRST_PAUSE_MS
  while status and is_transient(status) and pause(session, pause_ms) do
    status, body = send(session, path .. query)
    pause_ms = math.min(2 * pause_ms, LONGEST_PAUSE_MS)
  end
  if not status then fail_transiently("%s", body) end
  if status == 401 or status == 403 then
    fail("unauthorized", "access was denied (HTTP %d); check the user and password", status)
  end
  -- A subject need not be named after its topic, and not every registry then looks further.
  if status == 404 and subject then return get(session, path) end
  if status == 500 and path:find "format=serialized" then
    fail_transiently(NOT_SERIALIZED, path:sub(1, 300))
  end
  -- Any other 404 comes from a wrong URL or a proxy, and must not turn records into dead letters.
  local is_unknown = status == 404 and (core.json_object(body) or {}).error_code == UNKNOWN_ID
  if is_unknown and path:find "^/schemas/" then fail("invalid_record", "the id is unknown") end
  if is_transient(status) then fail_transiently("HTTP %d for %s", status, path:sub(1, 300)) end
  if status ~= 200 then fail("unavailable", "HTTP %d for %s", status, path:sub(1, 300)) end
  local schema = bundle.parse(body, true)
  return schema or fail("unavailable", "the response is not a schema; check the URL")
end

local function serialized(session, id, subject)
  return get(session, ("/schemas/ids/%d?format=serialized"):format(id), subject)
end

--- Returns the bundle of an id, or raises an error object. All its requests share one timeout.
---@param endpoint sediment.registry.endpoint
---@param id integer
---@param scheduler sediment.scheduler
---@param subject? string by which the registry chooses among its contexts
---@return sediment.registry.schema
function client.download(endpoint, id, scheduler, subject)
  local deadline = core.monotonic_ms() + endpoint.timeout_ms
  local session = { endpoint = endpoint, scheduler = scheduler, deadline = deadline }
  -- `format` has other values for Avro, so it is sent only once the type is known.
  local schema = get(session, ("/schemas/ids/%d"):format(id), subject)
  -- A URL that names a context is a registry of its own.
  local context = endpoint.url:find "/contexts/" and "" or bundle.split(schema.subject)
  -- An answer for another subject is only the registry's fallback, and can change.
  local is_own = not schema.subject or bundle.owner(schema) == subject
  if bundle.is_proto_text(schema) then schema = serialized(session, id, subject) end
  local query = "?deleted=true" .. (schema.type == "PROTOBUF" and "&format=serialized" or "")
  bundle.qualify(schema, context)
  bundle.resolve(schema, function(to)
    local path = ("/subjects/%s/versions/%d%s"):format(escape(to.subject), to.version, query)
    local found = get(session, path)
    -- Karapace serializes a schema only when it is requested by its id.
    if bundle.is_proto_text(found) and found.id then
      found = serialized(session, found.id, to.subject)
    end
    bundle.qualify(found, to.subject)
    return found
  end)
  schema.id, schema.registry = id, endpoint.name
  if not is_own then subject = nil end
  schema.subject, schema.used_for = subject and context .. subject, subject
  return schema
end

return client
