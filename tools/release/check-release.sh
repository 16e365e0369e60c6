#!/bin/sh
# Runs each test and benchmark target that .ci/run does not, at a small size, so that none breaks
# unnoticed. Their output is in build/release-logs/.
#     [OPENRESTY=BINARY] tools/release/check-release.sh [TARGET]
cd "$(dirname "$0")/../.." || exit 1
unset MAKEFLAGS MFLAGS MAKELEVEL ONLY
only=${1:-} logs=$PWD/build/release-logs
results=$logs/results.txt
mkdir -p "$logs" && : > "$results" || exit 1

run() {                                   # run TARGET [VARIABLE=VALUE...]
    [ "${only:-$1}" = "$1" ] || return 0
    began=$(date +%s)
    if make "$@" > "$logs/$1.log" 2>&1 < /dev/null; then
        echo "ok     make $* ($(($(date +%s) - began)) s)"
    else
        echo "FAILED make $* ($logs/$1.log)"
    fi | tee -a "$results"
}

run_benchmarks() {
    run bench ARGS=W2 KEYS=1000 COUNT=10000 ROUNDS=1
    run bench-compare ROUNDS=1
    run bench-instructions
    run bench-space KEYS=2000
    run bench-scale ARGS=keys=20000
    run bench-changelogs COUNT=2000
    run bench-tiering MB=512
    run bench-kafka COUNT=10000 ROUNDS=1
    run bench-openresty ROUNDS=1 ${OPENRESTY:+"NGINX=$OPENRESTY"}
}

# The tests replace the modules with builds that have assertions, so whatever runs beside them needs
# a tree of its own. A single target runs in this one.
in_copy() (                               # in_copy NAME COMMAND...
    tree=build/release-trees/$1
    shift
    if [ -z "$only" ]; then
        rm -rf "$tree" && mkdir -p "$tree" && tar -cf - --exclude=./build . | tar -xf - -C "$tree"
        cd "$tree" || { echo "FAILED $*" | tee -a "$results"; exit; }
    fi
    "$@"
)

# A part of the tests that yields the CPU to three lanes can exceed its usual time limit.
export TEST_SECONDS_MAX=7200

# Kafka's tests mostly wait for brokers, and the benchmarks use one core, so both run beside the
# rest. Their packages come first, since two installations would collide.
run demo
for scope in kafka bench instructions; do
    [ -n "$only" ] || sh tools/setup/install-deps.sh $scope
done
in_copy kafka run kafka N=1 LUA=lua5.4 DISTURBANCES=killed_leader &
in_copy bench run_benchmarks &
run test-repeats
run deb
run aarch64
run tiering
run deployment
run torture HISTORIES=1 SECONDS=5
run sweeps SEEDS=1 EVERY=199
run kills EVERY=199 LUA_KILLS=40 SECONDS=5
run lifecycle SECONDS=5
run nginx SECONDS=10
run fuzz SECONDS=15
run sabotage ONLY=renames-not-synced
run decoders N=3
run changelogs
run test-ext4
wait

passed=$(grep -c ^ok "$results") failed=$(grep -c ^FAILED "$results")
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ] && [ "$passed" -gt 0 ]
