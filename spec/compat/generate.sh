#!/bin/sh
# Writes the missing fixtures of a format version with a built checkout (default: this one).
#     spec/compat/generate.sh VERSION [CHECKOUT [RELEASE]]
# RELEASE is added to their names.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
version=${1:?usage: generate.sh VERSION [CHECKOUT [RELEASE]]}
checkout=$(cd "${2:-$here/../..}" && pwd)
suffix=${3:+-$3}
lua=${LUA54:-lua5.4}
paths=$(sh "$checkout/tools/env.sh" "$lua")
eval "$paths"
export LUA_PATH="$here/../?.lua;$LUA_PATH" PATH="$checkout/bin:$PATH" SEDIMENT_LUA="$lua"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Versions before format 4 do not report their format.
writes=$(sediment --version --json | sed -n 's/.*"format_version":\([0-9]*\).*/\1/p')
if [ "${writes:-$((version < 4 ? version : 3))}" != "$version" ]; then
    echo "$checkout does not write format $version" >&2
    exit 1
fi

# A killed store names its boot, and must not be taken for one of the machine that runs the tests.
in_another_boot() {
    cat /proc/sys/kernel/random/uuid > "$work/id"
    unshare -rm sh -c 'mount -B "$0" /proc/sys/kernel/random/boot_id && exec "$@"' "$work/id" "$@"
}

generate() {                              # generate NAME WRITER ENDING
    archive=$here/data/$1$suffix.tar.gz
    if [ -e "$archive" ]; then echo "$1$suffix exists; remove it to write it again"; return; fi
    mkdir "$work/$1" && cd "$work/$1"
    status=0
    in_another_boot "$lua" "$here/$2.lua" "$PWD" "$3" || status=$?
    [ "$status" = "$([ "$3" = killed ] && echo 137 || echo 0)" ]
    [ "$2" != write_tiered ] || sediment run count.lua --store store
    # The POSIX format keeps the fractions of modification times, which delayed deletion uses.
    tar -czSf "$archive" --format=posix --sort=name --numeric-owner --owner=0 --group=0 -- *
}

for ending in closed killed; do
    generate "format-$version-$ending" write_store "$ending"
    [ "$version" -lt 3 ] || generate "state-$version-$ending" write_state "$ending"
    [ "$version" -lt 4 ] || generate "progress-$version-$ending" write_progress "$ending"
    [ ! -d "$checkout/lua/sediment/queue" ] ||
        generate "application-$version-$ending" write_application "$ending"
    [ ! -e "$checkout/lua/sediment/job/declared.lua" ] ||
        generate "declared-$version-$ending" write_declared "$ending"
done
[ "$version" -lt 3 ] || generate "tiered-$version" write_tiered closed
[ "$version" -lt 4 ] || generate "journal-$version" write_journal killed
[ ! -d "$checkout/lua/sediment/job/window" ] || generate "windows-$version" write_windows closed
[ ! -d "$checkout/lua/sediment/queue" ] || generate "queue-$version" write_queue closed
[ ! -d "$checkout/lua/sediment/queue" ] || generate "expiries-$version" write_expiries closed
! grep -qs READ_UNDER_TAG "$checkout/lua/sediment/local/offsets.lua" ||
    generate "holds-$version" write_holds closed
[ ! -d "$checkout/lua/sediment/queue/tasks" ] ||
    generate "reminders-$version" write_reminders closed
[ ! -e "$checkout/lua/sediment/job/commit/rebuild.lua" ] ||
    generate "edited-$version" write_edited closed
[ ! -d "$checkout/lua/sediment/job/view" ] || generate "views-$version" write_views closed
! ls "$checkout"/lua/sediment/job/view/edit*.lua > /dev/null 2>&1 ||
    generate "rejected-$version" write_failed_edit closed
! grep -qs WAS_MAP "$checkout/lua/sediment/job/view/memo.lua" ||
    generate "tentative-$version" write_tentative_edit closed
! grep -qs MODULES "$checkout/lua/sediment/job/view/memo.lua" ||
    generate "modules-$version" write_modules closed
[ ! -e "$checkout/lua/sediment/job/view/amounts.lua" ] ||
    generate "amounts-$version" write_amounts closed
[ ! -e "$checkout/csrc/catalog/bookkeeping.c" ] ||
    generate "bookkeeping-$version" write_amounts closed
[ ! -e "$checkout/lua/sediment/job/commit/summaries.lua" ] ||
    generate "summary-$version" write_summary closed
[ ! -e "$checkout/lua/sediment/job/window/mirrors.lua" ] ||
    generate "mirrored-$version" write_mirrored closed
[ ! -e "$checkout/lua/sediment/local/new_group.lua" ] ||
    generate "newcomer-$version" write_new_group closed
[ ! -e "$checkout/csrc/catalog/own_topics.c" ] ||
    generate "scripted-$version" write_scripted closed
[ ! -e "$checkout/lua/sediment/job/view/readiness.lua" ] ||
    generate "ready-$version" write_ready closed
[ ! -d "$checkout/lua/sediment/job/shipping" ] ||
    generate "shipping-$version" write_shipping closed
