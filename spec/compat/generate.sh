#!/bin/sh
# Writes the fixtures of a format version with a built checkout (default: this one).
#     spec/compat/generate.sh VERSION [CHECKOUT]
set -eu
here=$(cd "$(dirname "$0")" && pwd)
version=${1:?usage: generate.sh VERSION [CHECKOUT]}
lua=${LUA54:-lua5.4}
paths=$(sh "${2:-$here/../..}/tools/env.sh" "$lua")
eval "$paths"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

generate() {                              # generate ENDING EXPECTED_STATUS
    mkdir "$work/$1"
    status=0
    LUA_PATH="$here/../?.lua;$LUA_PATH" "$lua" "$here/write_store.lua" "$work/$1" "$1" || status=$?
    [ "$status" = "$2" ]
    # The POSIX format keeps the fractions of modification times, which delayed deletion uses.
    tar -czSf "$here/data/format-$version-$1.tar.gz" --format=posix --sort=name \
        --numeric-owner --owner=0 --group=0 -C "$work/$1" contents store
}

generate closed 0
generate killed 137

[ "$version" -ge 3 ] || exit 0
mkdir "$work/tiered" && cd "$work/tiered"
"$lua" "$here/write_tiered.lua" "$PWD"
"$lua" "${2:-$here/../..}/bin/sediment" run count.lua --store store
tar -czSf "$here/data/tiered-$version.tar.gz" --format=posix --sort=name \
    --numeric-owner --owner=0 --group=0 count.lua store tier
