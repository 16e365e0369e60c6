-- Tiers, shared tables and checkpoints of every format version that has them.
local disk = require "disk"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"

for _, archive in ipairs(disk.fixtures "tiered") do
  describe(archive, function()
    local directory, url, store

    before_each(function()
      directory = support.foreign()
      assert.equal(0, disk.run(("tar -xzf spec/compat/data/%s -C '%s'"):format(archive, directory)))
      url = "file://" .. directory .. "tier"
      store = support.open(directory .. "store", { options = { ["remote.storage.url"] = url } })
    end)
    after_each(support.cleanup)

    it("reads both tiers, and uploads after a claim", function()
      local topic = store:topic "t"
      assert(store:claim_tier() and topic:roll())
      assert.same({ 0, "remote" }, { store:maintain().failed, topic:segments()[3].tier })
      assert.equal("k1=1 k2=2 k3=3 k4=4", support.words(topic:records()))
      assert.equal("1", store:table("t", { shared = true }):get "k1")
    end)

    it("restores from the tier", function()
      assert(sediment.restore(url, directory .. "new"))
      local topic = support.open(directory .. "new"):topic "t"
      assert.equal("k1=1 k2=2 k3=3", support.words(topic:records()))
      local has_kind = tonumber(archive:match "%d+") >= 6
      assert.equal(has_kind and "table" or "none", topic:config().kind)
    end)

    it("resumes the script", function()
      store:topic "t":append("k", "v")
      assert.equal("5\n", (scripts.sediment(directory, "run", "count.lua", "--store", "store")))
    end)
  end)
end
