-- The queue of topics that init_by_lua* declared. Nothing can be opened before the fork, so a
-- worker opens them before a table or a consumer looks one up by name.
local deferred = {}

local queues = setmetatable({}, { __mode = "v" }) -- by the path of a local store

--- Lets all handles of one directory have one queue, since each module may open its own.
---@param store table a store handle
function deferred.share(store)
  store.deferred = queues[store.path] or {}
  queues[store.path] = store.deferred
end

--- Removes the topics of a store that is being closed.
---@param store table
function deferred.leave(store)
  for i = #(store.deferred or ""), 1, -1 do
    if store.deferred[i].store == store then table.remove(store.deferred, i) end
  end
end

---@param store table a store handle
---@param topic table a topic handle
---@param position? integer the default is the end of the queue
function deferred.add(store, topic, position)
  store.deferred = store.deferred or {}
  table.insert(store.deferred, position or #store.deferred + 1, topic)
end

---@param store table
---@return table? topic
function deferred.first(store) return store.deferred and store.deferred[1] end

--- The function with which a deferred store:kv creates the topic.
---@param store table
---@param name string
---@return function?
function deferred.creator(store, name)
  for _, topic in ipairs(store.deferred or {}) do
    if topic.name == name and topic.if_missing then return topic.if_missing end
  end
end

--- Searches by identity, because other requests can change the queue while an open yields.
---@param store table
---@param topic table
function deferred.remove(store, topic)
  for i, other in ipairs(store.deferred) do
    if other == topic then
      table.remove(store.deferred, i)
      return
    end
  end
end

--- Opens the queued topics. Stops at the first failure and leaves that topic in the queue.
---@param store table
---@param open fun(topic: table, context: any): any, string?, string?
---@param context any
---@return true? done, string? message, string? code
function deferred.drain(store, open, context)
  for topic in deferred.first, store do
    local done, message, code = open(topic, context)
    if not done then return nil, message, code end
    deferred.remove(store, topic)
  end
  return true
end

return deferred
