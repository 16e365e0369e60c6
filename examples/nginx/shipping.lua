-- shipping.lua: every worker logs its requests, and one of them runs the job.
local sediment = require "resty.sediment"

local shipping = {}

local store = assert(sediment.open(ngx.config.prefix() .. "store"))
local job_file = assert(package.searchpath("shipping_job", package.path))
local script = assert(sediment.job_script(job_file))
local requests

function shipping.start()
  requests = assert(store:topic("requests", {
    format = "json", retention_ms = "1h", retention_groups = { "ship" },
    retention_bytes = "10GiB",
  }))
  assert(store:job(script))
end

-- A client can send bytes that are not UTF-8, which JSON cannot hold.
local function escape_byte(byte) return ("%%%02X"):format(byte:byte()) end

function shipping.log()
  local var = ngx.var
  local offset, message = requests:append(nil, {
    id = var.request_id, time = var.time_iso8601, client = var.remote_addr, status = ngx.status,
    method = var.request_method, uri = (var.request_uri or ""):gsub("[\128-\255]", escape_byte),
    seconds = tonumber(var.request_time),
  })
  if not offset then ngx.log(ngx.ERR, "shipping: ", message) end
end

function shipping.metrics() ngx.print(assert(store:metrics())) end

return shipping
