-- The decision with which a job with tables starts. The manual must have the same table;
-- it describes the other stops and views in sections of their own.
local decide = require "sediment.job.commit.decision"
local manual = require "manual"

local MISSED, DELETED = "it has missed deletions", "its table was deleted"
local RETENTION, RECREATED = "records were deleted", "t-0 no longer has the records that were read"
local REPLACED = "it reads another topic"

-- Each row has its situation, its action, and cases of facts with the result for those.
local TABLE = {
  { "Nothing has changed", "Resume",
    { "resume" },
    { "resume", is_new = true },
    { "resume", keeps_state = true, can_reset = true, loss = RETENTION },
  },
  { "`--from`, or a seek of the whole group to the log start", "Start again",
    { "start again", has_from = true },
    { "start again", has_from = true, lost_offsets = "gone", loss = RETENTION },
    { "start again", is_rewound = true, is_moved = true, keeps_state = true },
  },
  { "`--keep-state`, or another seek", "Continue with the tables as they are",
    { "continue", is_moved = true, can_reset = true },
    { "continue", keeps_state = true, has_new_schema = true, can_reset = true },
    { "continue", keeps_state = true, obstacle = MISSED, can_reset = true },
    { "continue", keeps_state = true, obstacle = DELETED, loss = RETENTION },
    { "continue", keeps_state = true, lost_offsets = "gone" },
  },
  { "A new `schema`", "Start again if all output can be emptied or reset; otherwise stop",
    { "start again", has_new_schema = true, can_reset = true },
    { "start again", has_new_schema = true, can_reset = true, loss = RETENTION },
    { "stop", has_new_schema = true },
  },
  { "Missed deletions, or one of its own tables was deleted",
    "Start again if the output can be reset and the log can rebuild the tables; otherwise stop",
    { "start again", obstacle = MISSED, can_reset = true },
    { "start again", obstacle = DELETED, can_reset = true, is_moved = true },
    { "start again", obstacle = MISSED, is_new = true },
    { "stop", obstacle = MISSED },
    { "stop", obstacle = DELETED, can_reset = true, loss = RETENTION },
    { "stop", obstacle = DELETED, can_reset = true, loss = RETENTION, is_moved = true },
  },
}

local OTHERS = {
  { "A replaced input", "Stop",
    { "stop", mismatch = REPLACED, can_reset = true },
    { "stop", mismatch = REPLACED, is_new = true, obstacle = MISSED },
    { "stop", mismatch = REPLACED, is_moved = true },
    { "continue", mismatch = REPLACED, keeps_state = true },
    { "start again", mismatch = REPLACED, has_from = true },
    { "start again", mismatch = REPLACED, has_new_schema = true, can_reset = true },
  },
  { "Lost offsets, or an input that it had read was recreated", "Stop",
    { "stop", lost_offsets = "gone", can_reset = true },
    { "stop", lost_offsets = "gone", can_reset = true, has_new_schema = true },
    { "stop", obstacle = "topic 't' was recreated", can_reset = true, loss = RECREATED },
  },
  { "Any change, in a job with views",
    "Rebuild them in place; a deleted memo needs `--from earliest`",
    { "start again", has_views = true, has_from = true },
    { "start again", has_views = true, is_moved = true },
    { "start again", has_views = true, obstacle = MISSED, keeps_state = true },
    { "resume", has_views = true },
  },
}

local function read_only(facts)
  return setmetatable({}, { __index = facts, __newindex = function() error "a side effect" end })
end

describe("the decision of a job with tables", function()
  local function check(row)
    it(row[1] .. ": " .. row[2], function()
      for i = 3, #row do
        local facts = row[i]
        local action, reason = decide(read_only(facts))
        assert.equal(facts[1], action, "case " .. i - 2)
        assert.is_true(reason ~= nil or action == "resume" or facts.is_moved)
      end
    end)
  end

  for _, row in ipairs(TABLE) do check(row) end
  for _, row in ipairs(OTHERS) do check(row) end

  it("says why it stops", function()
    assert.same({ "stop", MISSED .. ", and it has no on_reset" }, { decide { obstacle = MISSED } })
    assert.same({ "stop", MISSED .. ", and the log cannot rebuild its tables: " .. RETENTION },
      { decide { obstacle = MISSED, can_reset = true, loss = RETENTION } })
  end)

  it("is the table of the manual", function()
    local lines = { "| Situation | Action |", "|---|---|" }
    for _, row in ipairs(TABLE) do lines[#lines + 1] = ("| %s | %s |"):format(row[1], row[2]) end
    local text = table.concat(lines, "\n") .. "\n\n"
    assert.truthy(manual.read "docs/job-recovery.md":find(text, 1, true), text)
  end)
end)
