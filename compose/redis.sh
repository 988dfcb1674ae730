#!/bin/sh
# The settings of infra/library/stores/redis.py, for a Redis without Kubernetes.
export REDISCLI_AUTH="$REDIS_PASSWORD"
sh /etc/eco2/redis-start.sh - <<CONFIGURATION &
dir /data
appendonly yes
appendfsync always
save ""
rdbcompression no
stream-node-max-entries 1
auto-aof-rewrite-min-size 268435456
maxmemory 671088640
maxmemory-policy noeviction
tcp-keepalive 60
requirepass $REDIS_PASSWORD
CONFIGURATION
server=$!

# The volume may rest for weeks after a stop, so it must not keep deleted photos.
# The rewrite must end within Redis' stop_grace_period in compose.yaml.
stop() {
    # A Redis that waits with damaged files cannot rewrite them.
    [ -e /dev/shm/redis-damage ] || timeout 80 sh /etc/eco2/redis-rewrite.sh ||
        echo 'Cannot rewrite the append-only file, so deleted data stays on the volume until the next start.'
    kill $server
    wait $server
    exit $?
}
trap stop TERM INT
wait $server
