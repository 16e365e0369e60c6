-- Returns a handle that a worker keeps between steps, and its name in `worker.tables`. The handle
-- is opened again if its topic was recreated.
return function(worker, kind, step, open)
  local name = ("%s %s %s"):format(kind, step.topic, tostring(step.readonly))
  local handle = worker.tables[name]
  if not handle or handle.topic_id ~= step.topic_id then
    if handle then worker.must(handle.state:close()) end
    handle = open(worker, step)
    worker.tables[name] = handle
  end
  return handle, name
end
