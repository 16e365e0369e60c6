-- Finds a record's header. As in Kafka, the last one of a name counts.

---@param headers? table[]
---@param name string
---@return string?
return function(headers, name)
  if not headers then return nil end
  for i = #headers, 1, -1 do
    local header = headers[i]
    if header[1] == name then return header[2] end
  end
end
