-- The messages for the failures of a file that a job's script has opened.
local file_failure = {}

---@param reason any
---@param path? string
---@return string
function file_failure.of_write(reason, path)
  local message = "cannot write to a file that the script opened: " .. tostring(reason)
  return path and ("%s (%s)"):format(message, path) or message
end

file_failure.EARLIER_WRITE = file_failure.of_write "an earlier write has failed"

--- Takes the results of a failed `close` after the first.
---@param reason any
---@param status any
---@return string
function file_failure.of_close(reason, status)
  if reason == "exit" or reason == "signal" then
    return ("a command that the script started has ended with %s %s"):format(reason, status)
  end
  return "cannot close a file that the script opened: " .. tostring(reason)
end

return file_failure
