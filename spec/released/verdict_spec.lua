local verdict = require "released.verdict"

describe("the verdict on a released program", function()
  local DECLARED = { ["a_spec: prints"] = { entry = "A new `option` for topics" } }

  local function problems(status, differences)
    local outcomes = { { name = "prints", status = status, message = "other output" } }
    return verdict.check_outcomes("a_spec", outcomes, differences)
  end

  it("asks for an entry if a difference is not declared", function()
    assert.matches('"a_spec: prints".*### Upgrading.*other output', problems("failed", {})[1])
    assert.same({}, problems("failed", DECLARED))
    assert.same({}, problems("passed", {}))
  end)

  it("rejects a declaration whose program passes or does not exist", function()
    assert.matches("no longer differs", problems("passed", DECLARED)[1])
    assert.matches("does not exist", problems("passed", { ["a_spec: typo"] = {} })[1])
    assert.same({}, problems("skipped", DECLARED))
    assert.same({}, problems("passed", { ["b_spec: prints"] = {} }))
  end)

  it("accepts only an entry under Upgrading in the first section", function()
    local entry = "* **A new `option`\n  for topics.** Set it.\n"
    local function count(text)
      return #verdict.check_entries("# Changelog\n\n## 2.0.0\n\n" .. text, DECLARED)
    end
    assert.equal(0, count("### Upgrading\n\n" .. entry))
    assert.equal(1, count(entry .. "\n### Upgrading\n\n* **Another.** Text.\n"))
    assert.equal(1, count("### Upgrading\n\n### Fixes\n\n" .. entry))
    assert.equal(1, count("Text.\n\n## 1.0.0\n\n### Upgrading\n\n" .. entry))
  end)
end)
