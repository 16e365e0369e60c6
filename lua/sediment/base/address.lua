--- What sediment.open is given: a folder, or the address of a cluster, kafka://host:port[,host:port...].
---
--- An address that was not written so is not to become an empty store in a folder of that name, which nobody would notice.
local address = {}

local ENOENT, ENOTDIR = 2, 20
local PATH_MAX, ADDRESS_MAX = 4096, 65536
local LOGIN = "kafka://host:port[,host:port...] expected, without credentials: pass them in options = { [\"sasl.username\"] = ..., " ..
  "[\"sasl.password\"] = ... }, or to the command with --command-config FILE"

function address.is_cluster(path) return type(path) == "string" and path:find "^kafka://" ~= nil end

-- "a:1", "a", "[::1]:1": with the port. nil: it is none.
local function server(word)
  local host, port = word:match "^(%[[%x:.]+%])(.*)$"
  if not host then host, port = word:match "^([%w._-]+)(.*)$" end
  if not host then return nil end
  if port == "" then return host .. ":9092", false end
  local number = tonumber(port:match "^:(%d+)$")
  if number and number >= 1 and number <= 65535 then return word, true end
end

-- "a:1,b" -> "a:1,b:9092", and whether one of them has a port. nil: they are none.
local function servers_of(text)
  local list, has_port = {}, false
  for word in (text:gsub("/$", "") .. ","):gmatch "([^,]*)," do
    local found, given = server(word:match "^%s*(%S+)%s*$" or "")
    if not found then return nil end
    list[#list + 1], has_port = found, has_port or given
  end
  return table.concat(list, ","), has_port
end

-- What was meant by a path that looks like an address, without kafka://; "": that is not known. nil: it looks like none.
local function meant(path)
  local _, has_port = servers_of(path)
  if has_port then return path end
  local rest = path:match "^%a[%w+.-]*://(.*)$" or path:match "^[Kk][Aa][Ff][Kk][Aa]:/*(.*)$"
  return rest and (servers_of(rest) and rest or "")
end

--- Whether a readable file or directory is at a path.
function address.exists(path)
  local f = io.open(path)
  if f then f:close() end
  return f ~= nil
end

--- Whether nothing exists at a path. One that cannot be read is not missing.
---@param path string
---@return boolean
function address.is_missing(path)
  local f, _, code = io.open(path)
  if f then f:close() end
  return code == ENOENT or code == ENOTDIR
end

local function mistaken(path)
  local servers = #path < PATH_MAX and meant(path)
  if not servers or not address.is_missing(path) then return nil end
  return ("'%s' looks like an address and is not an existing directory: write 'kafka://%s' for a cluster or './%s' for a directory"):format(
    path:sub(1, 200), servers ~= "" and servers or "host:port", path:sub(1, 200))
end

--- The brokers of a cluster's address, as librdkafka takes them; nil: it does not name them so.
function address.brokers(path) return (servers_of((path:gsub("^kafka://", "")))) end

--- What is wrong with a path: it looks like an address and is neither a cluster's nor anything that is there. nil: nothing.
function address.wrong(path)
  if type(path) ~= "string" then return nil end
  if #path > ADDRESS_MAX then return ("%d bytes are too long for a path or an address"):format(#path) end
  if not address.is_cluster(path) then return mistaken(path) end
  if path:find("@", 1, true) then return LOGIN end
  return not address.brokers(path) and ("kafka://host:port[,host:port...] expected, got '%s'"):format(path:sub(1, 200)) or nil
end

return address
