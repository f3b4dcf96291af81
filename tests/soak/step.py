"""The steps of a year."""

from dataclasses import dataclass

MONTHS = 12
YEAR_DAYS = 365
# Not a divisor of a minute. Nodes look for idle groups once a minute, and would otherwise always find an unconfirmed jump, or never.
STEP_SECONDS = 37.5
MONTH_STEPS_MIN = 2
# Each step of these has a kill. The first error of each kind adds series to the metrics, which is no slope.
WARM_UP_MONTHS = 2


@dataclass(frozen=True)
class Step:
    number: int
    month: int
    day: float
    has_kill: bool
    ends_month: bool

    def name(self, kind: str, index: int = 0) -> str:
        """A name that the team may use, and that no other step has. Its length is the same all year."""
        return f"shop.{kind}-{self.number:04}-{index:03}"

    def names(self, kind: str, count: int) -> list[str]:
        return [self.name(kind, index) for index in range(count)]


def plan_steps(seconds: float) -> list[Step]:
    """All months after the warm-up are alike."""
    per_month = max(MONTH_STEPS_MIN, round(seconds / MONTHS / STEP_SECONDS))
    steps = []
    for index in range(MONTHS * per_month):
        month, position = divmod(index, per_month)
        day = (index + 1) * YEAR_DAYS / MONTHS / per_month
        has_kill = position % 2 == 0 or month < WARM_UP_MONTHS
        steps.append(Step(index + 1, month + 1, day, has_kill, ends_month=position == per_month - 1))
    return steps
