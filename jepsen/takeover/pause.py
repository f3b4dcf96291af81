"""Measures for how long a large cluster accepts no writes in a handover, and in a failover."""
import contextlib
import time

from benches.comparison.processes import RunError

from .site import PRIMARY, STANDBY, Cluster, Site
from .writer import TOPIC, Writer, writing

NAME = "large"
RECORD_BYTES = 1000
LOAD_SECONDS_MAX = 3600


def run(site: Site, gigabytes: float, partitions: int) -> list[str]:
    """Hands over, and then fails over to another standby. All settings are the defaults."""
    with contextlib.ExitStack() as stack:
        first, second = (stack.enter_context(site.cluster(side, NAME)) for side in (PRIMARY, STANDBY))
        first.deployment.start()
        first.deployment.set_up()
        _fill(first, gigabytes, partitions)
        archived = first.archive()["archived_bytes"] / 1e9
        _follow(second)
        handover = _hand_over(first, second)
        first.deployment.close()
        for node in first.deployment.nodes:
            node.wipe()
        third = stack.enter_context(site.cluster(STANDBY, NAME, directory="third"))
        _follow(third)
        failover = _fail_over(second, third)
    size = f"{archived:.1f} GB in {partitions} partitions"
    return [f"{size}: writes pause for {handover:.1f} s in a handover", f"{size}: the first write follows {failover:.1f} s after the command of a failover"]


def _fill(cluster: Cluster, gigabytes: float, partitions: int) -> None:
    team = cluster.deployment.team
    team.run("topic", "create", TOPIC, f"--partitions={partitions}", "--timeout=120s")
    records = int(gigabytes * 1e9 / RECORD_BYTES)
    team.run("bench", "produce", f"--topic={TOPIC}", f"--records={records}", f"--record-size={RECORD_BYTES}", "--window=32768", timeout=LOAD_SECONDS_MAX)
    cluster.wait_for_point_after(1000 * time.time(), LOAD_SECONDS_MAX)


def _follow(standby: Cluster) -> None:
    standby.deployment.start()
    standby.wait_for_point_after(1000 * time.time())
    standby.wait_until_current()


def _hand_over(primary: Cluster, standby: Cluster) -> float:
    """The longest time without an acknowledgement on either side."""
    with writing(Writer(primary, TOPIC)) as old, writing(Writer(standby, TOPIC)) as new:
        primary.deployment.wait_until("the primary accepts writes", lambda: old.writes)
        begun_at = time.time()
        status, printed = primary.attempt("cluster", "handover", "--yes", "--to", standby.deployment.admin.addresses("client"))
        if status:
            raise RunError(f"the handover has failed: {printed}")
        ended_at = time.time()
        standby.deployment.wait_until("the standby accepts writes", lambda: new.has_written_since(ended_at))
    times = sorted(write.acknowledged_at for write in [*old.writes, *new.writes] if write.acknowledged_at > begun_at)
    return max(later - earlier for earlier, later in zip([begun_at, *times], times, strict=False))


def _fail_over(primary: Cluster, standby: Cluster) -> float:
    with writing(Writer(primary, TOPIC)) as old, writing(Writer(standby, TOPIC)) as new:
        primary.deployment.wait_until("the primary accepts writes", lambda: old.writes)
        primary.wait_for_point_after(1000 * time.time())
        primary.deployment.kill()
        begun_at = time.time()
        standby.call("standby", "promote", "--yes")
        standby.deployment.wait_until("the standby accepts writes", lambda: new.writes)
    return new.writes[0].acknowledged_at - begun_at
