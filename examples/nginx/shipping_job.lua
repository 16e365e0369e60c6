-- shipping_job.lua: posts the entries as NDJSON.
local HOST, PORT, PATH = "127.0.0.1", 8686, "/logs"
local TIMEOUT_MS = 5000 -- A reload waits for the call that is in progress.
local REJECTS_FOR_GOOD = { [400] = true, [422] = true }
local REJECTED = { retention_ms = "30d", retention_bytes = "10GiB" }
local HEAD = "POST %s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/x-ndjson\r\n" ..
  "Content-Length: %d\r\nConnection: close\r\n\r\n"

-- Returns the response's status, and its first line. Any other failure raises an error.
local function post(body)
  local socket = ngx.socket.tcp()
  socket:settimeout(TIMEOUT_MS)
  assert(socket:connect(HOST, PORT))
  assert(socket:send { HEAD:format(PATH, HOST, #body), body })
  local line = assert(socket:receive "*l")
  socket:close()
  return tonumber(line:match "^HTTP/%S+ (%d+)") or 0, line
end

local function set_aside(store, records, reason)
  local rejected = assert(store:topic("rejected", REJECTED))
  for _, record in ipairs(records) do assert(rejected:append(record.key, record.value)) end
  assert(rejected:flush())
  ngx.log(ngx.ERR, "shipping: ", #records, " entries are in the topic rejected: ", reason)
end

return {
  group = "ship", topics = { "requests" },
  format = "string", -- The entries are sent as they are stored.
  batch = { max = 500, max_bytes = "1MiB", wait_ms = "1s" },
  init = function(state, store) state.store = store end,
  on_batch = function(records, state)
    local lines = {}
    for _, record in ipairs(records) do lines[#lines + 1] = record.value end
    local status, line = post(table.concat(lines, "\n") .. "\n")
    if REJECTS_FOR_GOOD[status] then
      set_aside(state.store, records, line)
    elseif status < 200 or status > 299 then
      return nil, line
    end
  end,
}
