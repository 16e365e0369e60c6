-- The workers are one consumer group, and each does the jobs of its partitions one after the other, from a timer.
--   jobs        key the job's name, value its text; kept until it is done       retention_ms = 0, retention_groups = "workers"
--   results     the last result of each job, kept for good                      cleanup_policy = "compact"
--
-- A job is committed once its result is durable, and retention deletes only what is committed. If a worker dies, another one takes over
-- its partitions and may repeat a job, so the work must be safe to do twice.
local sediment = require "resty.sediment"

local work_queue = {}

local ATTEMPTS = 3
local GROUP = "workers"

local jobs, results, done

-- What is to be done with a job; raises when it cannot be.
local function work(text)
  ngx.sleep(0.005)
  if text == "fail" then error("it cannot be done", 0) end
  return ngx.md5(text)
end

-- Only a failure of the store may raise from here on: the job is then repeated, so one caused by the job would block its partition.
local function finish(name, result)
  local offset, message, code = results:append(name, result, { sync = true })
  if code == "too_large" then offset, message, code = results:append(name, "failed: the result is too large", { sync = true }) end
  if code == "too_large" then return ngx.log(ngx.ERR, "work queue: job name is too large: ", message) end
  assert(offset, message)
end

-- A job can return or raise any value, even one whose __tostring fails.
local function describe(value)
  local ok, text = pcall(tostring, value)
  return ok and type(text) == "string" and text or type(value)
end

-- A job that fails goes to the end of the queue, until it has been tried often enough.
local function handle(name, text, attempt)
  local ok, result = pcall(work, text)
  if ok then return finish(name, "done: " .. describe(result)) end
  if attempt < ATTEMPTS then
    local offset, message, code = jobs:append(name, text, { sync = true, headers = { attempt = attempt + 1 } })
    if code ~= "too_large" then return assert(offset, message) end       -- The header can push a job over the limit.
  end
  finish(name, "failed: " .. describe(result):sub(1, 1000))
end

local function attempt_of(headers)
  for _, header in ipairs(headers or {}) do
    if header[1] == "attempt" then return tonumber((header[2] or ""):match "^%d+$") or 1 end
  end
  return 1
end

local function consume(consumer)
  while not ngx.worker.exiting() do
    local job = assert(consumer:poll { max = 1, timeout_ms = 60000 })[1]
    if job then
      handle(job.key or ("unnamed-%d-%.0f"):format(job.partition, job.offset), job.value, attempt_of(job.headers))
      local ok, message, code = consumer:commit()
      assert(ok or code == "fenced", message)       -- After a rebalance, the partition's new owner repeats the job.
    end
  end
end

-- After a failure, such as a full disk, a new consumer resumes at the last commit.
local function run(premature, store)
  if premature then return end
  local consumer
  local ok, err = pcall(function()
    consumer = assert(store:consumer { group = GROUP, topics = { "jobs" } })
    consume(consumer)
  end)
  if consumer then consumer:close() end
  if ok or ngx.worker.exiting() then return end
  ngx.log(ngx.ERR, "work queue: ", tostring(err))
  assert(ngx.timer.at(1, run, store))
end

function work_queue.start(folder)
  local store = assert(sediment.open(folder))
  -- A size cap would also delete jobs that are still waiting.
  jobs = assert(store:topic("jobs", { retention_ms = 0, retention_groups = GROUP, retention_bytes = -1, segment_bytes = "64MiB" }))
  if jobs:partitions() < ngx.worker.count() then assert(jobs:alter { partitions = ngx.worker.count() }) end
  results = assert(store:topic("results", { cleanup_policy = "compact" }))
  done = assert(store:table "results")
  assert(ngx.timer.at(0, run, store))
end

local METHODS = {
  POST = function(name)
    ngx.req.read_body()
    if ngx.req.get_body_file() then return ngx.exit(413) end
    local offset, message, code = jobs:append(name, ngx.req.get_body_data() or "", { sync = true })
    if code == "too_large" then return ngx.exit(413) end
    if not offset then
      ngx.log(ngx.ERR, "job ", name, ": ", message)
      return ngx.exit(503)
    end
    ngx.status = 202
    ngx.say "accepted"
  end,
  GET = function(name)
    assert(done:update())
    local result = done:get(name)
    if not result then return ngx.exit(404) end
    ngx.say(result)
  end,
}

function work_queue.serve(name)
  local method = METHODS[ngx.req.get_method()]
  if not method then return ngx.exit(405) end
  method(name)
end

return work_queue
