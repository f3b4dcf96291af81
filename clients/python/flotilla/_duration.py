"""Durations, as callers give them and as nodes read them."""

import math
from datetime import timedelta

# A number is in seconds.
Duration = float | timedelta


def seconds(duration: Duration) -> float:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def with_unit(duration: Duration) -> str:
    return f"{math.ceil(seconds(duration) * 1000)}ms"
