#!/bin/sh
# Writes the seed of the target `checkpoint`: a real checkpoint with every kind of value.
set -e
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cat > "$work/seed.lua" <<'LUA'
return {
  topics = { t = { partitions = 2 } }, checkpoint = true, on_record = function() end,
  init = function(state)
    state.list = { 1, -0.5, "text", true, false, require("cjson").null, state, [{}] = 2 ^ 60 }
  end,
}
LUA
bin/sediment apply "$work/seed.lua" --store "$work/store" > /dev/null
bin/sediment run "$work/seed.lua" --store "$work/store" --quiet
mkdir -p spec/fuzz/corpus/checkpoint
cp "$work"/store/sediment.run-*[0-9a-f] spec/fuzz/corpus/checkpoint/values
