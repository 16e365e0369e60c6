-- Reads the Markdown pages for the specs that check them.
local disk = require "disk"
local scripts = require "scripts"

local manual = {}

function manual.read(page) return disk.read(scripts.root .. "/" .. page) end

--- Returns the paths of all pages, relative to the root.
function manual.pages()
  local pages = {}
  local found = scripts.shell "find *.md bench csrc docs examples lua spec -name '*.md' | sort"
  for page in found:gmatch "[^\n]+" do pages[#pages + 1] = page end
  return pages
end

--- Returns the text of all pages of the Lua API.
function manual.reference() return scripts.shell "cat docs/api/*.md" end

--- Returns a page's code blocks in one language, each as { heading =, code = }.
function manual.blocks(page, language)
  local blocks, heading = {}, nil
  -- The search would take quadratic time in the prose after the last block.
  local text = manual.read(page):match "^.*```" or ""
  for prose, kind, code in text:gmatch "(.-)```([^\n]*)\n(.-)```" do
    heading = ("\n" .. prose):match ".*\n#+ ([^\n]+)" or heading
    if kind == language then blocks[#blocks + 1] = { heading = heading, code = code } end
  end
  return blocks
end

--- Returns the code of the first block in one language under a heading.
function manual.block(page, language, heading)
  for _, block in ipairs(manual.blocks(page, language)) do
    if block.heading == heading then return block.code end
  end
  error(("%s has no %s block under '%s'"):format(page, language, heading))
end

--- Returns a page without its code blocks.
function manual.prose(page) return (manual.read(page):gsub("```.-```", "")) end

return manual
