-- sediment help. argparse has no accessors, so the man page reads the parser's fields.
local help = { summary = "Show help for a command, or print the man page." }

---@param command table
function help.define(command)
  command:argument("subject", "The command."):argname("COMMAND"):args "?"
  command:flag("--man", "Print the man page in roff format.")
  command._is_help_command = true -- Makes the shells complete command names.
end

---@param plain string
---@return string
local function roff(plain)
  return "\\&"
    .. plain
      :gsub("%s+", " ")
      :gsub("[\\`'-]", { ["\\"] = "\\e", ["-"] = "\\-", ["`"] = "\\(ga", ["'"] = "\\(aq" })
end

---@param term string
---@param description string
local function item(term, description)
  print(".TP\n\\fB" .. roff(term) .. "\\fR\n" .. roff(description))
end

---@param parser table
local function print_options(parser)
  for _, argument in ipairs(parser._arguments) do
    item(argument._argname or argument._name, argument._description)
  end
  for _, option in ipairs(parser._options) do
    local value = option._argname and " " .. option._argname or ""
    if option._name ~= "-h" then
      item(table.concat(option._aliases, ", ") .. value, option._description)
    end
  end
end

---@param parser table
local function print_man(parser)
  print(('.TH SEDIMENT 1 "" "Sediment %s"\n.nh\n.ad l'):format(require("sediment")._VERSION))
  print ".SH NAME\nsediment \\- inspect and maintain Sediment log stores"
  print ".SH SYNOPSIS\n\\fBsediment\\fR \\fICOMMAND\\fR [\\fIOPTIONS\\fR]"
  print(".SH DESCRIPTION\n" .. roff(parser._description))
  print_options(parser)
  print ".SH COMMANDS"
  for _, command in ipairs(parser._commands) do
    print(".SS " .. command._name .. "\n" .. roff(command:get_usage()))
    print(".PP\n" .. roff(command._description))
    print_options(command)
  end
  print ".SH ENVIRONMENT"
  item("SEDIMENT_STORE", "The default of --store.")
  item("SEDIMENT_COMMAND_CONFIG", "The default of --command-config.")
  item("SEDIMENT_LUA", "The Lua 5.3, 5.4, 5.5 or LuaJIT interpreter to use.")
  item("AWS_ENDPOINT_URL, AWS_REGION, AWS_CA_BUNDLE", "The server of an s3:// tier.")
  item("AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN", "Its credentials.")
  print(".SH EXIT STATUS\n" .. roff(parser._epilog))
end

---@param given table
---@param parser table
function help.execute(given, parser)
  local subject = not given.subject and parser
  for _, command in ipairs(parser._commands) do
    if command._name == given.subject then subject = command end
  end
  if not subject then
    return nil, ("unknown command '%s'; `sediment help` lists them"):format(given.subject), "usage"
  end
  if given.man then
    print_man(parser)
  else
    print(subject:get_help())
  end
  return 0
end

return help
