-- The page of `sediment report`. It has no scripts; long lists are folded into <details>.
local html = require "sediment.command.monitor.html"
local jobs = require "sediment.command.monitor.jobs"
local mirrors = require "sediment.command.monitor.mirrors"
local queues = require "sediment.command.monitor.queues"
local plan_command = require "sediment.command.storage.plan"
local text = require "sediment.command.terminal.text"
local timeline = require "sediment.command.monitor.timeline"
local tiering = require "sediment.admin.monitoring.tiering"
local units = require "sediment.admin.units"

local page = {}

local BLOCK, OPEN_ROWS = 50, 100
local OVERDUE_MS = 3600000 -- As in examples/prometheus/alerts.yml.
local UNLIMITED = "<p>Topics with no limit: %s. They grow until the disk is full, unless you set "
  .. "retention.ms or retention.bytes.</p>"

local HEAD = [[<!DOCTYPE html><html lang="en"><head><meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>Sediment: %s</title>]]

local LEGEND_ENTRY = '<svg width="12" height="12"><path class="%s" d="%s"/></svg>%s'
local LEGEND = {
  { "closed", "M0 0h12v12H0z", "closed" },
  { "clean", "M0 0h12v12H0z", "clean (compacted)" },
  { "dirty", "M0 0h12v12H0z", "dirty (not compacted)" },
  { "active", "M0 0h12v12H0z", "active" },
  { "uploaded", "M0 0h12v12H0z", "uploaded", tiered = true },
  { "remote", "M0 0h12v12H0z", "remote", tiered = true },
  { "boundary", "M6 0v12", "retention boundary" },
  { "now", "M6 0v12", "now" },
  { "consumer", "M6 12L0 1h12z", "consumer group" },
}

