#!/bin/sh
# Cross-builds the core and the Lua 5.4 module, and runs the parts that parts.sh lists under
# qemu-user. A part's output is in build/aarch64/logs. Exit status 77 means that a tool is missing.
#     [JOBS=n] tools/aarch64/run.sh [PATTERN]
set -eu
cd "$(dirname "$0")/../.."
root=$PWD out=$PWD/build/aarch64
sysroot=$out/sysroot logs=$out/logs jobs=${JOBS:-$(nproc)}
cross=$root/build/gcc-aarch64/bin/aarch64-conda-linux-gnu
# This compiler does not search Debian's directories for each architecture by itself.
libraries=$sysroot/usr/lib/aarch64-linux-gnu
include_flags="--sysroot=$sysroot -isystem $sysroot/usr/include/aarch64-linux-gnu"
link_flags="--sysroot=$sysroot -B$libraries"
link_flags="$link_flags -Wl,-rpath-link,$libraries:$sysroot/lib/aarch64-linux-gnu"
unset MAKEFLAGS MFLAGS MAKELEVEL LUA_PATH LUA_CPATH LUA_INIT SEDIMENT_LUA

run_part() {                              # run_part 'NAME COMMAND'
    name=${1%% *} began=$(date +%s) result=ok
    mkdir -p "$logs/${name%/*}"
    timeout --foreground 1800 sh -c "${1#* }" > "$logs/$name.log" 2>&1 < /dev/null || result=FAILED
    echo "$result $name: $(tail -n 1 "$logs/$name.log") ($(($(date +%s) - began)) s)"
}

build() {
    make -j"$jobs" V=$variant CC="$cross-gcc" AR="$cross-ar" CFLAGS="$flags" \
        CPPFLAGS="$include_flags" LDFLAGS="$link_flags" \
        CFLAGS_5.4="-I$sysroot/usr/include/lua5.4" CODEC_DIR=build/aarch64/codecs \
        HAS_KAFKA= HAS_S3= HAS_REGISTRY= "$@"
}

# The specs and the command find their modules in build/5.4 and start lua5.4 by name. A copy of the
# tree and a wrapper make these the ARM ones, without registering qemu with the kernel.
copy_tree() {
    rm -rf "$out/tree"
    mkdir -p "$out/tree/build" "$out/tree/path"
    cp -R .busted ./*.md bin docs examples lua spec tools "$out/tree"
    ln -s "$root/build/$variant/5.4" "$out/tree/build/5.4"
    ln -s "$root/build/luajit" "$out/tree/build/luajit"    # One spec passes a snapshot to it.
    printf '#!/bin/sh\nexec qemu-aarch64 -0 lua5.4 "$QEMU_LD_PREFIX/usr/bin/lua5.4" "$@"\n' \
        > "$out/tree/path/lua5.4"
    chmod +x "$out/tree/path/lua5.4"
}

if [ "${1:-}" = --part ]; then run_part "$2"; exit; fi

[ "$(uname -m)" = x86_64 ] || { echo 'make aarch64 is for x86-64; on ARM, run make test'; exit 1; }
for tool in qemu-aarch64 apt-get; do
    command -v $tool > /dev/null || { echo "$tool is not installed"; exit 77; }
done
# Debian 12's cross compiler is too old for C23.
sh tools/conda-forge.sh install gcc-aarch64 'gcc_impl_linux-aarch64>=15'
sh tools/aarch64/sysroot.sh "$sysroot"
# CI runs only the exchange, for which compiling costs much more than running.
case ${1:-} in
exchange*) variant=aarch64/O1 flags=-O1 c_tests='' ;;
*) variant=aarch64 flags='-O3 -g1' c_tests=c-tests ;;
esac
build $c_tests build/$variant/5.4/sediment/core.so
"$cross-gcc" $include_flags $link_flags -o "$out/facilities" spec/aarch64/facilities.c
copy_tree

# This CPU has only ARMv8.0, as most edge machines do.
export QEMU_LD_PREFIX="$sysroot" QEMU_CPU="${QEMU_CPU:-cortex-a72}"
[ -n "${TMPDIR:-}" ] || [ ! -w /dev/shm ] || TMPDIR=/dev/shm
TMPDIR=$(mktemp -d "${TMPDIR:-/tmp}/sediment-aarch64.XXXXXX")
export TMPDIR
chmod 755 "$TMPDIR"    # Some specs run as other users.
trap 'rm -rf "$TMPDIR"' EXIT
trap 'exit 130' INT TERM HUP
rm -rf "$logs"
mkdir "$logs"

sh "$root/tools/aarch64/parts.sh" > "$TMPDIR/all"
awk -v pattern="${1:-}" 'pattern == "" || index($1, pattern)' "$TMPDIR/all" > "$TMPDIR/parts"
xargs -r -d '\n' -n 1 -P "$jobs" sh tools/aarch64/run.sh --part < "$TMPDIR/parts" |
    tee "$logs/results"
total=$(wc -l < "$TMPDIR/parts") passed=$(grep -c '^ok ' "$logs/results" || true)
grep '^FAILED ' "$logs/results" || true
echo "$passed parts passed, $((total - passed)) failed; their output is in build/aarch64/logs"
[ "$total" -gt 0 ] && [ "$passed" -eq "$total" ]
