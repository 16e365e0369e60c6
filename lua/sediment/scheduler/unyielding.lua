-- The mode of a call where its host's loop is running, but cannot be yielded to.

-- These last until a record comes, which a blocked loop might never append.
local UNBOUNDED = { wait = true, ["records{follow=true}"] = true, ["poll{timeout_ms=}"] = true }

---@param call? string
---@param reason string
---@return string? mode, string? rejection
return function(call, reason)
  if UNBOUNDED[call] then return nil, call .. ": " .. reason end
  return "block"
end