--- One row for each rule. The partition with the most bytes under it supplies the details.
---@param partitions table[]
---@return table[]
local function by_rule(partitions)
  local rows, index = {}, {}
  for _, partition in ipairs(partitions) do
    for _, run in ipairs(partition.runs) do
      local id = run.action .. run.rule .. run.advice
      local row = index[id] or { bytes = 0, count = 0 }
      if not index[id] then
        rows[#rows + 1], index[id] = row, row
      end
      if not row.run or run.bytes > row.run.bytes then
        row.run, row.partition = run, partition.partition
      end
      row.count = row.count + (row.last == partition and 0 or 1)
      row.due_at = math.min(row.due_at or math.huge, run.not_after or math.huge)
      row.bytes, row.last = row.bytes + run.bytes, partition
    end
  end
  return rows
end

---@param plan table
---@return string[]
local function alerts_of(plan)
  local alerts, maintenance, seen = {}, nil, {}
  local is_unmaintained = plan.now - (plan.maintained_ms or 0) > OVERDUE_MS
  if not plan.fits then
    alerts[1] = "Topics can grow by "
      .. units.size(plan.growth)
      .. ", which exceeds the free space."
  end
  for _, t in ipairs(plan.topics) do
    local warning = t.explanation and t.explanation.tier and t.explanation.tier.warning
    if warning and not seen[warning] then alerts[#alerts + 1], seen[warning] = warning, true end
    alerts[#alerts + 1] = t.failure and t.topic .. ": " .. t.failure
    for _, row in ipairs(by_rule(t.explanation and t.explanation.partitions or {})) do
      alerts[#alerts + 1] = row.run.rule:find "failed"
        and ("%s-%d: %s"):format(t.topic, row.partition, row.run.reason)
      local is_overdue = is_unmaintained and row.due_at <= plan.now
      maintenance = is_overdue and t.explanation.maintenance.warning or maintenance
    end
  end
  alerts[#alerts + 1] = maintenance
  return alerts
end

---@param write sediment.html_writer
---@param plan table
local function write_unlimited(write, plan)
  local names = {}
  for _, t in ipairs(plan.topics) do
    if t.is_unlimited then names[#names + 1] = t.topic end
  end
  if names[1] then write(UNLIMITED, table.concat(names, ", ")) end
end

---@param write sediment.html_writer
---@param plan table
local function write_disk(write, plan)
  write '<section class="card"><h2>Disk against plan</h2>'
  local capped = "; topics with a size cap need up to " .. units.size(plan.worst_case)
  write("<small>%s used of an estimated %s,", units.size(plan.actual), units.size(plan.estimate))
  write("%s free%s</small>", units.size(plan.free), plan.worst_case > 0 and capped or "")
  write_unlimited(write, plan)
  write '<div class="scroll"><table><tr><th>Topic<th class="n">Partitions<th class="n">Actual'
  write '<th class="n">Worst case<th>Share of the worst case'
  for i, t in ipairs(plan.topics) do
    local actual, worst = t.actual or 0, t.worst_case and t.worst_case.total
    write(
      '<tr><td><a href="#topic-%d">%s</a><td class="n">%s',
      i,
      t.topic,
      text.grouped(t.partitions)
    )
    write('<td class="n">%s<td class="n">%s<td>', units.size(actual), units.size(worst))
    if worst then
      write '<svg width="240" height="10"><rect class="track" width="240" height="10" rx="2"/>'
      write(
        '<rect class="%s" width="%.1f" height="10" rx="2"/></svg> <small>%s</small>',
        actual > worst and "over" or "active",
        240 * math.min(1, actual / worst),
        units.percent(actual / worst)
      )
    else
      write("<small>No size cap: %s</small>", t.uncapped)
    end
  end
  write "</table></div></section>"
end

---@param write sediment.html_writer
---@param plan table
local function write_tier(write, plan)
  write '<section class="card"><h2>Remote tier</h2>'
  write("<small>%s (%s)</small>", plan.tier.url, plan.tier.role)
  write '<div class="scroll"><table><tr><th>Topic<th class="n">Segments<th class="n">Uploaded'
  write '<th class="n">Pending<th class="n">Worst case<th>Local retention'
  for _, t in ipairs(plan.topics) do
    local r, ms = t.remote, tiering.local_limit(t.config, "ms")
    if r then
      local bytes = units.size(tiering.local_limit(t.config, "bytes"))
      write('<tr><td>%s<td class="n">%s', t.topic, text.grouped(r.segments))
      write('<td class="n">%s<td class="n">%s', units.size(r.size), units.size(r.pending_size))
      write('<td class="n">%s<td>', units.size(r.worst_case))
      write("%s", ms and ("time %s, size %s"):format(units.duration(ms), bytes) or "uploads off")
    end
  end
  write "</table></div></section>"
end

---@param write sediment.html_writer
---@param partitions table[]
local function write_reasons(write, partitions)
  local rows = by_rule(partitions)
  if not rows[1] then return end
  write "<details><summary><small>Why its records are retained</small></summary>"
  write '<table class="why"><tr><th>Retained by<th>When<th>Why'
  for _, row in ipairs(rows) do
    local run = row.run
    write(
      "<tr><td><b>%s</b><br><small>%s in %s</small>",
      run.rule:gsub("_", " "),
      units.size(row.bytes),
      text.count(row.count, "partition")
    )
    write("<td>%s", partitions[2] and ("Partition %d:"):format(row.partition) or "")
    html.prose(write, run.when)
    write "<td>"
    html.prose(write, run.reason)
    write "<br><small>"
    html.prose(write, run.advice)
    write "</small>"
  end
  write "</table></details>"
end

---@param write sediment.html_writer
---@param t table
---@param now integer
local function write_topic(write, t, now)
  local partitions, groups, lags = t.explanation.partitions, {}, {}
  for _, partition in ipairs(partitions) do
    partition.positions = {}
  end
  for _, at in ipairs(t.positions) do
    table.insert(partitions[at.partition + 1].positions, at)
    if not lags[at.group] then groups[#groups + 1] = at.group end
    lags[at.group] = (lags[at.group] or 0) + at.lag
  end
  local axis, folded = timeline.axis(partitions, t.config, now), #partitions > BLOCK
  if not folded then timeline.draw(write, axis, partitions, 1, #partitions) end
  for i, group in ipairs(groups) do
    groups[i] = ("%s (lag %s)"):format(group, text.grouped(lags[group]))
  end
  if groups[1] then
    write("<p><small>Consumer groups: %s</small></p>", table.concat(groups, ", "))
  end
  write_reasons(write, partitions)
  for first = 1, folded and #partitions or 0, BLOCK do
    local last = math.min(first + BLOCK - 1, #partitions)
    write(
      "<details%s><summary>Partitions %d to %d</summary>",
      first == 1 and " open" or "",
      first - 1,
      last - 1
    )
    timeline.draw(write, axis, partitions, first, last)
    write "</details>"
  end
end

---@param config table<string, any>
---@return string
local function settings(config)
  local policy = "cleanup.policy " .. config["cleanup.policy"]
  if not policy:find "delete" then return policy end
  return ("%s, retention.ms %s, retention.bytes %s"):format(
    policy,
    units.duration(config["retention.ms"]),
    units.size(config["retention.bytes"])
  )
end

-- Users' topics come first, the largest at the top.
local function sort_topics(plan)
  local memos = {}
  for _, job in ipairs(plan.jobs) do
    for _, name in ipairs(job.view_names) do memos[name .. ".memo"] = true end
  end
  for _, t in ipairs(plan.topics) do
    t.is_bookkeeping = t.topic:find "^__" or t.queue or memos[t.topic]
  end
  local function rank(t) return t.is_bookkeeping and -1 or t.actual or 0 end
  table.sort(plan.topics, function(a, b)
    if rank(a) == rank(b) then return a.topic < b.topic end
    return rank(a) > rank(b)
  end)
end

local function write_application(write, plan)
  if not (plan.jobs[1] or plan.queues[1] or plan.mirrors[1]) then return end
  write '<section class="card application">'
  for _, section in ipairs { jobs, queues, mirrors } do section.write(write, plan) end
  write "</section>"
end

---@param path string
---@param plan table
---@return string
function page.render(path, plan)
  local write, parts = html.writer()
  local alerts, risks, rows = alerts_of(plan), plan_command.risks(plan.groups_at_risk), 0
  for _, problem in ipairs(plan.problems) do table.insert(risks, problem) end
  for _, job in ipairs(plan.jobs) do jobs.add_problems(risks, job) end
  for _, mirror in ipairs(plan.mirrors) do mirrors.add_problems(risks, mirror, plan.now) end
  for _, stats in ipairs(plan.queues) do queues.add_problems(risks, stats) end
  sort_topics(plan)
  write(HEAD, path)
  write(html.STYLE)
  write("</head><body><h1>Sediment store %s</h1>", path)
  write(
    "<small>%s as of %s. Times are UTC. Predictions assume no further appends.</small>",
    text.count(#plan.topics, "topic"),
    units.time(plan.now)
  )
  if alerts[1] or risks[1] then
    write '<section class="card alerts scroll"><h2>Needs attention</h2>'
    for _, alert in ipairs(alerts) do
      write "<p>"
      html.prose(write, alert)
    end
    for _, risk in ipairs(risks) do
      write("<p>%s.", risk)
    end
    write "</section>"
  end
  write_application(write, plan)
  write_disk(write, plan)
  if plan.tier then write_tier(write, plan) end
  write '<p class="legend"><small>Segments by partition and record time:'
  for _, entry in ipairs(LEGEND) do
    if plan.tier or not entry.tiered then
      write(LEGEND_ENTRY, entry[1], entry[2], entry[3])
    end
  end
  write "</small></p>"
  for i, t in ipairs(plan.topics) do
    local open = rows < OPEN_ROWS and not t.is_bookkeeping
    rows = rows + math.min(t.partitions, BLOCK) + 5
    write('<details class="card" id="topic-%d"%s>', i, open and " open" or "")
    write("<summary><h2>%s</h2><small>%s</small></summary>", t.topic, settings(t.config))
    if t.explanation then
      write_topic(write, t, plan.now)
    else
      write("<p>%s</p>", t.failure)
    end
    write "</details>"
  end
  write "</body></html>\n"
  return table.concat(parts, "\n")
end

return page
