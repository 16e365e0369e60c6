-- Views of a real broker's topics, which need a mirror. spec/kafka/nginx runs this.
local Connector = require "changelog.connector"
local disk = require "disk"
local real = require "kafka.real"
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"
local workers = require "kafka.workers"

local SCRIPT = [[
return { group = "NAME", format = "json", views = {
  ["NAME-lines"] = { from = "NAME-orders", with = { "NAME-customers" }, map = function(order, view)
    local customer = view:get("NAME-customers", order.customer)
    return { item = order.item, customer = customer and customer.name }
  end },
} }]]

-- The mirrors create the job's inputs, so it first waits for them.
local INIT = [[
  local sediment = require "resty.sediment"
  local store = assert(sediment.open "%(folder)/store")
  for _, name in ipairs { "NAME-orders", "NAME-customers" } do
    assert(sediment.mirror {
      source = "CLUSTER", target = store, topic = name, changelog = "debezium",
    })
  end
  job = assert(store:job "FILE")
  lines = assert(store:kv("NAME-lines", { format = "json" }))
]]

local LIST = [[
  if not lines:ready() then return "not ready" end
  local list = {}
  for id, line in lines:range() do
    list[#list + 1] = id .. "=" .. line.item .. "/" .. tostring(line.customer)
  end
  return table.concat(list, " ")]]

describe("views of a cluster's topics", function()
  local store, name, directory, customers, orders

  local function connect(table_name)
    local topic = assert(store:topic(name .. "-" .. table_name, { partitions = 2 }))
    local connector = Connector.new(topic)
    connector.table = table_name
    return connector
  end

  before_each(function()
    store, name = select(2, workers.begin())
    directory, customers, orders = support.foreign(), connect "customers", connect "orders"
    orders.fields[2] = Connector.field("item", "string")
    orders.fields[3] = Connector.field("customer", "int32")
    disk.write(directory .. "shop.lua", (SCRIPT:gsub("NAME", name)))
  end)
  after_each(workers.finish)

  local function put_order(op, id, item, customer)
    orders:advance()
    local row = ('{"id":%d,"item":"%s","customer":%d}'):format(id, item, customer)
    orders:send(orders:key(id), orders:value(op, row))
  end

  it("are unsupported there, and nothing is written", function()
    put_order("c", 1, "tea", 1)
    local message = real.fails("unsupported", store:job(directory .. "shop.lua"))
    assert.matches("views need a local store; mirror their inputs", message)
    local tbl = assert(store:table(name .. "-orders"))
    assert.equal("unsupported", select(2, pcall(tbl.ready, tbl)).code)
    assert(tbl:close())
    for _, flag in ipairs { "--from=earliest", "--follow" } do
      local stdout, stderr, status =
        scripts.sediment(directory, "run", "shop.lua", "--store", real.PATH, flag)
      assert.matches(message, stderr, 1, true)
      assert.same({ "", 1 }, { stdout, status })
    end
    local found = {}
    for _, topic in ipairs(assert(store:topics())) do
      if topic:sub(1, #name + 1) == name .. "-" then found[#found + 1] = topic:sub(#name + 2) end
    end
    assert.same({ "customers", "orders" }, found)
    real.fails("not_found", store:group(name))
  end)

  it("join Debezium's tables in nginx, through row mirrors", function()
    if server.missing then return pending(server.missing) end
    local function expect(lines)
      real.await(120, function() return workers.run(LIST) == lines end)
      assert.equal(lines, workers.run(LIST), workers.nginx:errors())
    end
    customers:put("c", 1, "ana")
    put_order("c", 1, "tea", 1)
    put_order("c", 2, "jam", 2)
    put_order("c", 3, "oil", 1)
    local values = { NAME = name, CLUSTER = real.PATH, FILE = directory .. "shop.lua" }
    workers.serve { workers = 2, init_worker = INIT:gsub("%u+", values) }
    expect "1=tea/ana 2=jam/nil 3=oil/ana"
    customers:put("c", 2, "bo")
    put_order("u", 1, "rice", 2)
    expect "1=rice/bo 2=jam/bo 3=oil/ana"
    customers:put("u", 2, "bob")
    expect "1=rice/bob 2=jam/bob 3=oil/ana"
    workers.nginx:reload()
    orders:delete(2)
    customers:delete(1)
    expect "1=rice/bob 3=oil/nil"
    assert.equal("true 0", workers.run [[
      assert(job:wait())
      return tostring(job:stats().complete) .. " " .. job:stats().failing_rows]])
  end)
end)
