#!/bin/sh
# Checks and repairs the append-only files of a Redis that has not started: redis-aof.sh check | cut | discard.
#   check     cuts a damaged end. After any other damage, it changes nothing, writes the file DAMAGE and fails.
#             If the volume is full or inaccessible, and Redis therefore cannot start, it fails without that file.
#   cut       keeps only the writes before the damage
#   discard   deletes all data
# None of them needs a free block on the volume. AOF names the files' folder, and REPAIR the script that a person runs.
set -eu
export LC_ALL=C

AOF=${AOF:-/data/appendonlydir}
MANIFEST=$AOF/appendonly.aof.manifest
DAMAGE=/dev/shm/redis-damage
SCRATCH=/dev/shm/redis-check
KILLED=137
VOLUME_ERRORS='no space left|quota exceeded|permission denied|read-only file system'

list_incremental_files() { sed -nE 's/^file ([^ ]+) .*type i( .*)?$/\1/p' "$MANIFEST"; }

# Sets file and offset to the first command or transaction that is incomplete or malformed. Fails if there is none.
# redis-check-aof gets a manifest, because it would mistake a file for one if a value in it looks like one.
find_damage() {
    local report
    [ -e "$MANIFEST" ] || return
    for file in $(list_incremental_files); do
        ln -sf "$AOF/$file" $SCRATCH/checked.aof
        echo "file checked.aof seq 1 type i" >$SCRATCH/manifest
        report=$(redis-check-aof $SCRATCH/manifest 2>&1) && continue
        offset=$(echo "$report" | sed -n 's/^AOF analyzed: .* ok_up_to=\([0-9]*\),.*/\1/p')
        [ -z "$offset" ] || return 0
    done
    return 1
}

read_from_damage() { tail -c "+$((offset + 1))" "$AOF/$file"; }

# Whether an interrupted write explains the damage. Redis has confirmed no such write.
is_damaged_end() {
    [ "$file" = "$(list_incremental_files | tail -n 1)" ] &&
        read_from_damage | tr -c '\r\n*$0-9A-Za-z' . | awk -v size="$bytes" -f "$(dirname "$0")/redis-aof-end.awk"
}

cut_damaged_end() {
    read_from_damage >/data/damaged.aof 2>/dev/null || rm -f /data/damaged.aof
    truncate -s "$offset" "$AOF/$file"
    echo "The end of $AOF/$file was damaged: $bytes bytes were cut."
}

# Loads the files into a server that no client can reach, and prints its warnings. Only Redis itself verifies the base
# file's checksum and the commands' names. Running out of memory is no damage, so the real server may report that.
try_loading() {
    local server status=0
    redis-server --port 0 --unixsocket $SCRATCH/socket --loglevel warning --crash-log-enabled no --save '' \
        --dir /data --appendonly yes --appenddirname "${AOF##*/}" --aof-load-truncated no \
        --auto-aof-rewrite-percentage 0 2>&1 &
    server=$!
    while kill -0 $server; do
        # MISCONF follows the loading if a key expires on a full volume.
        case $(unset REDISCLI_AUTH && redis-cli -s $SCRATCH/socket ping) in
        PONG | MISCONF*) kill -s KILL $server ;;
        esac
        sleep 0.05
    done
    wait $server || status=$?
    [ $status = $KILLED ]
}

# refuse CAUSE [CHOICE]
refuse() {
    local repair="sh ${REPAIR:-$0}"
    {
        echo "$1"
        echo "Nothing was changed. Restore the files and restart Redis, or run one of these in this container:"
        [ -z "${2-}" ] || echo "  $repair cut       $2"
        echo "  $repair discard   deletes all data of this server"
        echo "Redis cannot load its files, and waits. See \"Redis cannot load its files\" in docs/runbooks.md."
    } | tee $DAMAGE
    exit 1
}

check() {
    local log
    rm -rf $DAMAGE $SCRATCH
    mkdir -m 700 $SCRATCH
    # A crash during a rewrite or a synchronisation leaves partial copies of the data.
    rm -f /data/temp-* "$AOF"/temp-* 2>/dev/null || true
    if [ ! -e "$MANIFEST" ]; then
        # Redis would start empty. Only its very first base file is written before the manifest.
        [ -n "$(find "$AOF/" -type f -size +0 ! -name '*.1.base.*' 2>/dev/null)" ] || return 0
        refuse "$MANIFEST is missing."
    fi
    if find_damage; then
        bytes=$(($(wc -c <"$AOF/$file") - offset))
        is_damaged_end || refuse \
            "$AOF/$file is damaged at byte $offset, and confirmed writes may follow." \
            "loses all writes from there on, so deleted data may return"
        cut_damaged_end
    fi
    log=$(try_loading 2>/dev/null) && return
    log=$(echo "$log" | tail -n 5 | cut -c 1-300)
    echo "$log" | grep -qiE "$VOLUME_ERRORS" || refuse "$log"
    echo "$log"
    echo "Redis cannot use its volume, and tries again. Enlarge the volume, or correct its permissions."
    exit 1
}

require_damage() {
    [ -e $DAMAGE ] || { echo "Nothing was changed, because Redis is not waiting with damaged files." >&2 && exit 1; }
}

cut_at_damage() {
    local later
    require_damage
    find_damage || { echo "Nothing was changed, because a cut cannot remove this damage." >&2 && exit 1; }
    # The damage goes last, so that an interruption cannot leave a gap that nothing detects.
    for later in $(list_incremental_files | sed -n "/^$file\$/,\$p" | sed 1d); do
        truncate -s 0 "$AOF/$later"
        sync "$AOF/$later"
    done
    truncate -s "$offset" "$AOF/$file"
    echo "Cut $AOF/$file at byte $offset."
    rm $DAMAGE
}

discard() {
    require_damage
    rm -f "$AOF"/*
    echo "Deleted the files in $AOF."
    rm $DAMAGE
}

case ${1-} in
check) check ;;
cut) cut_at_damage ;;
discard) discard ;;
*) echo "Usage: redis-aof.sh check | cut | discard" >&2 && exit 2 ;;
esac
