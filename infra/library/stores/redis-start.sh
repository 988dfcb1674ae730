#!/bin/sh
# Starts redis-server with this script's arguments, once it can load its files in /data without losing confirmed writes.
# If it cannot, the script waits instead of failing, so that a person can run commands in the container.
# If REWRITE_SECONDS is set, deleted data leaves the server's files at that interval.
set -eu
trap 'exit 0' TERM

FILES=$(dirname "$0")

until sh "$FILES/redis-aof.sh" check </dev/null; do
    while [ -e /dev/shm/redis-damage ]; do sleep 1; done
    sleep 1
done

if [ -n "${REWRITE_SECONDS-}" ]; then
    sh "$FILES/redis-rewrite.sh" "$REWRITE_SECONDS" &
fi

exec redis-server "$@"
