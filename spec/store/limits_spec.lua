-- Each limit below is read from docs/limits.md; it can be reached, and one more is rejected.
local commands = require "commands"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

describe("docs/limits.md", function()
  local directory, store, topic
  before_each(function()
    directory, store = commands.begin()
    topic = commands.fill(1, { cleanup_policy = "compact" })
  end)
  after_each(function() support.cleanup() end)

  local function x(n) return ("x"):rep(n) end
  local function padded(text, n) return text .. (" "):rep(n - #text) end
  local function consumer(group) return store:consumer { group = group, topics = { "t" } } end
  local function accepts_file(text, ...)
    commands.write(text)
    return select(3, scripts.sediment(directory, ...)) == 0
  end
  local POLICY = "return { key = function() end }"

  for name, attempt in pairs {
    ["Topic name"] = function(n) return store:topic(x(n), {}):append("k", "v") end,
    ["Record or batch"] = function(n) return topic:append("", x(n - 72)) end,
    ["Headers per record"] = function(n)
      local headers = {}
      for i = 1, n do headers[i] = { "h" } end
      return topic:append("k", "v", { headers = headers })
    end,
    ["Undelivered `on_done` calls"] = function(n)
      local options = { on_done = function() end }
      store:deliver()
      for _ = 1, n do assert(topic:append_async("k", "v", options)) end
      return true
    end,
    ["Group name"] = function(n) return consumer(x(n)):commit { t = { [0] = 1 } } end,
    ["Commit metadata"] = function(n)
      return consumer("g" .. n):commit { t = { [0] = { offset = 1, metadata = x(n) } } }
    end,
    ["Snapshot name"] = function(n) return store:table("t", { snapshot = x(n) }):snapshot() end,
    ["Snapshot schema"] = function(n)
      return store:table("t", { snapshot = true, schema = x(n) }):snapshot()
    end,
    ["JSON nesting"] = function(n)
      local value = true
      for _ = 1, n do value = { value } end
      return store:kv("json", { format = "json" }):put("k", value)
    end,
    ["Table nesting in a snapshot"] = function(n)
      local value = true
      for _ = 1, n do value = { value } end
      local options = { snapshot = "s" .. n, schema = "1", decode = function() return value end }
      return store:table("t", options):snapshot()
    end,
    ["Policy script name"] = function(n) return store:policy(x(n), POLICY) end,
    ["Policy script text"] = function(n)
      return accepts_file(padded(POLICY, n), "policy", "p", "s.lua", "--store", "store")
    end,
    ["Script or topics file"] = function(n)
      return accepts_file(padded("\239\187\191return {}", n), "apply", "s.lua", "--store", "store")
    end,
    ["Client config file"] = function(n)
      commands.write(padded("#", n - 1) .. "x")
      local client = require "sediment.command.store.client"
      return client.read(directory .. "/s.lua", "--command-config")
    end,
  } do
    it("has the exact limit of: " .. name, function()
      local stated = disk.read("docs/limits.md"):match("\n| " .. name .. " | ([%d,]+)")
      local limit = tonumber((stated:gsub(",", "")))
      assert.truthy(assert(attempt(limit)))
      local ok, accepted = pcall(attempt, limit + 1)
      assert.falsy(ok and accepted)
    end)
  end
end)
