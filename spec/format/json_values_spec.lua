-- A record's decoded value keeps its types when a program writes it to a JSON table.
local sites = require "mirror.sites"
local support = require "support"

describe("a value in a named format", function()
  after_each(support.cleanup)

  for _, format in ipairs { "json", "connect" } do
    it("is written back with its empty arrays and large integers: " .. format, function()
      local site = sites.new {}
      local texts = { '{"tags":[]}', '[9007199254740993,"9007199254740995"]' }
      for _, text in ipairs(texts) do assert(site.topic:append("k", text)) end
      local options = { group = "g", topics = { "t" }, format = format }
      local consumer = assert(site.store:consumer(options))
      local copies = assert(site.store:kv("copies", { format = "json" }))
      for _, record in ipairs(assert(consumer:poll())) do assert(copies:put("k", record.value)) end
      local written = support.words(site.store:topic("copies"):records())
      assert.equal("k=" .. table.concat(texts, " k="), written)
    end)
  end
end)
