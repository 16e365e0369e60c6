#!/bin/sh
# Runs a command beside a temporary MinIO server on loopback, which has the bucket "sediment".
#     tools/s3-server.sh run COMMAND...
# The command gets the AWS_* variables for that server, and can inject faults:
#     tools/s3-server.sh kill|pause|start
# Exit status 77 means that MinIO or the S3 module is missing.
project=$(cd "$(dirname "$0")/.." && pwd) || exit 1
PATH=$PATH:$project/build/minio/bin

install_minio() {
    command -v minio > /dev/null && return
    micromamba create -q -y -p "$project/build/minio" -c conda-forge minio-server && return
    echo 'needs minio on the PATH, or micromamba to install minio-server from conda-forge'
    exit 77
}

signal() { [ -s "$S3_SERVER/pid" ] && kill "-$1" "$(cat "$S3_SERVER/pid")" 2> /dev/null; }

# The server holds the lock until its last thread has exited.
stop() {
    signal KILL
    flock "$S3_SERVER/lock" rm -f "$S3_SERVER/pid"
}

start() {
    signal CONT && return
    (
        flock 9
        exec env -i PATH="$PATH" HOME="$S3_SERVER" MINIO_UPDATE=off MINIO_CALLHOME_ENABLE=off \
            MINIO_BROWSER=off MINIO_ROOT_USER="$AWS_ACCESS_KEY_ID" \
            MINIO_ROOT_PASSWORD="$AWS_SECRET_ACCESS_KEY" \
            minio server --quiet --address "${AWS_ENDPOINT_URL#http://}" "$S3_SERVER/data"
    ) 9> "$S3_SERVER/lock" >> "$S3_SERVER/log" 2>&1 < /dev/null &
    echo $! > "$S3_SERVER/pid"
    for _ in $(seq 600); do
        sleep 0.1
        signal 0 || break
        curl -sfI -m 5 --aws-sigv4 aws:amz:us-east-1:s3 -o /dev/null \
            -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
            -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" "$AWS_ENDPOINT_URL/sediment" && return
    done
    cat "$S3_SERVER/log" >&2
    return 1
}

# Outgoing connections could take a port of the ephemeral range while the server is down.
free_port() {
    for port in $(shuf -i 20000-30000 -n 100); do
        grep -qs ":$(printf %04X "$port") " /proc/net/tcp /proc/net/tcp6 || break
    done
    echo "$port"
}

run() {
    [ -e "$project/build/libsediment-s3.so" ] || { echo 'needs libcurl 7.88 and Expat'; exit 77; }
    (flock 9 && install_minio) 9> "$project/build/minio.lock" || exit
    . "$project/tools/children.sh"
    S3_SERVER=$(mktemp -d) && mkdir -p "$S3_SERVER/data/sediment" || exit 1
    trap 'stop; rm -rf "$S3_SERVER"' EXIT
    unset $(env | sed -n 's/^\(AWS_[A-Z0-9_]*\)=.*/\1/p')
    export S3_SERVER AWS_ENDPOINT_URL="http://127.0.0.1:$(free_port)" no_proxy="*" \
        AWS_ACCESS_KEY_ID=test-access-key AWS_SECRET_ACCESS_KEY="secret-${S3_SERVER##*.}"
    start && attend "$@"
}

case $1 in
run) shift && run "$@" ;;
start) start ;;
kill) stop ;;
pause) signal STOP ;;
*) echo 'usage: s3-server.sh run COMMAND... | kill | pause | start' >&2; exit 2 ;;
esac
