#!/bin/sh
# Writes the versioned source rocks of the working tree to DIR, and to DIR/git the rockspecs that
# fetch this repository through a git+file:// URL.
#     tools/pack-rocks.sh VERSION DIR
set -eu
cd "$(dirname "$0")/.."
unset LUA_PATH LUA_CPATH
for tool in luarocks zip; do
    command -v $tool > /dev/null || { echo "make rock needs $tool" >&2; exit 1; }
done
version=$1 source=sediment-$1
mkdir -p "$2/git"
out=$(cd "$2" && pwd)

rm -rf "${out:?}/$source"
mkdir "$out/$source"
cp -R LICENSE Makefile ./*.md bin csrc docs lua tools "$out/$source"
tar -C "$out" -czf "$out/$source.tar.gz" "$source"
rm -rf "${out:?}/$source"

with_source() {                           # with_source ROCKSPEC URL
    URL=$2 awk '/^source = / { print "source = { url = [[" ENVIRON["URL"] "]] }"; next }
                !/^--/' "$1"
}

for rock in sediment sediment-kafka sediment-s3 sediment-registry; do
    with_source $rock-scm-1.rockspec "git+file://$PWD" > "$out/git/$rock-scm-1.rockspec"
    # The C modules must have the same version.
    with_source $rock-scm-1.rockspec "file://$out/$source.tar.gz" |
        sed -e "s/^version = .*/version = \"$version-1\"/" \
            -e "s/^  \"sediment\",/  \"sediment == $version\",/" > "$out/$rock-$version-1.rockspec"
    (cd "$out" && luarocks pack "$rock-$version-1.rockspec")
done
