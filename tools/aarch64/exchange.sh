#!/bin/sh
# Passes a store back and forth between the two architectures, for run.sh.
#     tools/aarch64/exchange.sh x86_64|aarch64 closed|killed
# The arguments say which one creates the store, and how each leaves it.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd) architecture=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# A store can tell another machine from an emulator by the kernel's boot id.
in_another_boot() {
    cat /proc/sys/kernel/random/uuid > "$work/id"
    unshare -rm sh -c 'mount -B "$0" /proc/sys/kernel/random/boot_id && exec "$@"' "$work/id" "$@"
}

run_round() (
    if [ "$architecture" = aarch64 ]; then
        cd "$root/build/aarch64/tree"
        PATH=$PWD/path:$PATH
    fi
    export LUA_PATH="$PWD/lua/?.lua;$PWD/lua/?/init.lua;;" LUA_CPATH="$PWD/build/5.4/?.so;;"
    export SEDIMENT_LUA=lua5.4
    $machine lua5.4 spec/aarch64/exchange.lua "$work/store" "$@"
)

cd "$root"
machine='' boots='all in one boot, because unshare failed'
for round in 1 2 3 4; do
    if [ $round = 3 ] && in_another_boot true; then
        machine=in_another_boot boots='the last two in other boots'
    fi
    # In place, the files of shared tables are reused. In a copy they are rebuilt.
    if [ $round = 4 ]; then mv "$work/store" "$work/old" && cp -a "$work/old" "$work/store"; fi
    run_round $round "$2"
    if [ "$architecture" = aarch64 ]; then architecture=x86_64; else architecture=aarch64; fi
done
echo "4 rounds passed, $boots"
