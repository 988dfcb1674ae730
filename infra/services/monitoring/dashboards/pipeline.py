"""From the photo to the reward."""

from dataclasses import replace

from ....library.monitoring.panels import Dashboard, Panel, Unit, by_queue, quantiles
from ..burn_rate import ratio
from ..queries import MESSAGES, POST, PUBLIC, WORK_QUEUES

PIPELINE = Dashboard(
    name="pipeline",
    title="Pipeline",
    panels=(
        Panel(
            "Requests",
            Unit.PER_SECOND,
            {"{{route}} {{status}}": 'sum by (route, status) (rate(http_requests_total{route!="/metrics"}[5m]))'},
        ),
        Panel("Seconds of a POST", Unit.SECONDS, quantiles("http_request_seconds", where=POST)),
        Panel(
            "POSTs that fail",
            Unit.SHARE,
            {"5 minutes": ratio("5m"), "1 hour": ratio("1h"), "3 days": ratio("3d")},
            "Answers of 500 and above. The promise is less than 0.1 % over 30 days.",
        ),
        Panel(
            "Scans",
            Unit.PER_SECOND,
            {
                "accepted": "sum(rate(scans_accepted_total[5m]))",
                "{{status}}": "sum by (status) (rate(scans_finished_total[5m]))",
            },
        ),
        Panel(
            "Outbox",
            Unit.COUNT,
            {"scans": "max(scan_outbox_entries)", "seconds": "max(scan_outbox_oldest_seconds)"},
            "Scans that were accepted and that the broker has not got, and the age of the oldest.",
        ),
        by_queue("Messages in work queues", MESSAGES, WORK_QUEUES),
        Panel("Running tasks", Unit.COUNT, {"{{task}}": "sum by (task) (scan_tasks_in_flight)"}),
        Panel(
            "Ends of tasks",
            Unit.PER_SECOND,
            {"{{task}} {{end}}": "sum by (task, end) (rate(scan_tasks_ended_total[5m]))"},
        ),
        Panel("Seconds of a task", Unit.SECONDS, quantiles("scan_task_seconds", by="task")),
        Panel(
            "Seconds that a task waits",
            Unit.SECONDS,
            quantiles("scan_task_wait_seconds", by="task"),
            "From the publishing of its message to its start, of first tries.",
        ),
        Panel(
            "Rewards",
            Unit.PER_SECOND,
            {
                "{{status}}": "sum by (status) (rate(character_decisions_total[5m]))",
                "calls, {{code}}": "sum by (code) (rate(character_calls_total[5m]))",
            },
        ),
        Panel("Events that wait in Kafka", Unit.COUNT, {"{{queue}}": "sum by (queue) (kafka_consumer_lag)"}),
        Panel(
            "Log that Debezium has not read",
            Unit.BYTES,
            {"bytes": "max(outbox_lag_bytes)"},
            "PostgreSQL keeps up to 1 GB of it.",
        ),
        Panel("Event streams", Unit.COUNT, {"open": "sum(scan_event_streams)"}),
        Panel(
            "Answers of the gateway",
            Unit.PER_SECOND,
            {
                "{{envoy_response_code_class}}xx": "sum by (envoy_response_code_class) "
                f"(rate(envoy_http_downstream_rq_xx{{{PUBLIC}}}[5m]))",
            },
            "With those that the API never sees: requests without a good token, and those that it did not answer.",
        ),
        Panel(
            "Refused by the gateway",
            Unit.PER_SECOND,
            {
                "no good token": f"sum(rate(envoy_http_jwt_authn_denied{{{PUBLIC}}}[5m]))",
                "blocked": f"sum(rate(envoy_http_ext_authz_denied{{{PUBLIC}}}[5m]))",
                "authz does not answer": f"sum(rate(envoy_http_ext_authz_error{{{PUBLIC}}}[5m]))",
            },
        ),
        Panel("Connections of clients", Unit.COUNT, {"open": f"sum(envoy_http_downstream_cx_active{{{PUBLIC}}})"}),
        Panel("Memory of Redis", Unit.BYTES, {"used": "redis_memory_used_bytes", "bound": "redis_memory_max_bytes"}),
        Panel(
            "Connections of PostgreSQL",
            Unit.COUNT,
            {
                "{{datname}}": "sum by (datname) (pg_stat_database_numbackends)",
                "bound": "max(pg_settings_max_connections)",
            },
        ),
        Panel("Memory of processes", Unit.BYTES, {"{{job}}": "sum by (job) (process_resident_memory_bytes)"}),
    ),
)

_OF_REPLICATED_STORES = {
    "Memory of Redis": {"used, {{pod}}": "redis_memory_used_bytes", "bound": "max(redis_memory_max_bytes)"},
    "Connections of PostgreSQL": {
        "{{datname}}, {{pod}}": 'sum by (datname, pod) (cnpg_backends_total{datname!=""})',
        "bound": 'max(cnpg_pg_settings_setting{name="max_connections"})',
    },
}
_WITH_REPLICATED_STORES = replace(
    PIPELINE,
    panels=[replace(one, queries=_OF_REPLICATED_STORES.get(one.title, one.queries)) for one in PIPELINE.panels],
)
