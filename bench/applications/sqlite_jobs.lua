-- The scripts of jobs/ as plain loops from a file into SQLite. Like a job, they commit their
-- position durably with their results. They close no windows.
--     lua bench/applications/sqlite_jobs.lua DIRECTORY totals|latest|windows [large]
local cjson = require "cjson"
local sqlite = require "sqlite_module"

local COMMIT_EVERY, directory = 10000, arg[1]

---@param file string
---@param on_line fun(line: string)
local function read(file, on_line)
  local position = 0
  sqlite.exec "CREATE TABLE position (n); INSERT INTO position VALUES (0); BEGIN"
  for line in io.lines(directory .. file) do
    on_line(line)
    position = position + 1
    if position % COMMIT_EVERY == 0 then
      sqlite.exec(("UPDATE position SET n = %d; COMMIT; BEGIN"):format(position))
    end
  end
  sqlite.exec "COMMIT"
end

---@param line string
---@return string key, table order
local function order_of(line)
  local tab = line:find("\t", 1, true)
  return line:sub(1, tab - 1), cjson.decode(line:sub(tab + 1))
end

local jobs = {}

function jobs.totals()
  sqlite.exec "CREATE TABLE result (k TEXT PRIMARY KEY, orders, cents, last, status) WITHOUT ROWID"
  local add = sqlite.prepare [[INSERT INTO result VALUES (?1, 1, ?2, ?3, ?4)
    ON CONFLICT DO UPDATE SET orders = orders + 1, cents = cents + ?2, last = ?3, status = ?4]]
  read("/orders.tsv", function(line)
    local key, order = order_of(line)
    add(key, order.cents, order.id, order.status)
  end)
end

function jobs.latest()
  sqlite.exec "CREATE TABLE result (k TEXT PRIMARY KEY, v) WITHOUT ROWID"
  local put = sqlite.prepare "INSERT INTO result VALUES (?1, ?2) ON CONFLICT DO UPDATE SET v = ?2"
  read("/orders.tsv", function(line)
    local key, order = order_of(line)
    order.note = nil
    put(key, cjson.encode(order))
  end)
end

function jobs.windows()
  sqlite.exec "CREATE TABLE result (minute, page, n, ms, PRIMARY KEY (minute, page)) WITHOUT ROWID"
  local add = sqlite.prepare [[INSERT INTO result VALUES (?1, ?2, 1, ?3)
    ON CONFLICT DO UPDATE SET n = n + 1, ms = ms + ?3]]
  read("/visits.tsv", function(line)
    local page, ms, time = line:match "^(.-)\t(.-)\t(.*)"
    add(math.floor(tonumber(time) / 60000), page, tonumber(ms))
  end)
end

sqlite.open(directory .. "/db")
sqlite.exec [[PRAGMA locking_mode = EXCLUSIVE; PRAGMA synchronous = FULL;
  PRAGMA cache_size = -65536; PRAGMA mmap_size = 1073741824]]
-- Each commit to a large table changes most pages. Large pages and rare checkpoints are then the
-- fastest durable setting.
if arg[3] == "large" then
  sqlite.exec "PRAGMA page_size = 16384; PRAGMA wal_autocheckpoint = 25000"
end
sqlite.exec "PRAGMA journal_mode = WAL"
jobs[arg[2]]()
sqlite.close()
