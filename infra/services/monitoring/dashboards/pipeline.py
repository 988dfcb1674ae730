"""The dashboard of the scan pipeline, from the upload to the reward."""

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
        Panel("Submission latency", Unit.SECONDS, quantiles("http_request_seconds", where=POST)),
        Panel(
            "Submission error rate",
            Unit.SHARE,
            {"5 minutes": ratio("5m"), "1 hour": ratio("1h"), "3 days": ratio("3d")},
            "The share of 5xx responses. The objective is less than 0.1% over 30 days.",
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
            "Accepted scans that are not yet published to RabbitMQ, and the age of the oldest.",
        ),
        Panel(
            "Resumed scans",
            Unit.PER_SECOND,
            {
                "{{queue}}": "sum by (queue) (rate(scans_resumed_total[5m]))",
                "abandoned": "sum(rate(scans_abandoned_total[5m]))",
            },
            "Scans that were sent again because a queue lost their message. Abandoned scans have failed, because they "
            "were overdue or lost too often.",
        ),
        by_queue("Messages in work queues", MESSAGES, WORK_QUEUES),
        Panel("Running tasks", Unit.COUNT, {"{{task}}": "sum by (task) (scan_tasks_in_flight)"}),
        Panel(
            "Task outcomes",
            Unit.PER_SECOND,
            {"{{task}} {{end}}": "sum by (task, end) (rate(scan_tasks_ended_total[5m]))"},
        ),
        Panel("Task duration", Unit.SECONDS, quantiles("scan_task_seconds", by="task")),
        Panel(
            "Task wait time",
            Unit.SECONDS,
            quantiles("scan_task_wait_seconds", by="task"),
            "Time from publishing a message to starting its task, for first attempts.",
        ),
        Panel(
            "Rewards",
            Unit.PER_SECOND,
            {
                "{{status}}": "sum by (status) (rate(character_decisions_total[5m]))",
                "calls, {{code}}": "sum by (code) (rate(character_calls_total[5m]))",
            },
        ),
        Panel("Kafka consumer lag", Unit.COUNT, {"{{queue}}": "sum by (queue) (kafka_consumer_lag)"}),
        Panel(
            "Debezium lag",
            Unit.BYTES,
            {"bytes": "max(outbox_lag_bytes)"},
            "Write-ahead log that Debezium has not read. PostgreSQL retains up to 1 GB.",
        ),
        Panel("Event streams", Unit.COUNT, {"open": "sum(scan_event_streams)"}),
        Panel(
            "Gateway responses",
            Unit.PER_SECOND,
            {
                "{{envoy_response_code_class}}xx": "sum by (envoy_response_code_class) "
                f"(rate(envoy_http_downstream_rq_xx{{{PUBLIC}}}[5m]))",
            },
            "Includes requests that the gateway rejected and requests that the API did not answer.",
        ),
        Panel(
            "Rejected by the gateway",
            Unit.PER_SECOND,
            {
                "missing or invalid token": f"sum(rate(envoy_http_jwt_authn_denied{{{PUBLIC}}}[5m]))",
                "blocked": f"sum(rate(envoy_http_ext_authz_denied{{{PUBLIC}}}[5m]))",
                "authz unavailable": f"sum(rate(envoy_http_ext_authz_error{{{PUBLIC}}}[5m]))",
            },
        ),
        Panel("Client connections", Unit.COUNT, {"open": f"sum(envoy_http_downstream_cx_active{{{PUBLIC}}})"}),
        Panel("Redis memory", Unit.BYTES, {"used": "redis_memory_used_bytes", "limit": "redis_memory_max_bytes"}),
        Panel(
            "PostgreSQL connections",
            Unit.COUNT,
            {
                "{{datname}}": "sum by (datname) (pg_stat_database_numbackends)",
                "limit": "max(pg_settings_max_connections)",
            },
        ),
        Panel("Process memory", Unit.BYTES, {"{{job}}": "sum by (job) (process_resident_memory_bytes)"}),
    ),
)

_REPLICATED_STORE_QUERIES = {
    "Redis memory": {"used, {{pod}}": "redis_memory_used_bytes", "limit": "max(redis_memory_max_bytes)"},
    "PostgreSQL connections": {
        "{{datname}}, {{pod}}": 'sum by (datname, pod) (cnpg_backends_total{datname!=""})',
        "limit": 'max(cnpg_pg_settings_setting{name="max_connections"})',
    },
}
WITH_REPLICATED_STORES = replace(
    PIPELINE,
    panels=[
        replace(panel, queries=_REPLICATED_STORE_QUERIES.get(panel.title, panel.queries)) for panel in PIPELINE.panels
    ],
)
