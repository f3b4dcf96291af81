"""Plays scenarios in both clusters, and reports their differences by the kind of request."""

import time
from collections import Counter, defaultdict
from concurrent.futures import Executor
from dataclasses import dataclass, replace

from .acls import Acl
from .cluster import Cluster
from .fixture import Fixture
from .scenario import Scenario
from .verdict import Verdict

FACTS_SHOWN = 6
SEEDS_SHOWN = 8


@dataclass(frozen=True)
class Difference:
    scenario: Scenario
    kafka: Verdict
    flotilla: Verdict

    @property
    def category(self) -> str:
        if any(fact.startswith("no verdict") for fact in self.kafka.facts | self.flotilla.facts):
            return "no verdict"
        if self.kafka.is_denied == self.flotilla.is_denied:
            return "other details"
        return "only Kafka denies" if self.kafka.is_denied else "only Flotilla denies"

    def show(self) -> None:
        for case in self.scenario.cases:
            if not case.filters:
                print(f"  {case.route.caller.principal} ({case.route.caller.method}) from {case.route.address}: "
                      f"topics {list(case.topics)}, group {case.group!r}, transaction {case.transaction!r}")
        for acl in self.scenario.acls:
            print(f"    {acl}")
        for name, verdict, other in (("Kafka", self.kafka, self.flotilla), ("Flotilla", self.flotilla, self.kafka)):
            facts = sorted(verdict.facts - other.facts)
            rest = f" and {len(facts) - FACTS_SHOWN} more" if len(facts) > FACTS_SHOWN else ""
            print(f"  only {name}: {facts[:FACTS_SHOWN]}{rest} ({'; '.join(dict.fromkeys(verdict.notes))})")


class Comparison:
    def __init__(self, clusters: list[Cluster], executor: Executor) -> None:
        self.executor = executor
        self.fixtures = list(executor.map(Fixture, clusters))
        self.allowed: Counter[str] = Counter()
        self.denied: Counter[str] = Counter()
        self.different: Counter[str] = Counter()
        self.differences: dict[tuple[str, str], list[Difference]] = defaultdict(list)

    def add(self, scenarios: list[Scenario]) -> None:
        """Each cluster plays the scenarios at its own pace."""

        def play(fixture: Fixture) -> list[Verdict]:
            return [verdict for scenario in scenarios for verdict in scenario.play(fixture)]

        steps = [step for scenario in scenarios for step in scenario.steps()]
        for step, kafka, flotilla in zip(steps, *self.executor.map(play, self.fixtures), strict=True):
            counts = self.denied if kafka.is_denied else self.allowed
            counts[step.kind_name] += 1
            if kafka != flotilla:
                difference = Difference(step, kafka, flotilla)
                self.different[step.kind_name] += 1
                self.differences[step.kind_name, difference.category].append(difference)

    def show_counts(self, kind_names: list[str]) -> list[str]:
        """Returns the kinds that lack one of the verdicts. An incomplete list and a filter without a match count as denied."""
        names = sorted({*kind_names, *self.allowed, *self.denied})
        print(f"{'Request':36} {'Kafka allows':>12} {'Kafka denies':>12} {'Different':>12}")
        for name in names:
            print(f"{name:36} {self.allowed[name]:12} {self.denied[name]:12} {self.different[name]:12}")
        return [name for name in names if not (self.allowed[name] and self.denied[name])]

    def show_differences(self, shrink_seconds: int) -> None:
        deadline = time.monotonic() + shrink_seconds
        for (name, category), differences in sorted(self.differences.items()):
            differences.sort(key=lambda difference: len(difference.scenario.acls))
            seeds = [difference.scenario.seed for difference in differences[:SEEDS_SHOWN]]
            methods = sorted({case.route.caller.method for difference in differences for case in difference.scenario.cases})
            print(f"\n{name}, {category}: {len(differences)} times, with {methods}, for example with the seeds {seeds}")
            self._shrink(differences[0], deadline).show()

    def _shrink(self, difference: Difference, deadline: float) -> Difference:
        """Removes ever smaller runs of ACLs, as long as the difference remains."""
        if time.monotonic() < deadline and not self._replay(difference, difference.scenario.acls):
            print("  The difference did not recur when the request was repeated alone.")
            return difference
        size = len(difference.scenario.acls)
        while size:
            for start in reversed(range(0, len(difference.scenario.acls), size)):
                if time.monotonic() >= deadline:
                    print("  The example is not minimal: raise --shrink-seconds.")
                    return difference
                acls = difference.scenario.acls
                difference = self._replay(difference, acls[:start] + acls[start + size :]) or difference
            size //= 2
        return difference

    def _replay(self, difference: Difference, acls: list[Acl]) -> Difference | None:
        scenario = replace(difference.scenario, acls=acls)
        kafka, flotilla = (verdicts[-1] for verdicts in self.executor.map(scenario.play, self.fixtures))
        replayed = Difference(scenario, kafka, flotilla)
        return replayed if kafka != flotilla and replayed.category == difference.category else None
