-- The programs of the last release that behave differently now. README.md describes a row.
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
}
