#!/bin/sh
# A server whose role the Sentinels decide: server.sh start | alive | ready | stop | take-over | cut | discard.
# common.sh describes the environment.
. "$(dirname "$0")/common.sh"

# Sentinel has the server rewrite this file at each change of its role.
CONFIG=/data/redis.conf
AOF=/data/replicated
SINGLE_AOF=/data/appendonlydir
WAITING=/data/waiting
# redis-aof.sh writes this file while the data cannot be loaded.
DAMAGE=/dev/shm/redis-damage
# This file exists from the deletion of damaged data until the primary's data are on the volume.
INCOMPLETE=/data/incomplete
PORT=$(nth "$PLACE" $SERVERS | sed 's/.*://')
HERE=127.0.0.1:$PORT
LAST_PLACE=2
SUCCESSOR_SECONDS=60
HANDOVER_SECONDS=20

own_address() { nth "$PLACE" $servers; }
other_servers() { printf '%s\n' $servers | grep -vxF "$(own_address)"; }
has_data() { [ -s $AOF/appendonly.aof.manifest ]; }
was_primary() { [ -e $CONFIG ] && ! grep -q '^replicaof ' $CONFIG; }
is_damaged() { [ -e $DAMAGE ]; }
is_synchronised() { [ "$(ask "$HERE" info replication | field master_link_status)" = up ]; }

# The start replaces these lines before Redis reads them.
record_as_primary() { echo "# primary" | store $CONFIG; }
record_as_replica() { echo "replicaof unknown" | store $CONFIG; }

is_serving_primary() { is_primary "$1" && [ "$(ask "$1" ping)" = PONG ]; }
run_aof_script() { AOF=$AOF REPAIR=$0 sh "$FILES/redis-aof.sh" "$1"; }

ask_sentinels() {
    local one
    for one in $sentinels; do
        ask "$one" sentinel "$1" "$PRIMARY_NAME" &
    done
    wait
}

# The address that most Sentinels give, or nothing.
named_primary() {
    local one
    for one in $sentinels; do
        ask "$one" sentinel get-master-addr-by-name "$PRIMARY_NAME" | paste -s -d : &
    done | grep -E ':[0-9]+$' | sort | uniq -d
}

# Neither follows from silence: Sentinels that do not answer may know more.
group_is_new() { ask_sentinels master | value num-slaves | paste -s -d '\0' | grep -qxE '000?'; }
group_had_replicas() { ask_sentinels master | value num-slaves | grep -qvx 0; }

# Whether the Sentinel at that address knows a replica that it may promote.
has_candidate() {
    ask "$1" sentinel replicas "$PRIMARY_NAME" |
        awk 'last == "flags" { up = $0 == "slave" } last == "slave-priority" && up && $0 > 0 { found = 1 }
             { last = $0 } END { exit !found }'
}

successor_is_possible() {
    local one
    for one in $(other_servers); do
        ask "$one" info replication | grep -q '^slave_priority:[1-9]' && return
    done
    for one in $sentinels; do
        has_candidate "$one" && return
    done
    return 1
}

# Takes over the data of a single Redis. The file that is left in their place keeps a single Redis from starting here,
# since these data may be behind those of another server.
claim_volume() {
    if [ -d $SINGLE_AOF ]; then
        record_as_primary
        if [ -L $SINGLE_AOF ]; then rm $SINGLE_AOF; else mv -T $SINGLE_AOF $AOF; fi
    fi
    # On a full volume, the file stays empty.
    echo "This volume belongs to a replicated Redis. See docs/how-to/high-availability.md." | store $SINGLE_AOF ||
        [ -f $SINGLE_AOF ]
}

release_volume() { ln -sfn "${AOF##*/}" $SINGLE_AOF; }

may_lead() {
    local one
    if is_damaged; then
        say "The Sentinels name this server, but it cannot load its files. Waiting for a replica to take over." \
            "If none does, run 'sh $0 take-over' in a replica's container."
        return 1
    fi
    for one in $(other_servers); do
        if is_primary "$one"; then
            say "The Sentinels name this server, but $one is a primary. Waiting for them to decide."
            return 1
        fi
    done
    if ! was_primary; then
        ! has_data && group_is_new && return
        say "The Sentinels name this server, but its volume is not the primary's. Waiting for a replica to take over."
        return 1
    fi
    # The Sentinels may be about to promote a replica, and a damaged file may lack writes that the replicas have. The
    # Sentinels pass over a replica that was cut off for too long, so the wait has an end.
    : "${patience:=$(($(now) + SUCCESSOR_SECONDS))}"
    if successor_is_possible && [ "$(now)" -lt "$patience" ]; then
        say "This server was the primary. Waiting for a replica to take over."
        return 1
    fi
}

