-- Loads a library that may be missing. A host may have hidden `require` and `package` by now.
local loaded = package.loaded

---@param name string
---@return any module nil if it cannot be loaded
return function(name)
  if type(loaded[name]) == "table" then return loaded[name] end
  local is_found, module = pcall(require, name)
  return is_found and module or nil
end
