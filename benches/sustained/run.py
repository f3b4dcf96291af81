"""Runs one load on new nodes of one system, as method.py decides."""
import statistics
import sys
from collections import Counter
from collections.abc import Sequence

from tests.deployment import Deployment

from ..comparison import machine, tools
from ..comparison.cluster import NODE_COUNT
from ..comparison.loads import Readings
from ..comparison.processes import Client, Reading, RunError
from ..comparison.session import Session
from .clients import RECORD_BYTES, Load, Report, percentile
from .method import (
    QUICK,
    VALID,
    Method,
    WarmUp,
    Window,
    duration,
    is_measured,
    judge_warm_up,
)
from .systems import Flotilla, Kafka, Placement, System

STORED_BYTES_MAX = 25 * 10**9
FREE_MEGABYTES_MIN = 30_000
BACKLOG_SECONDS_MAX = 1
CONSUMER_LAG_SECONDS_MAX = 30
PERCENTILES = {"p50": 0.5, "p99": 0.99, "p999": 0.999, "longest": 1}


def readings(placement: Placement, load: Load, session: Session, column: str) -> Readings:
    """Only one system runs at a time."""
    method = QUICK if session.options.is_quick else VALID
    while True:
        session.require_disk(FREE_MEGABYTES_MIN)
        session.settle()
        with session.scratch_directory() as directory, Deployment(session.binary(column), placement.options(), directory) as deployment:
            system = Kafka(deployment) if column == "kafka" else Flotilla(deployment)
            system.prepare(load)
            with deployment.clients.entered():
                client = Client(*tools.java(), *load.arguments(system.properties, method.window_seconds))
            with client:
                run = Run(system, load, client, method)
                reading = run.warm_up() | run.measure()
                system.check_replicas()
                run.stop_and_check()
        yield reading


class Run:
    def __init__(self, system: System, load: Load, client: Client, method: Method) -> None:
        self.system = system
        self.load = load
        self.client = client
        self.method = method
        self.reports: list[Report] = []
        self.cpu_seconds = self.node_seconds()
        self.compilers = self.compiler_seconds()
        self.is_journal_full = system.is_journal_full()
        self.most_stored_bytes = 0

    def warm_up(self) -> Reading:
        windows: list[Window] = []
        while (verdict := judge_warm_up(windows, self.method)) is WarmUp.CONTINUES:
            windows.append(self.next_window("warming up"))
        if verdict is WarmUp.JOURNAL_NOT_FULL:
            raise RunError(f"the load has not filled the journal of each node in {duration(windows):.0f} s")
        is_settled = verdict is WarmUp.SETTLED
        print(f"    {'settled' if is_settled else 'NOT SETTLED'} after {duration(windows):.0f} s", file=sys.stderr, flush=True)
        return {"warm_up": duration(windows), "unsettled": float(not is_settled)}

    def measure(self) -> Reading:
        written_before = machine.written_bytes(self.system.directory)
        windows: list[Window] = []
        while not is_measured(windows, RECORD_BYTES, self.method):
            windows.append(self.next_window("measuring"))
        written = machine.written_bytes(self.system.directory) - written_before
        if not (records := sum(window.records for window in windows)):
            raise RunError("no record was acknowledged during the measurement")
        return {
            "rate": records / duration(windows),
            "cpu": 1e6 * sum(window.cpu_seconds for window in windows) / records,
            "written": written / (NODE_COUNT * records * RECORD_BYTES),
            "memory": max(map(machine.memory_mb, self.system.pids())),
            "measured": duration(windows),
            "stored": self.most_stored_bytes / 1e9,
        } | percentiles(self.reports[-len(windows):]) | drain(self.reports[-len(windows):])

    def next_window(self, phase: str) -> Window:
        report = self.load.parse(self.client.line())
        self.reports.append(report)
        cpu_seconds = self.node_seconds()
        compilers = self.compiler_seconds()
        compiling = sum(seconds - self.compilers.get(thread, 0) for thread, seconds in compilers.items())
        window = Window(report.seconds, report.records, cpu_seconds - self.cpu_seconds, compiling, self.is_journal_full, self.has_backlog())
        self.cpu_seconds = cpu_seconds
        self.compilers = compilers
        self.is_journal_full = self.is_journal_full or self.system.is_journal_full()
        stored = machine.stored_bytes(self.system.directory)
        self.most_stored_bytes = max(self.most_stored_bytes, stored)
        longest = f", longest {max(report.acknowledged):.0f} ms" if report.acknowledged else ""
        print(f"    {phase}: {describe(window)}{longest}, {stored / 1e9:.1f} GB stored", file=sys.stderr, flush=True)
        if stored > STORED_BYTES_MAX:
            raise RunError(f"the nodes store {stored / 1e9:.1f} GB in spite of the retention; the limit is {STORED_BYTES_MAX / 1e9:.0f} GB")
        return window

    def has_backlog(self) -> bool:
        due = self.load.rate * (sum(report.seconds for report in self.reports) - BACKLOG_SECONDS_MAX)
        if self.load.pause_seconds:
            return sum(report.records for report in self.reports) < due
        return self.consumed_records() < due

    def consumed_records(self) -> int:
        return sum(report.consumed.total() for report in self.reports)

    def node_seconds(self) -> float:
        return sum(map(machine.cpu_seconds, self.system.pids()))

    def compiler_seconds(self) -> dict[str, float]:
        """By the id of the thread."""
        threads = (thread for pid in (*self.system.pids(), self.client.process.pid) for thread in machine.thread_seconds(pid).items())
        return {thread: seconds for (thread, name), seconds in threads if name.startswith(("C1 Compiler", "C2 Compiler"))}

    def stop_and_check(self) -> None:
        # ProducerPerformance prints a failure, and continues.
        if "Exception" in (errors := self.client.stop()):
            raise RunError(f"records have failed: {errors[-1500:]}")
        acknowledged = sum(report.records for report in self.reports)
        if (appended := self.system.appended_records()) < acknowledged:
            raise RunError(f"{acknowledged:,} records were acknowledged, but the topic has received only {appended:,}")
        lag = acknowledged - self.consumed_records()
        if self.load.rate and lag > (self.load.pause_seconds + CONSUMER_LAG_SECONDS_MAX) * self.load.rate:
            raise RunError(f"the consumer is {lag:,} records behind")


def describe(window: Window) -> str:
    journal = "" if window.is_journal_full else ", journal not full"
    backlog = ", catching up" if window.has_backlog else ""
    return (f"{window.records / window.seconds:,.0f} records/s, nodes {window.cpu_seconds / window.seconds:.2f} cores, "
            f"JIT {window.compiling_seconds / window.seconds:.2f} cores{journal}{backlog}")


def drain(reports: Sequence[Report]) -> Reading:
    rates = [rate for report in reports for rate in report.drains]
    return {"drain": statistics.median(rates)} if rates else {}


def percentiles(reports: Sequence[Report]) -> Reading:
    """Of all records of the reports together."""
    acknowledged = sum((report.acknowledged for report in reports), Counter[float]())
    consumed = sum((report.consumed for report in reports), Counter[float]())
    return {prefix + name: percentile(counts, share)
            for prefix, counts in (("", acknowledged), ("read_", consumed)) if counts for name, share in PERCENTILES.items()}
