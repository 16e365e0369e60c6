"""Lets the search work from a directory, where a browser loads scripts, but no JSON or worker.

The theme's own plugin for that loads a script from the network.
"""
import json
from pathlib import Path

# Runs the worker's code in the page. Indexing blocks that, so it waits until the search is used.
WORKER = """\
if (location.protocol === "file:") {
  const used = new Promise(resolve => {
    addEventListener("focusin", event => event.target.name === "query" && resolve());
  });
  const sendTo = target => async data => {
    await used;
    target.dispatchEvent(new MessageEvent("message", { data }));
  };
  const run = new Function("addEventListener", "postMessage", %s);
  window.Worker = class extends EventTarget {
    constructor() {
      super();
      const inside = new EventTarget();
      this.postMessage = sendTo(inside);
      run(inside.addEventListener.bind(inside), sendTo(this));
    }
  };
}
"""


def on_post_build(config):
    site = Path(config.site_dir)
    index = (site / "search/search_index.json").read_text("utf-8")
    (site / "search/search_index.js").write_text("var __index = " + index, "utf-8")
    [worker] = site.glob("assets/javascripts/workers/search.*.js")
    (site / "search/worker.js").write_text(WORKER % json.dumps(worker.read_text("utf-8")))
