#!/bin/sh
# Removes deleted and expired data from the files of the Redis server in this container, by rewriting its append-only
# file. With an argument, the script repeats that after so many seconds.
# It reads the password from REDISCLI_AUTH or PASSWORD_FILE, and the port from PORT.
set -eu

RETRY_SECONDS=30
REDISCLI_AUTH=${REDISCLI_AUTH:-$(cat "$PASSWORD_FILE")}
export REDISCLI_AUTH

ask() { redis-cli -p "${PORT:-6379}" "$@" 2>/dev/null | tr -d '\r'; }

is_rewriting() { ask info persistence | grep -qE '^aof_rewrite_(in_progress|scheduled):1$'; }

# Redis deletes an expired key only when it happens to see it, and a rewrite would keep the others. SCAN sees them all.
delete_expired_keys() {
    local cursor=0
    while cursor=$(ask scan "$cursor" count 10000 | sed -n 1p); do
        case $cursor in 0 | '' | *[!0-9]*) return ;; esac
    done
}

# A rewrite that has already begun would keep the latest deletions, so this starts another one after it.
start_rewrite() {
    while :; do
        while [ "$(ask ping)" != PONG ] || is_rewriting; do sleep 1; done
        delete_expired_keys
        case $(ask bgrewriteaof) in
            *'rewriting started'* | *'rewriting scheduled'*) return 0 ;;
            *'already in progress'*) ;;
            *) return 1 ;;
        esac
    done
}

rewrite() {
    start_rewrite || return
    while is_rewriting; do sleep 0.5; done
    ask info persistence | grep -qx aof_last_bgrewrite_status:ok || return
    # A replica leaves dump.rdb after a full synchronisation, and the start script leaves damaged.aof after a repair.
    rm -fv /data/dump.rdb /data/damaged.aof
}

if [ $# = 0 ]; then
    rewrite
    exit
fi
while :; do
    if rewrite; then
        sleep "$1"
    else
        echo "Cannot rewrite the append-only file, so deleted data stays on the volume. Retrying in $RETRY_SECONDS s."
        sleep $RETRY_SECONDS
    fi
done
