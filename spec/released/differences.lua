-- The programs of the last release that behave differently now. README.md describes a row.
local NGINX = "nginx/examples_spec: an example for nginx "
local LOGIN, RATE_LIMITER = "examples/nginx/login.lua", "examples/nginx/rate_limiter.lua"
local LOADING = "docs/loading.md"
local RECIPES_SPEC = "spec/project/docs_recipes_spec.lua"
local TOP_TEN = "project/docs_recipes_spec: docs/recipes.md the top ten of random visits "
local VIEWS = "project/docs_views_spec: "
local MISTAKE = VIEWS .. "the table of failed edits in docs/views.md "
local FAILING_ROW = "A failing row makes a view raise"
local FAILED_EDIT = { entry = "A failed edit makes a view raise" }

return {
  ["project/docs_tasks_spec: the examples of docs/compaction.md"] = {
    entry = "New topics have no retention",
    edits = {
      {
        file = "docs/compaction.md",
        old = "retention.ms 604800000 (default)",
        new = "retention.ms -1 (default)",
      },
    },
  },
  ["project/docs_recipes_spec: docs/recipes.md a mirror into SQLite"] = {
    entry = "Durations need a unit",
    edits = {
      { file = RECIPES_SPEC, old = "{ ttl = 1 }", new = '{ ttl = "1ms" }' },
      -- The step of "Starting again can need `--force`", since the case has run --from latest.
      {
        file = RECIPES_SPEC,
        old = 'mirror("--from", "earliest")',
        new = 'mirror("--from", "earliest", "--force")',
      },
    },
  },
  [TOP_TEN .. "is right if a run has stopped in the middle of a ranking"] = {
    entry = "Emptied tables raise until their job has caught up",
    edits = {
      {
        file = RECIPES_SPEC,
        old = 'assert.truthy(store:kv("top-draft"):get "best")',
        new = 'assert.is_false(store:kv("top-draft"):ready())',
      },
    },
  },
  [NGINX .. "rate_limiter counts over all workers and over a restart"] = {
    entry = "Durations need a unit",
    edits = {
      { file = RATE_LIMITER, old = "ttl = WINDOW", new = 'ttl = WINDOW .. "ms"' },
      { file = RATE_LIMITER, old = "(client, WINDOW)", new = '(client, WINDOW .. "ms")' },
      {
        file = "spec/nginx/examples_spec.lua",
        old = 'expire("ann", 1)',
        new = 'expire("ann", "1ms")',
      },
    },
  },
  [NGINX .. "login keeps a user over a restart, renews the login, and ends it"] = {
    entry = "Durations need a unit",
    edits = {
      { file = LOGIN, old = "ttl = IDLE_MS", new = 'ttl = IDLE_MS .. "ms"' },
      { file = LOGIN, old = "(key, IDLE_MS)", new = '(key, IDLE_MS .. "ms")' },
      {
        file = "spec/nginx/examples_spec.lua",
        old = "pairs()()), 1))",
        new = 'pairs()()), "1ms"))',
      },
    },
  },
  ["project/docs_tasks_spec: the examples of docs/views.md"] = {
    entry = FAILING_ROW,
    edits = {
      { file = "docs/views.md", old = "2> run.log\n", new = "2> run.log\nfailed\n" },
      { file = "docs/views.md", old = "emit: an integer below", new = "emit: a number below" },
      {
        file = "docs/views.md",
        old = "got 'many'\n",
        new = "got 'many'\n$ sediment delete players di 2> run.log\n"
          .. "$ sediment run teams.lua 2> run.log\n",
      },
    },
  },
  [VIEWS .. "the manual's steps to erase a key from views leave only its tombstone"] = {
    entry = FAILING_ROW,
    edits = {
      {
        file = "spec/project/docs_views_spec.lua",
        old = "assert(job:wait() and job:close() and store:close())",
        new = "job:wait() assert(job:close() and store:close())",
      },
    },
  },
  ["project/docs_tasks_spec: the examples of docs/loading.md"] = {
    entry = "`load` types its columns",
    edits = {
      { file = LOADING, old = "users: 3 added", new = "users: text: id, team\nusers: 3 added" },
      { file = LOADING, old = "lines: 2 added", new = "lines: text: item\nlines: 2 added" },
      { file = LOADING, old = "goals: 3 added", new = "goals: text: player\ngoals: 3 added" },
    },
  },
  [MISTAKE .. "Names an input that does not exist"] = FAILED_EDIT,
  [MISTAKE .. "Raises an error for some rows"] = FAILED_EDIT,
  [MISTAKE .. "Raises an error for every row"] = FAILED_EDIT,
  [MISTAKE .. "Raises an error in `reduce`"] = FAILED_EDIT,
  [MISTAKE .. "Adds a view that fails for every row"] = FAILED_EDIT,
  [MISTAKE .. "Emits nothing, as after the typo `p.tema`"] = FAILED_EDIT,
}
