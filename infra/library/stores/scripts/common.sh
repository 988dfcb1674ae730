# What server.sh and sentinel.sh share. Both keep their state in /data, and read this environment:
#   SERVERS, SENTINELS   the three of each as host:port, with blanks between; a host's address outlives its container
#   POD_NAME             ends with a hyphen and the container's place in its list, from 0
#   PRIMARY_NAME         the Sentinels' name for the group
#   PASSWORD_FILE        holds the password of all six
set -eu
umask 077

FILES=$(dirname "$0")
PLACE=${POD_NAME##*-}
QUORUM=2
OLD_PASSWORD_SECONDS=900
ANSWER_SECONDS=2

say() {
    [ "$*" = "${said-}" ] || echo "$*"
    said=$*
}

now() { date +%s; }

# nth N WORD...: the word at that place, from 0.
nth() {
    shift $(($1 + 1))
    echo "$1"
}

# ask ADDRESS [COMMAND...]: the answer, or nothing. A command with a password in it comes on the standard input.
ask() {
    local address="$1"
    shift
    REDISCLI_AUTH=$password timeout $ANSWER_SECONDS redis-cli -h "${address%:*}" -p "${address##*:}" "$@" 2>/dev/null |
        tr -d '\r'
}

# For the liveness probes, which must not restart a process that is only slow.
ping_patiently() {
    local ANSWER_SECONDS=8
    ask "$1" ping
}

# The value of a field in the answer to INFO, and in an answer that has names and values on alternate lines.
field() { sed -n "s/^$1://p"; }
value() { sed -n "/^$1\$/{n;p;}"; }

# offsets_agree INFO: whether every replica in this answer has its primary's offset. New versions add fields to a line.
offsets_agree() {
    local own
    own=$(echo "$1" | field master_repl_offset)
    [ -n "$own" ] && ! echo "$1" | field 'slave[0-9][0-9]*' | grep -qvE "(^|,)offset=$own(,|\$)"
}

is_primary() { [ "$(ask "$1" info replication | field role)" = master ]; }

# A Redis that runs by itself, as the first server does until it restarts as one of the group.
is_single() { [ "$(ask "$1" config get min-replicas-to-write | value min-replicas-to-write)" = 0 ]; }

# Replaces a file by the standard input, whole or not at all. On a full volume, it overwrites the file's only block.
store() {
    local text
    text=$(cat && echo .)
    text=${text%.}
    if printf %s "$text" 2>/dev/null >"$1.new" && sync "$1.new"; then
        mv "$1.new" "$1"
    else
        rm -f "$1.new"
        printf %s "$text" 1<>"$1" && truncate -s "$(printf %s "$text" | wc -c)" "$1" && sync "$1"
    fi
}

# Sentinel stalls while a name does not resolve, so it is given addresses only.
resolve() {
    local one address
    for one in "$@"; do
        until address=$(getent ahosts "${one%:*}"); do
            say "Waiting for the address of ${one%:*}." >&2
            sleep 1
        done
        printf '%s ' "${address%% *}:${one##*:}"
    done
}

begin() {
    trap 'exit 0' TERM
    password=$(cat "$PASSWORD_FILE")
    servers=$(resolve $SERVERS)
    sentinels=$(resolve $SENTINELS)
}

# Probes and hooks use the password and the addresses of the start, so they need no DNS.
remember() {
    printf '%s\n' "$servers" "$sentinels" | store /data/addresses
    printf '%s' "$password" | store /data/password
}

recall() {
    { read -r servers && read -r sentinels; } </data/addresses
    password=$(cat /data/password)
}

# The network's policies may admit a new pod only after some seconds. All others may also be down.
await_network() {
    local one deadline=$(($(now) + 10))
    while [ "$(now)" -lt $deadline ]; do
        for one in $servers $sentinels; do
            [ -z "$(ask "$one" ping)" ] || return 0
        done
        sleep 1
    done
}

# Makes those that still run with the password of this container's last start accept the new one too, and then use it.
# Sets old_password if any of them accepts that one.
spread_password() {
    local one last new="$password"
    old_password=
    last=$(cat /data/password 2>/dev/null) && [ "$last" != "$new" ] || return 0
    await_network
    password=$last
    for one in $servers $sentinels; do
        [ "$(echo "acl setuser default >$new" | ask "$one")" != OK ] || old_password=$last
    done
    password=$new
    for one in $servers; do
        echo "config set masterauth $new" | ask "$one" >/dev/null
    done
    for one in $sentinels; do
        printf '%s\n' "sentinel set $PRIMARY_NAME auth-pass $new" "sentinel config set sentinel-pass $new" |
            ask "$one" >/dev/null
    done
}

default_user() { echo "user default on >$password ${old_password:+>$old_password} ~* &* +@all"; }

# A Sentinel spins for as long as it keeps a connection whose first attempt was refused by ICMP, which is how kube-proxy
# answers for a Service without a pod (redis/redis#9956). Such a connection is made within 15 s of this start, or never.
renew_sentinels_connections() {
    local seconds id
    for seconds in 3 13; do
        sleep $seconds
        for id in $(ask "$1" client list | grep ' name=sentinel-' | tr ' ' '\n' | sed -n 's/^id=//p'); do
            ask "$1" client kill id "$id" >/dev/null
        done
    done
}

# Clients are replaced after the servers, and need the old password until then.
expire_old_password() {
    [ -n "$old_password" ] || return 0
    sleep $OLD_PASSWORD_SECONDS
    until echo "acl setuser default <$old_password" | ask "$1" | grep -qE '^OK|does not exist'; do sleep 1; done
}
