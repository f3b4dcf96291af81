"""One takeover under load, with a second fault. The seed selects both."""
import base64
import contextlib
import json
import random
import re
import subprocess
import time
from dataclasses import dataclass

from benches.comparison.processes import RunError

from . import checker
from .faults import TAKEOVERS, Fault
from .history import History, NamedRange
from .site import COMMAND_SECONDS_MAX, PRIMARY, STANDBY, Cluster, Site
from .writer import PARTITIONS, TOPIC, Writer, writing

SETTINGS = {"archive.interval_ms": 1000}
# After the end of the fault, a cluster must accept writes in this time, or a status must name the command that makes one do so.
RECOVERY_SECONDS_MAX = 30
# A status gives its advice for a lost primary. After a canceled handover, the primary gets this long to show that it is not.
FIRST_WRITE_SECONDS = 3
PROMOTE = "flotilla standby promote"
ACCEPT = "--accept-problems"
NAMED_IN_LOSS = re.compile(rf"partition {re.escape(TOPIC)}/(\d+) within offsets (\d+) to (\d+)")
NAMED_IN_ERROR = re.compile(r"offsets (\d+) to (\d+) of partition")


@dataclass
class Takeover:
    is_handover: bool
    fault: Fault
    writers: dict[str, Writer]
    # What the command has printed, and the command that a status has named.
    printed: str = ""
    remedy: str = ""

    def run(self) -> Cluster:
        """Returns the cluster that accepts writes."""
        primary, standby = self.fault.primary, self.fault.standby
        forced = []
        if not self.is_handover and self.fault.name == "store refuses the primary":
            # The primary is cut off from the store, and goes on acknowledging.
            self.fault.site.set_store(PRIMARY, responds=False)
            forced = ["--take-over"]
        elif not self.is_handover:
            primary.deployment.kill()
        self.fault.before_command()
        if self.is_handover:
            command = primary.start_command("cluster", "handover", "--yes", "--to", standby.deployment.admin.addresses("client"))
        else:
            command = standby.start_command("standby", "promote", "--yes", *forced)
        try:
            self.printed = self.fault.during_command(command)
            return self._await_writer(command)
        finally:
            command.kill()
            self.printed += command.communicate(timeout=COMMAND_SECONDS_MAX)[0]

    def _await_writer(self, command: subprocess.Popen[str]) -> Cluster:
        deadline = time.time() + RECOVERY_SECONDS_MAX
        idle_since = None
        while time.time() < deadline:
            time.sleep(0.3)
            statuses = [cluster.archive() for cluster in (self.fault.primary, self.fault.standby)]
            if command.poll() is None or any(status.get("role") in ("handing-over", "opening") for status in statuses):
                idle_since = None
                continue
            idle_since = idle_since or time.time()
            writers = [writer for writer in self.writers.values() if writer.has_written_since(max(idle_since, time.time() - 1))]
            if len(writers) == 1 and (self.is_handover or writers[0].cluster.side == STANDBY):
                return writers[0].cluster
            is_without_writer = time.time() > idle_since + FIRST_WRITE_SECONDS
            if is_without_writer and not self.remedy and statuses[1].get("role") == "standby" and self._follow_advice():
                deadline = time.time() + RECOVERY_SECONDS_MAX
        writers = [writer for writer in self.writers.values() if writer.has_written_since(deadline - 1)]
        if len(writers) == 1 and self.is_handover and command.poll() is None:
            # The command still waits, as for the check of a slow archive, but clients are served.
            command.wait(COMMAND_SECONDS_MAX)
            return self._await_writer(command)
        raise RunError(f"no single cluster accepts writes, and no status names a command: {self._statuses()}")

    def _statuses(self) -> str:
        running = [cluster for cluster in (self.fault.primary, self.fault.standby) if any(node.process for node in cluster.deployment.nodes)]
        return "\n".join(cluster.attempt("archive", "status")[1] for cluster in running)

    def _follow_advice(self) -> bool:
        statuses = self._statuses()
        if PROMOTE not in statuses and ACCEPT not in statuses:
            return False
        options = [ACCEPT] if ACCEPT in statuses else []
        self.remedy = " ".join([PROMOTE, *options])
        status, printed = self.fault.standby.attempt("standby", "promote", "--yes", *options)
        if status:
            raise RunError(f"`{self.remedy}`, which the status has named, has failed: {printed}\n{statuses}")
        return True


