-- Finds a record's header. As in Kafka, the last one of a name counts.

---@param headers? table[]
---@param name string
---@return string?
return function(headers, name)
  for i = headers and #headers or 0, 1, -1 do
    local header = (headers --[[@as table[] ]])[i]
    if header[1] == name then return header[2] end
  end
end
