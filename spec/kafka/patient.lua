--- f(...), repeated for up to two minutes while it returns `timeout` or `unavailable`. Any other
--- failure is raised. For the set-up of a test whose store needs a short timeout_ms, also in nginx.
return function(f, ...)
  local deadline = os.time() + 120
  while true do
    local result, message, code = f(...)
    if result then return result end
    local is_transient = code == "timeout" or code == "unavailable"
    if not is_transient or os.time() > deadline then error(message, 2) end
  end
end
