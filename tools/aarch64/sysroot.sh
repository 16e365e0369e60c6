#!/bin/sh
# Unpacks Debian's arm64 libraries and Lua 5.4 into DIR, unless they are there.
#     tools/aarch64/sysroot.sh DIR
# Adding the architecture to the system could upgrade or remove its own packages, so apt runs with
# private lists and installs nothing.
set -eu
packages='lua5.4 liblua5.4-dev lua-cjson lua-filesystem lua-system lua-term
    libxxhash-dev zlib1g-dev libsnappy-dev liblz4-dev libzstd-dev'
[ "$(cat "$1/packages" 2> /dev/null)" != "$packages" ] || exit 0
echo "downloading the arm64 packages into $1"
mkdir -p "$1"
sysroot=$(cd "$1" && pwd) work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM HUP
mkdir -p "$work/lists/partial" "$work/cache/archives/partial"
: > "$work/status"

private_apt() {
    apt-get -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 \
        -o Dir::State::Lists="$work/lists" -o Dir::State::status="$work/status" \
        -o Dir::Cache="$work/cache" -o Dir::Cache::archives="$work/cache/archives" \
        -o Debug::NoLocking=true -o APT::Sandbox::User="$(id -un)" "$@"
}

private_apt update
private_apt install --download-only --no-install-recommends $packages
for package in "$work"/cache/archives/*.deb; do dpkg-deb -x "$package" "$sysroot"; done
# An absolute link would lead to the build machine's own files.
find "$sysroot" -type l -lname '/*' | while read -r link; do
    ln -sfn "$(realpath -ms --relative-to="${link%/*}" "$sysroot$(readlink "$link")")" "$link"
done
echo "$packages" > "$sysroot/packages"
