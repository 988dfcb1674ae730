#!/bin/sh
# A Sentinel: sentinel.sh start | alive | stop. common.sh describes the environment.
. "$(dirname "$0")/common.sh"

CONFIG=/data/sentinel.conf
PORT=$(nth "$PLACE" $SENTINELS | sed 's/.*://')
HERE=127.0.0.1:$PORT

# Ids follow from places, so a Sentinel that has lost its volume is not counted as a fourth one.
id_at() { printf '%040d' $(($1 + 1)); }

running_primary() {
    local one
    for one in $servers; do
        if is_primary "$one"; then
            echo "$one"
            return
        fi
    done
    nth 0 $servers
}

# By its place among the servers, whose addresses change if their Services are made anew.
last_primary() {
    local one place=0 last
    last=$(awk '$1 == "sentinel" && $2 == "monitor" { print $4 ":" $5 }' $CONFIG)
    for one in $(sed -n 's/^# servers: //p' $CONFIG); do
        if [ "$one" = "$last" ]; then
            nth $place $servers
            return
        fi
        place=$((place + 1))
    done
    running_primary
}

# What Sentinel has learned before: its epochs, and that the primary has replicas.
last_state() {
    local one
    grep -E '^sentinel (current|config|leader)-epoch ' $CONFIG || true
    grep -q '^sentinel known-replica ' $CONFIG || return 0
    for one in $servers; do
        [ "$one" = "$primary" ] || echo "sentinel known-replica $PRIMARY_NAME ${one%:*} ${one##*:}"
    done
}

configuration() {
    local one place=0
    echo "# servers: $servers"
    echo "port $PORT"
    echo "dir /data"
    default_user
    echo "sentinel myid $(id_at "$PLACE")"
    echo "sentinel sentinel-pass $password"
    echo "sentinel monitor $PRIMARY_NAME ${primary%:*} ${primary##*:} $QUORUM"
    echo "sentinel auth-pass $PRIMARY_NAME $password"
    echo "sentinel down-after-milliseconds $PRIMARY_NAME ${DOWN_AFTER_MILLISECONDS:-5000}"
    echo "sentinel failover-timeout $PRIMARY_NAME 10000"
    for one in $sentinels; do
        if [ $place = "$PLACE" ]; then
            echo "sentinel announce-ip ${one%:*}"
        else
            echo "sentinel known-sentinel $PRIMARY_NAME ${one%:*} ${one##*:} $(id_at $place)"
        fi
        place=$((place + 1))
    done
    echo "$state"
}

start() {
    begin
    spread_password
    remember
    # Beside a single Redis, the state is that of a group which has been dissolved since.
    if [ -s $CONFIG ] && ! is_single "$(nth 0 $servers)"; then
        primary=$(last_primary)
        state=$(last_state)
    else
        await_network
        primary=$(running_primary)
        state=
    fi
    configuration | store $CONFIG
    renew_sentinels_connections "$HERE" &
    expire_old_password "$HERE" &
    exec redis-server $CONFIG --sentinel
}

alive() {
    recall
    [ "$(ping_patiently "$HERE")" = PONG ]
}

# A drain stops a node's server at the same time, and its handover may have been given to this Sentinel.
stop() {
    local deadline=$(($(now) + 20))
    recall
    sleep 5
    while [ "$(now)" -lt $deadline ] && ask "$HERE" sentinel master "$PRIMARY_NAME" | grep -q failover_in_progress; do
        sleep 1
    done
}

case ${1-} in
start | alive | stop) "$1" ;;
*) echo "Usage: sentinel.sh start | alive | stop" >&2 && exit 2 ;;
esac
