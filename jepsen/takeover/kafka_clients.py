"""Kafka's clients, with their default settings, run through a handover behind one address of HAProxy."""
import contextlib
import itertools
import subprocess
import sys
import time
from collections import Counter
from pathlib import Path

from benches.comparison.processes import RunError
from tests.deployment import Node
from tests.deployment.caller import write_properties
from tests.kafka import builds

from .balancer import balancer
from .site import COMMAND_SECONDS_MAX, PRIMARY, STANDBY, Cluster, Site
from .writer import PARTITIONS, TOPIC

BOOTSTRAP_PORT = 19092
# Of each producer, before the handover and after it.
RECORDS_MIN = 300


def run(site: Site, *, advertises_balancer: bool, bootstraps_again: bool) -> list[str]:
    """The nodes advertise their own addresses, or ports of the balancer. Returns a summary for each client."""
    name = "behind-balancer" if advertises_balancer else "direct" if bootstraps_again else "direct-without-bootstrap"
    address = site.hosts.clients.address
    with contextlib.ExitStack() as stack:
        primary, standby = (stack.enter_context(site.cluster(side, name)) for side in (PRIMARY, STANDBY))
        nodes = [*primary.deployment.nodes, *standby.deployment.nodes]
        sections = _listener(site, BOOTSTRAP_PORT, nodes)
        if advertises_balancer:
            for pair in zip(primary.deployment.nodes, standby.deployment.nodes, strict=True):
                port = BOOTSTRAP_PORT + pair[0].number
                sections += _listener(site, port, list(pair))
                for node in pair:
                    node.settings["advertise.kafka"] = f"{address}:{port}"
        primary.deployment.start()
        primary.deployment.set_up()
        primary.deployment.team.run("topic", "create", TOPIC, f"--partitions={PARTITIONS}")
        standby.deployment.start()
        stack.enter_context(balancer(site.hosts.clients, site.hosts.directory / name, "kafka", sections))
        outputs = _hand_over(primary, standby, f"{address}:{BOOTSTRAP_PORT}", bootstraps_again=bootstraps_again)
        stored = Counter(standby.deployment.team.run("consume", TOPIC).split())
        summaries = [f"{name}, {client}: {_judge(client, output, stored)}" for client, output in outputs.items()]
    site.remove(name)
    return summaries


def _listener(site: Site, port: int, nodes: list[Node]) -> str:
    """As in the manual. The balancer closes no connection by itself."""
    lines = [f"listen kafka-{port}", f"bind {site.hosts.clients.address}:{port}", "option httpchk GET /primary",
             f"default-server check check-ssl ca-file {site.hosts.certificates.ca_file} inter 500ms fall 1 rise 1"]
    lines += [f"server node-{nth} {node.address('kafka')} port {node.ports['http']}" for nth, node in enumerate(nodes)]
    return "\n    ".join(lines) + "\n"


def _hand_over(primary: Cluster, standby: Cluster, bootstrap: str, *, bootstraps_again: bool) -> dict[str, list[list[str]]]:
    """Returns the words of each line that each client has printed."""
    team, directory = primary.deployment.team, primary.deployment.directory
    sources = Path(__file__).parent
    programs = {
        "java": (["java", "-XX:TieredStopAtLevel=1", "-classpath", builds.CACHE / "java/jars/*", sources / "Producer.java"], team.java()),
        "librdkafka": ([sys.executable, "-B", sources / "producer.py"], team.librdkafka()),
    }
    recovery = {} if bootstraps_again else {"metadata.recovery.strategy": "none"}
    clients = {}
    for client, (program, settings) in programs.items():
        file = write_properties(directory / f"{client}.properties", {**settings, **recovery, "bootstrap.servers": bootstrap})
        with (directory / f"{client}.out").open("w") as output, (directory / f"{client}.log").open("w") as log:
            clients[client] = team.host.popen([*program, file, TOPIC], stdin=subprocess.PIPE, stdout=output, stderr=log)

    def printed(client: str) -> list[list[str]]:
        return [line.split() for line in (directory / f"{client}.out").read_text().rpartition("\n")[0].splitlines()]

    def have_stored_since(time_ms: float) -> bool:
        counts = (sum(words[0] == "stored" and int(words[2]) > time_ms for words in printed(client)) for client in clients)
        return min(counts) >= RECORDS_MIN

    primary.deployment.wait_until("the producers run", lambda: have_stored_since(0), interval=0.5)
    standby.wait_until_current()
    primary.call("cluster", "handover", "--yes", "--to", standby.deployment.admin.addresses("client"))
    ended_ms = 1000 * time.time()
    standby.deployment.wait_until("the producers go on", lambda: have_stored_since(ended_ms), interval=0.5)
    for process in clients.values():
        process.communicate(b"stop\n", COMMAND_SECONDS_MAX)
    return {client: printed(client) for client in clients}


def _judge(client: str, output: list[list[str]], stored: Counter[str]) -> str:
    results = [words for words in output if words[0] != "received"]
    sent = [f"{client}-{number}" for number in range(len(results))]
    dropped = [" ".join(words) for words in results if words[0] == "dropped"] + [value for value in sent if not stored[value]]
    if dropped:
        raise RunError(f"{client} has dropped {len(dropped)} records, such as {dropped[0]}")
    received = {words[1] for words in output if words[0] == "received"}
    if received and (unread := [value for value in sent if value not in received]):
        raise RunError(f"the consumer of {client} has not followed: it lacks {len(unread)} records, such as {unread[0]}")
    times = sorted(int(words[2]) for words in results)
    pause = max(later - earlier for earlier, later in itertools.pairwise(times)) / 1000
    return f"{len(sent)} records, 0 dropped, {sum(stored[value] > 1 for value in sent)} repeated, longest pause {pause:.1f} s"
