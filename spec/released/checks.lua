-- The specs of the last release that run the programs of its manual and its examples.
--
-- `only` and `except` are Lua patterns for the full names of cases. They leave out the cases that
-- count prose, compare a page with the source, or test more than a documented program.
-- `is_hosted` marks a spec whose programs run in another host, whichever Lua runs the spec.
return {
  {
    spec = "project/readme_spec",
    except = { "9,000 bytes", "lists the methods", "lists the codes" },
  },
  { spec = "project/docs_spec", only = { "has programs that print" } },
  { spec = "project/docs_examples_spec", except = { "FORMAT%.md" } },
  { spec = "project/docs_tasks_spec" },
  { spec = "project/docs_policies_spec" },
  { spec = "project/docs_queues_spec" },
  { spec = "project/docs_recipes_spec", except = { "at most 20 lines", "of release 0" } },
  { spec = "project/docs_views_spec", except = { "has no other row" } },
  { spec = "project/examples_spec" },
  { spec = "project/examples_data_spec" },
  { spec = "project/csv_spec", only = { "the examples' input" } },
  { spec = "operations/walk_through_spec" },
  { spec = "operations/postgres_recipe_spec", except = { "at most 25 lines", "100,000 rows" } },
  { spec = "nginx/reading_spec" },
  { spec = "nginx/tutorial_spec" },
  { spec = "nginx/readme_spec", is_hosted = true },
  { spec = "nginx/examples_spec", is_hosted = true },
  { spec = "nginx/examples_data_spec", is_hosted = true },
  { spec = "nginx/shipping_spec", except = { "has the files" }, is_hosted = true },
  { spec = "nginx/job_spec", only = { "closes the last window" }, is_hosted = true },
  { spec = "nginx/nginx_spec", only = { "the synopsis" }, is_hosted = true },
  { spec = "operations/monitoring_spec", only = { "documented nginx location" }, is_hosted = true },
  { spec = "hosts/manual_spec", is_hosted = true },
}
