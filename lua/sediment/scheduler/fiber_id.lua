-- Identifies the running Tarantool fiber, and is constant in other hosts. The status of a coroutine
-- cannot do that: it is "normal" for a suspended fiber too, and the main fiber has no coroutine.

---@type fun(): integer
return rawget(_G, "_TARANTOOL") and package.loaded.fiber.id or function() return 0 end