def run(site: Site, seed: int) -> str:
    """Returns a summary, or raises RunError."""
    is_handover, fault_name = TAKEOVERS[seed % len(TAKEOVERS)]
    chance = random.Random(seed)
    name = f"seed-{seed}"
    with site.cluster(PRIMARY, name, SETTINGS) as primary, site.cluster(STANDBY, name, SETTINGS) as standby:
        writers = {cluster.side: Writer(cluster, TOPIC) for cluster in (primary, standby)}
        _prepare(primary, standby, writers[PRIMARY], chance)
        takeover = Takeover(is_handover, Fault(fault_name, chance, site, name, primary, standby), writers)
        title = f"{'handover' if is_handover else 'failover'}, {fault_name}"
        try:
            with writing(writers[PRIMARY]), writing(writers[STANDBY]):
                time.sleep(chance.uniform(1, 2))
                survivor = takeover.run()
            history = History(is_handover, [write for writer in writers.values() for write in writer.writes], survivor.side)
            _read_records(survivor, history)
            if not is_handover:
                _collect_named_losses(primary, standby, history)
            if found := checker.violations(history):
                raise RunError("\n".join(found[:10]))
        except RunError as error:
            raise RunError(f"{title}: {error}\nthe command has printed:\n{takeover.printed}") from error
        finally:
            site.set_store(PRIMARY, responds=True)
    site.remove(name)
    remedy = f" after `{takeover.remedy}`" if takeover.remedy else ""
    return f"{title}: the {survivor.side} accepts writes{remedy}; {len(history.writes)} records, {len(checker.missing(history))} lost and named"


def _prepare(primary: Cluster, standby: Cluster, writer: Writer, chance: random.Random) -> None:
    """Gives two partitions enough records for objects of their own."""
    for node in standby.deployment.nodes:
        node.start()
    primary.deployment.start()
    primary.deployment.set_up()
    primary.deployment.team.run("topic", "create", TOPIC, f"--partitions={PARTITIONS}")
    with contextlib.closing(primary.deployment.team.connect()) as connection:
        for key in "first", "second":
            for _ in range(4):
                writer.send(connection, 100, base64.b64encode(chance.randbytes(6000)).decode(), key)
    standby.deployment.wait_until_ready()
    standby.wait_for_point_after(1000 * time.time())
    primary.wait_until_current()
    standby.wait_until_current()


def _read_records(cluster: Cluster, history: History) -> None:
    """Goes on after each range that an error names."""
    team = cluster.deployment.team
    for partition in range(PARTITIONS):
        offset = 0
        while True:
            command = team.command("consume", TOPIC, f"--partition={partition}", f"--from={offset}", "--output=json", "--timeout=15s")
            read = subprocess.run(command, capture_output=True, text=True, check=False, timeout=COMMAND_SECONDS_MAX)
            for record in map(json.loads, read.stdout.splitlines()):
                history.records[partition, record["offset"]] = record["value"]
            if not read.returncode:
                break
            named = NAMED_IN_ERROR.search(read.stderr)
            if not named or int(named[2]) < offset:
                raise RunError(f"partition {partition} cannot be read from offset {offset}: {read.stderr}")
            history.named.append(NamedRange(partition, int(named[1]), int(named[2])))
            offset = int(named[2]) + 1


def _collect_named_losses(primary: Cluster, standby: Cluster, history: History) -> None:
    promotion = standby.call("standby", "promote")
    history.point_at = promotion["point_at_ms"] / 1000
    history.named += [NamedRange(*map(int, named.groups())) for loss in promotion["losses"] if (named := NAMED_IN_LOSS.search(loss))]
    primary.deployment.start()
    primary.deployment.wait_until("the former primary retires", lambda: primary.archive().get("role") == "retired", interval=0.2)
    directory = primary.deployment.directory / "lost"
    printed = primary.attempt("standby", "lost-records", directory)[1]
    if not directory.exists():
        raise RunError(f"lost-records has failed: {printed}")
    for file in directory.glob("*.jsonl"):
        history.saved |= {json.loads(line)["value"] for line in file.read_text().splitlines()}
