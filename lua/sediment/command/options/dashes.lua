-- Keeps a key or value that starts with a dash from being taken for a request for help. argparse
-- reads "-hX3k9Q" as several flags, and exits with status 0 at the first.
local text = require "sediment.command.terminal.text"

local dashes = {}

-- For these, status 0 must mean that the key was written.
local WRITES_KEYS = { put = true, delete = true }
local ADVICE = "write -- before an argument that starts with a dash"

--- The words of the command line that can be options, and whether any word follows `--`.
---@param words string[]
---@return table<string, true>
---@return boolean
function dashes.split(words)
  local options = {}
  for i, word in ipairs(words) do
    if word == "--" then return options, words[i + 1] ~= nil end
    options[word] = true
  end
  return options, false
end

--- Replaces argparse's suggestion for an unknown short option, which is any other short option.
---@param message string a usage error
---@return string
function dashes.advise(message)
  local problem = message:match "^unknown option '%-[^-]'"
  return problem and problem .. "; " .. ADVICE or message
end

--- Ends the process after --help or --version.
---@param given table what has been parsed so far
function dashes.exit(given)
  if not (WRITES_KEYS[given.command] and given.topic) then os.exit(0) end
  text.complain("sediment " .. given.command,
    "nothing was written; write -- before a key or value that starts with a dash")
  os.exit(2)
end

--- Replaces argparse's help flag.
---@param command table
---@param words string[]
---@param reject fun(command: table, message: string)
---@return table command
function dashes.add_help(command, words, reject)
  return command:add_help {
    action = function(given)
      local options = dashes.split(words)
      if not (options["-h"] or options["--help"]) then
        reject(command, "-h must be a separate word; " .. ADVICE)
      end
      print(command:get_help())
      dashes.exit(given)
    end,
  }
end

return dashes
