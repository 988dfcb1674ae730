"""The dashboard of the built-in model."""

from ....library.monitoring.panels import Dashboard, Panel, Unit, quantiles

DASHBOARD = Dashboard(
    name="model",
    title="Built-in model",
    panels=(
        Panel(
            "Photos",
            Unit.PER_SECOND,
            {"{{outcome}}": "sum by (outcome) (rate(builtin_model_photos_total[5m]))"},
            "If the model is often busy, raise eco2:modelReplicas.",
        ),
        Panel("Photos in progress", Unit.COUNT, {"{{pod}}": "sum by (pod) (builtin_model_photos_open)"}),
        Panel("Processing time per photo", Unit.SECONDS, quantiles("builtin_model_photo_seconds")),
    ),
)
