-- Many rows of a map fail and recover, in several commits. Its readers are right or raise in each.
local Output = require "sediment.job.output"
local cut = require "sediment.job.view.cut"
local fixture = require "view.fixture"
local size_limits = require "sediment.job.output.size_limits"

local ROWS = 300

local PRICES = { from = "orders", map = function(order) return order.cents + 0 end }
local TOTAL = { from = "prices", sum = function(cents, view) view:emit("all", cents) end }
local COPY = { from = "prices", map = function(cents) return cents end }

local LAYOUTS = {
  ["in the same job"] = { { prices = PRICES, total = TOTAL, copy = COPY } },
  ["in another job"] = { { prices = PRICES }, { total = TOTAL, copy = COPY } },
}

local function put_all(order)
  local rows = {}
  for i = 1, ROWS do rows["o" .. i] = order end
  fixture.put("orders", rows)
end

for layout, scripts in pairs(LAYOUTS) do
  describe("the readers of a map " .. layout, function()
    local transact, try_cut, commit_bytes = Output.transact, cut.try, size_limits.TABLE_JOB

    after_each(function()
      Output.transact, cut.try, size_limits.TABLE_JOB = transact, try_cut, commit_bytes
      fixture.cleanup()
    end)

    it("never show the absence of its failing rows", function()
      local store, jobs, wrong, raised = fixture.begin(), {}, {}, 0
      size_limits.TABLE_JOB = 3000
      put_all { cents = 1 }
      for i, views in ipairs(scripts) do
        jobs[i] = assert(store:job(fixture.script(views, 1, "g" .. i)))
        assert(jobs[i]:wait(60000))
      end
      local total, copy = assert(store:view "total"), assert(store:view "copy")
      local function check()
        local ok, group = pcall(total.get, total, "all")
        if not ok then raised = raised + 1 end
        if ok and (group or {}).sum ~= ROWS then wrong.total = true end
        for i = 1, ROWS, 7 do
          local is_read, cents = pcall(copy.get, copy, "o" .. i)
          if is_read and cents ~= 1 then wrong.copy = true end
        end
      end
      function Output.transact(...)
        check() -- The last commit has announced its status by now.
        transact(...)
      end
      function cut.try() return false end
      for _, steps in ipairs { 2, 4, 8, 40 } do
        for _, order in ipairs { {}, { cents = 1 } } do
          put_all(order)
          for _ = 1, steps do
            for _, job in ipairs(jobs) do assert(job:run(0)) end
          end
        end
        for _, job in ipairs(jobs) do assert(job:wait(60000)) end
      end
      for _, job in ipairs(jobs) do assert(job:close()) end
      assert.same({}, wrong)
      assert.is_true(raised > 0)
      assert.equal(ROWS, total:get "all".sum)
    end)
  end)
end
