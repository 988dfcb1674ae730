#!/bin/sh
# Starts redis-server with this script's arguments, once the end of its append-only file in /data can be read.
# A loss of power can leave zeros or half a command there, and Redis would refuse to start.
# If REWRITE_SECONDS is set, deleted data leaves the server's files at that interval.
set -eu

folder=/data/appendonlydir
manifest=$folder/appendonly.aof.manifest

# A crash during a rewrite or a synchronisation leaves partial copies of the data.
rm -f /data/temp-* $folder/temp-*

if [ -s $manifest ]; then
    # Redis appends to the last file alone. With a manifest of only that one, the check does not read all data.
    tail -n 1 $manifest >$folder/last.manifest
    if ! report=$(redis-check-aof $folder/last.manifest); then
        file=$folder/$(tr ' ' '\n' <$folder/last.manifest | sed -n '/^file$/{n;p;}')
        whole=$(echo "$report" | sed -n 's/^AOF analyzed: .* ok_up_to=\([0-9]*\),.*/\1/p')
        if [ -n "$whole" ]; then
            tail -c "+$((whole + 1))" "$file" >/data/damaged.aof
            sync /data/damaged.aof
            truncate --size "$whole" "$file"
            echo "The end of $file was damaged: $(wc -c </data/damaged.aof) bytes were moved to /data/damaged.aof."
        fi
    fi
    rm $folder/last.manifest
fi

if [ -n "${REWRITE_SECONDS-}" ]; then
    sh "$(dirname "$0")/redis-rewrite.sh" "$REWRITE_SECONDS" &
fi

exec redis-server "$@"
