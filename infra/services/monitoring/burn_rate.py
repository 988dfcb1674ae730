"""Alerts for the objective that 99.9% of POST /classify/async requests are answered without a server error.

These are multi-window, multi-burn-rate alerts on the 30-day error budget. The long window ignores brief spikes, and
the short window resolves the alert soon after the errors stop
(https://sre.google/workbook/alerting-on-slos/, table 5-8).
"""

from dataclasses import dataclass

from ...library.monitoring.rules import Alert, Rule, critical, warning
from .queries import POST

BUDGET = 0.001
ERRORS = f'http_requests_total{{{POST},status=~"5.."}}'
REQUESTS = f"http_requests_total{{{POST}}}"


@dataclass(frozen=True, kw_only=True)
class Burn:
    """Holds when both windows exceed ``times`` the error rate that would use up the budget in exactly 30 days."""

    times: float
    long: str
    short: str

    @property
    def expr(self) -> str:
        limit = round(self.times * BUDGET, 6)
        return f"({ratio(self.long)} > {limit} and {ratio(self.short)} > {limit})"


FAST = (Burn(times=14.4, long="1h", short="5m"), Burn(times=6, long="6h", short="30m"))
"""Fires when 2% of the budget is spent in an hour, or 5% in six hours."""
SLOW = (Burn(times=3, long="1d", short="2h"), Burn(times=1, long="3d", short="6h"))
"""Fires when 10% of the budget is spent in one day or in three days."""
WINDOWS = ("5m", "30m", "1h", "2h", "6h", "1d", "3d")


def ratio(window: str) -> str:
    """Returns the name of the recorded series for the share of POSTs that got a server error."""
    return f"eco2:post_errors:ratio_rate{window}"


def records() -> list[Rule]:
    # The error series does not exist before the first error. The ratio is then 0, provided that there are requests.
    return [
        Rule(
            name=ratio(window),
            expr=f"(sum(rate({ERRORS}[{window}])) or vector(0)) / (sum(rate({REQUESTS}[{window}])) > 0)",
        )
        for window in WINDOWS
    ]


def alerts() -> list[Alert]:
    return [
        critical(
            name="PostErrorsFast",
            expr=" or ".join(burn.expr for burn in FAST),
            summary="{{ $value | humanizePercentage }} of scan submissions fail",
            description="At this rate, the 30-day error budget will be used up within days.",
        ),
        warning(
            name="PostErrorsSlow",
            expr=" or ".join(burn.expr for burn in SLOW),
            summary="{{ $value | humanizePercentage }} of scan submissions fail",
            description="At this rate, the API will miss its 99.9% objective over 30 days.",
        ),
    ]
