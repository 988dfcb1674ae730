#!/bin/sh
# The settings of infra/library/stores/redis.py, for a Redis without Kubernetes.
export REDISCLI_AUTH="$REDIS_PASSWORD"
sh /etc/eco2/redis-start.sh - <<CONFIGURATION &
dir /data
appendonly yes
appendfsync always
save ""
rdbcompression no
auto-aof-rewrite-min-size 268435456
maxmemory 671088640
maxmemory-policy noeviction
tcp-keepalive 60
requirepass $REDIS_PASSWORD
CONFIGURATION
server=$!

# The volume may rest for weeks after a stop, so it must not keep deleted photos. The engine allows a stop 10 seconds.
stop() {
    timeout 8 sh /etc/eco2/redis-rewrite.sh
    kill $server
    wait $server
    exit $?
}
trap stop TERM INT
wait $server
