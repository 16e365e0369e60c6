-- What plain Lua values cannot say about the JSON that they were decoded from. Every decoder notes
-- it here, so that a table with format = "json" writes such a value back unchanged.
local function weak() return setmetatable({}, { __mode = "k" }) end

return {
  ---@type table<table, true>
  arrays = weak(),
  --- Marks an array too, for a decoder that cannot fill `arrays`.
  array_meta = { marks_array = true },
  ---@type table<table, table<any, string>> by table and key, the integers that were read as strings
  digits = weak(),
  ---@type table<table, table<any, string>> the real strings of those tables
  quoted = weak(),
}
