#!/bin/sh
# One step of the move between the single server (SINGLE) and CloudNativePG's primary (REPLICATED): freeze, close or
# reopen. Each may run again. The database's name is in DATABASE, and libpq finds the rest in the environment.
set -eu

ask() { # $1 a host, $2 a database; statements on the standard input
    psql --no-psqlrc --quiet --tuples-only --no-align --set=ON_ERROR_STOP=1 --set=name="$DATABASE" --host="$1" --dbname="$2"
}

single() {
    echo "$1" | ask "$SINGLE" postgres
}

# A new pod is refused until the NetworkPolicies know its address.
await() {
    for _ in $(seq 60); do
        pg_isready --quiet --timeout=2 --host="$1" && return
        sleep 1
    done
    echo "$1 takes no connections." >&2
    exit 1
}

# Returns when every session that began before now has ended, so that none of them can commit any more.
disconnect() {
    before=$(single "SELECT clock_timestamp();")
    ending="SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE datname = :'name' AND backend_start < '$before';"
    while left=$(single "$ending") || exit; [ "$left" != 0 ]; do sleep 0.2; done
}

# Of each table: its name, the number of its rows, and a checksum that does not depend on their order.
tables() {
    ask "$1" "$DATABASE" <<'SQL'
SELECT format('SELECT %L, count(*), sum(hashtextextended(ROW(t.*)::text, 0)) FROM %I.%I t', tablename, schemaname, tablename)
FROM pg_tables WHERE schemaname NOT IN ('pg_catalog', 'information_schema') ORDER BY schemaname, tablename \gexec
SQL
}

await "$SINGLE"
is_open=$(single "SELECT datallowconn FROM pg_database WHERE datname = :'name';")

case "$1 $is_open" in
"freeze t")
    single 'ALTER DATABASE :"name" SET default_transaction_read_only = on;'
    disconnect
    echo "The single server is read-only."
    ;;
"close t")
    await "$REPLICATED"
    original=$(tables "$SINGLE")
    copy=$(tables "$REPLICATED")
    if [ "$original" != "$copy" ]; then
        printf 'The single server has:\n%s\nThe copy has:\n%s\n' "$original" "$copy" >&2
        echo "The copy differs from the single server, which is read-only and still has all data. Follow docs/how-to/high-availability.md#return-to-single-pods, then move again." >&2
        exit 1
    fi
    single 'ALTER DATABASE :"name" ALLOW_CONNECTIONS false;'
    disconnect
    printf '%s\nThe copy has the same rows, and the single server is closed.\n' "$copy"
    ;;
"freeze f" | "close f")
    disconnect
    echo "The single server is closed already."
    ;;
"reopen t" | "reopen f")
    single 'ALTER DATABASE :"name" RESET default_transaction_read_only; ALTER DATABASE :"name" ALLOW_CONNECTIONS true;'
    disconnect
    echo "The single server takes changes."
    ;;
*)
    echo "Cannot $1: the single server has no database $DATABASE." >&2
    exit 1
    ;;
esac
