-- The programs of the last release that behave differently now. README.md describes a row.
local NGINX = "nginx/examples_spec: an example for nginx "
local LOGIN, RATE_LIMITER = "examples/nginx/login.lua", "examples/nginx/rate_limiter.lua"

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
      { file = "spec/project/docs_recipes_spec.lua", old = "{ ttl = 1 }", new = '{ ttl = "1ms" }' },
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
}