may_follow() {
    if is_damaged && ! is_serving_primary "$primary"; then
        say "This server cannot load its files. Waiting for the primary, to copy its data."
        return 1
    fi
    if { has_data || is_damaged; } && ! group_had_replicas && ! ask "$primary" info keyspace | grep -q '^db'; then
        say "This volume has data, and the primary of the new group shows none. Waiting, so as not to erase them."
        return 1
    fi
}

await_role() {
    local is_loadable=
    while :; do
        # The files are checked at first, and again after a person has repaired them.
        if [ -z "$is_loadable" ] && ! is_damaged && run_aof_script check; then is_loadable=yes; fi
        primary=$(named_primary)
        if [ -z "$is_loadable" ] && ! is_damaged; then
            say "The files have not been checked yet."
        elif [ -z "$primary" ]; then
            say "Waiting for $QUORUM Sentinels to name the same primary."
        elif [ "$primary" = "$(own_address)" ]; then
            may_lead && return
        else
            may_follow && return
        fi
        sleep 1
    done
}

configuration() {
    local own
    own=$(own_address)
    cat "$FILES/redis.conf"
    echo "port $PORT"
    default_user
    echo "masterauth $password"
    echo "replica-announce-ip ${own%:*}"
    if [ "$primary" != "$own" ]; then
        echo "replicaof ${primary%:*} ${primary##*:}"
        # Sentinel would promote a replica that has never reached its primary, however old its data are.
        echo "replica-priority 0"
    fi
}

# Once the primary's data are on this volume. A single Redis keeps its role, because its clients know no Sentinels.
become_candidate() {
    local info followed
    while sleep 1; do
        info=$(ask "$HERE" info replication persistence)
        [ "$(echo "$info" | field role)" != master ] || break
        [ "$(echo "$info" | grep -cE '^(master_link_status:up|aof_rewrite_(in_progress|scheduled):0)$')" = 3 ] || continue
        followed=$(echo "$info" | field master_host):$(echo "$info" | field master_port)
        ask "$followed" config get min-replicas-to-write | grep -qx 1 && break
    done
    until [ "$(ask "$HERE" config set replica-priority 100)" = OK ]; do sleep 1; done
    rm -f /data/dump.rdb $INCOMPLETE
}

# The volume must already be recorded as a replica's, or a restart could make this server an empty primary.
discard_damaged_data() {
    say "Copying the data from the primary $primary again."
    store $INCOMPLETE </dev/null
    run_aof_script discard
}

start() {
    touch $WAITING
    rm -f $DAMAGE
    claim_volume
    begin
    spread_password
    remember
    if was_primary; then say "This volume was last used by a primary."; fi
    await_role
    configuration | store $CONFIG
    if is_damaged; then discard_damaged_data; fi
    become_candidate &
    renew_sentinels_connections "$HERE" &
    expire_old_password "$HERE" &
    rm $WAITING
    if [ -n "${REWRITE_SECONDS-}" ]; then
        PORT=$PORT sh "$FILES/redis-rewrite.sh" "$REWRITE_SECONDS" &
    fi
    exec redis-server $CONFIG
}

# Any answer will do: a server that loads its data or has no primary answers with an error.
alive() {
    [ ! -e $WAITING ] || return 0
    recall
    [ -n "$(ping_patiently "$HERE")" ]
}

# A StatefulSet makes a pod only when those before it are ready, and the primary may be a later one. So while the
# primary is down, only the last pod shows that, which is enough to stop updates and drains.
ready() {
    recall
    if is_primary "$HERE"; then
        [ "$(ask "$HERE" ping)" = PONG ]
    else
        is_synchronised || { [ "$PLACE" != $LAST_PLACE ] && ask_sentinels master | grep -q o_down; }
    fi
}

replicas_have_all() { offsets_agree "$(ask "$HERE" info replication)"; }

# within SECONDS COMMAND...: repeats the command until it succeeds.
within() {
    local deadline=$(($(now) + $1))
    shift
    until "$@"; do
        [ "$(now)" -lt $deadline ] || return 1
        sleep 0.1
    done
}

