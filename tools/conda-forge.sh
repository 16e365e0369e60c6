#!/bin/sh
# Installs test tools from conda-forge into build/NAME. Exit status 77 means that it cannot.
#     tools/conda-forge.sh install NAME PACKAGE
#     tools/conda-forge.sh newest PACKAGE COMMAND...    runs a command with that library's newest release
project=$(cd "$(dirname "$0")/.." && pwd) || exit 1

# The stamp is written last, so an interrupted installation is repeated. After a week, a newer
# release is looked for.
install() (
    prefix=$project/build/$1
    mkdir -p "$project/build" && exec 9> "$prefix.lock" && flock 9 || exit 1
    [ -z "$(find "$prefix/installed" -mtime -7 2> /dev/null)" ] || exit 0
    if command -v micromamba > /dev/null && rm -rf "$prefix" &&
        micromamba create -q -y -p "$prefix" --override-channels -c conda-forge "$2" 9>&-
    then : > "$prefix/installed"
    else echo "needs micromamba, to install $2 from conda-forge"; exit 77
    fi
)

case $1 in
install) install "$2" "$3" ;;
newest)
    install "newest-$2" "$2" || exit
    prefix=$project/build/newest-$2
    echo "notice: $(basename "$prefix/conda-meta/$2"-[0-9]*.json .json)"
    shift 2
    LD_LIBRARY_PATH=$prefix/lib${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH} exec "$@"
    ;;
*) echo 'usage: conda-forge.sh install NAME PACKAGE | newest PACKAGE COMMAND...' >&2; exit 2 ;;
esac
