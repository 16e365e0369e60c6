#!/bin/sh
# Builds the Debian packages of the working tree into DIR, and checks them with lintian.
#     tools/debian/build.sh DIR [--reuse]
# --reuse is for tests: it packs the modules in build/ as they are, uncompressed and unchecked.
set -eu
cd "$(dirname "$0")/../.."
unset MAKEFLAGS MFLAGS MAKELEVEL LUA_PATH LUA_CPATH LUA_INIT SEDIMENT_STAGE
version=$(sed -n 's/^.define SDM_VERSION "\(.*\)"/\1/p' csrc/sediment.h | tr - '~')
mkdir -p "$1"
out=$(cd "$1" && pwd) reuse=${2:-}
tree=$out/sediment-$version
rm -rf "$tree" "$out"/*sediment*_*.deb "$out"/sediment_*.changes "$out"/sediment_*.buildinfo
mkdir "$tree"
trap 'rm -rf "$tree"' EXIT
trap 'exit 130' INT TERM HUP

if [ "$reuse" = --reuse ]; then
    make -s install LUAS='5.4 luajit 5.3' DESTDIR="$tree/stage" PREFIX=/usr
    export SEDIMENT_STAGE="$tree/stage" DEB_BUILD_OPTIONS=noautodbgsym DPKG_DEB_COMPRESSOR_TYPE=none
else
    unset TEST_BUILD
    cp -R LICENSE Makefile ./*.md bin csrc docs examples lua tools "$tree"
fi
cp -R tools/debian "$tree/debian"
cp LICENSE "$tree/debian/copyright"
date=$(date -Ru -d "@${SOURCE_DATE_EPOCH:-$(date +%s)}")
cat > "$tree/debian/changelog" << END
sediment ($version) unstable; urgency=medium

  * See CHANGELOG.md in the package sediment-doc.

 -- $(sed -n 's/^Maintainer: //p' tools/debian/control)  $date
END

(cd "$tree" && dpkg-buildpackage --build=binary --no-sign --no-pre-clean)
[ "$reuse" = --reuse ] || lintian --fail-on error "$out"/sediment_*.changes
echo "the packages are in $1"