find_sentinel() {
    for sentinel in $sentinels; do
        has_candidate "$sentinel" && ! ask "$sentinel" sentinel master "$PRIMARY_NAME" | grep -q failover_in_progress &&
            return
    done
    return 1
}

has_successor() {
    primary=$(named_primary)
    [ -n "$primary" ] && [ "$primary" != "$(own_address)" ]
}

# Kubernetes discards a hook's output, so the server logs the text too. EVAL_RO also runs while writes are paused.
report() {
    echo "$*"
    ask "$HERE" eval_ro 'redis.log(redis.LOG_WARNING, ARGV[1])' 0 "Handover: $*" >/dev/null
}

give_up() {
    report "$* The Sentinels will replace this server as after a crash."
    exit 1
}

# Sends a command to this server, and fails unless it is accepted.
tell() {
    local answer
    answer=$(ask "$HERE" "$@")
    case $answer in
    OK*) ;;
    *) report "The server answered '$*' with: ${answer:-nothing}" && return 1 ;;
    esac
}

# Whether the chosen Sentinel still names this server, and neither runs a failover nor is about to elect a leader.
sentinel_is_idle() {
    local state
    state=$(ask "$sentinel" sentinel master "$PRIMARY_NAME")
    [ "$(echo "$state" | value ip):$(echo "$state" | value port)" = "$(own_address)" ] &&
        ! echo "$state" | value flags | grep -qE 'failover_in_progress|o_down'
}

# A Sentinel may refuse a failover, or accept and then abort it. Asking another one could promote two replicas.
fail_over() {
    local answer
    if sentinel_is_idle; then
        answer=$(ask "$sentinel" sentinel failover "$PRIMARY_NAME")
        report "The Sentinel $sentinel answered: ${answer:-nothing}"
    fi
    has_successor
}

# SENTINEL FAILOVER alone would lose what the primary accepts until it learns of its successor. If a step fails, writes
# stay paused until the server ends, and the Sentinels replace it as after a crash.
hand_over() {
    within $HANDOVER_SECONDS find_sentinel || give_up "No Sentinel can promote a replica."
    within 3 tell client pause $((2 * HANDOVER_SECONDS * 1000)) write || give_up "Writes cannot be paused."
    within 3 replicas_have_all || give_up "A replica has not caught up."
    within $HANDOVER_SECONDS fail_over || give_up "No replica was promoted."
    within 3 tell replicaof "${primary%:*}" "${primary##*:}" || return
    # The server is a replica now, so waiting clients must be released whatever these two answer.
    tell config set replica-priority 0 || true
    tell config rewrite || true
    within 3 tell client unpause
    # The successor accepts writes only with a replica, and the other one may not follow it yet.
    within 5 is_synchronised && sleep 3
}

stop() {
    [ ! -e $WAITING ] || return 0
    recall
    is_primary "$HERE" || return 0
    if [ "$(ask "$HERE" info replication | field connected_slaves)" != 0 ]; then
        hand_over
    elif [ "$(named_primary)" = "$(own_address)" ]; then
        # The last server of the group has all data, so a single Redis may go on with them.
        release_volume
    fi
}

refuse() {
    echo "$*" >&2
    exit 1
}

# After a repair, the replicas may have more data than this server. So it leads only after a take-over.
repair() {
    is_damaged || refuse "Nothing was changed, because Redis is not waiting with damaged files."
    record_as_replica
    run_aof_script "$1"
    echo "If no other server has the data, run 'sh $0 take-over' here."
}

# For a person who has decided that this server's data count, when the primary's are lost.
take_over() {
    recall
    if is_damaged; then
        refuse "This server cannot load its files. Choose another server, or see this one's log."
    elif [ -e $INCOMPLETE ]; then
        refuse "This server lacks the primary's data. Choose another, or delete $INCOMPLETE to start empty."
    elif [ -e $WAITING ]; then
        record_as_primary
    else
        ask "$HERE" config set replica-priority 100 | grep OK
    fi
}

case ${1-} in
start | alive | ready | stop) "$1" ;;
take-over) take_over ;;
cut | discard) repair "$1" ;;
*) echo "Usage: server.sh start | alive | ready | stop | take-over | cut | discard" >&2 && exit 2 ;;
esac
