#!/usr/bin/env python3
"""Installs the Helm chart, and disturbs the cluster under load. with-cluster runs it."""

import json
import os
import re
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
CHART = str(ROOT / "cluster/helm/flotilla")
DOMAIN = "flotilla-nodes.default.svc.cluster.local"
RECORDS_PER_SECOND = 200
FIRST_RECORD_SECONDS_MAX = 60
PAUSE_SECONDS_MAX = 2
WAIT_SECONDS_MAX = 150
HOSTS_BYTES = 2048


def run(*command: str, stdin: str = "") -> str:
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=WAIT_SECONDS_MAX + 10, check=False)
    if result.returncode != 0:
        raise RuntimeError(f"{' '.join(command)}: {result.stdout}{result.stderr}")
    return result.stdout


def error_of(*command: str, stdin: str = "") -> str:
    try:
        run(*command, stdin=stdin)
    except RuntimeError as error:
        return str(error).removeprefix(" ".join(command))
    return ""


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"not after {WAIT_SECONDS_MAX} s: {what}")
        time.sleep(0.5)


def get(name: str) -> Any:
    return json.loads(run("kubectl", "get", name, "--output=json"))


def upgrade(*flags: str) -> None:
    run("helm", "upgrade", "flotilla", CHART, "--reuse-values", *flags)


def check_manifests() -> None:
    """Lets Kubernetes validate what one kubelet without load balancers cannot run. test_render.py checks the content."""
    run("kubectl", "create", "namespace", "restricted")
    run("kubectl", "label", "namespace", "restricted", "pod-security.kubernetes.io/warn=restricted")
    for flag in "--set=replicas=4", f"--values={ROOT}/tests/kubernetes/team-values.yaml":
        rendered = run("helm", "template", "flotilla", CHART, "--namespace=restricted", flag)
        run("kubectl", "create", "--dry-run=server", "--warnings-as-errors", "--filename=-", stdin=rendered)


def check_upgrades() -> None:
    """Kubernetes accepts the StatefulSet in place of each released one, but not that of a single node. No pod starts."""
    run("kubectl", "create", "namespace", "released")
    apply = ("kubectl", "apply", "--namespace=released", "--server-side", "--filename=-")
    for release in sorted((ROOT / "tests/contracts/chart").iterdir()):
        objects = [json.loads(line) for line in (release / "objects.jsonl").read_text().splitlines()]
        (released,) = (item for item in objects if item["kind"] == "StatefulSet")
        released["spec"]["replicas"] = 0
        run(*apply, stdin=json.dumps(released))
        render = ("helm", "template", "flotilla", CHART, "--namespace=released", f"--values={release}/values.yaml")
        only = "--show-only=templates/statefulset.yaml"
        run(*apply, "--dry-run=server", stdin=run(*render, only))
        assert "Forbidden" in error_of(*apply, "--dry-run=server", stdin=run(*render, only, "--set=replicas=1"))
        run("kubectl", "delete", "--namespace=released", "statefulset/flotilla")


def maintain_hosts() -> None:
    """Stands in for the DNS of the cluster."""
    columns = r'--output=jsonpath={.metadata.name} {.status.podIP}{"\n"}'
    watch = subprocess.Popen(["kubectl", "get", "pods", "--watch", columns], stdout=subprocess.PIPE, text=True)
    assert watch.stdout
    entries = {"localhost": "127.0.0.1 localhost\n"}
    for line in watch.stdout:
        pod, _, address = line.strip().partition(" ")
        entries[pod] = f"{address} {pod}.{DOMAIN} {pod}.outside.test\n" if address else ""
        # One write of a fixed size, so that no reader finds the file empty.
        with open("hosts", "r+", encoding="ascii") as hosts:
            hosts.write("".join(entries.values()).ljust(HOSTS_BYTES))


def prepare_volumes() -> None:
    for number in range(7):
        directory = Path(f"volumes/{number}").resolve()
        directory.mkdir(parents=True)
        os.chown(directory, 7400, 7400)
        spec = {"capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": str(directory)}}
        volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": f"volume-{number}"}, "spec": spec}
        run("kubectl", "create", "--filename=-", stdin=json.dumps(volume))


def prepare_secrets() -> None:
    create = ("kubectl", "create", "secret", "generic")
    run("flotilla", "cert", "dev", "--dir=.", "--nodes=5", f"--host=*.{DOMAIN}", "--host=*.outside.test")
    for node in range(1, 6):
        files = ("ca.crt=ca.pem", f"tls.crt=node-{node}.pem", f"tls.key=node-{node}-key.pem")
        run(*create, f"tls-{node}", *(f"--from-file={file}" for file in files))
    Path("key").write_text(run("flotilla", "key", "generate"))
    run(*create, "auth", "--from-file=key")
    run(*create, "secrets-key", "--from-literal=key=" + run("openssl", "rand", "-base64", "32"))
    run(*create, "files", "--from-literal=shop.token=example")
    bootstrap = ",".join(f"flotilla-{node}.{DOMAIN}" for node in (1, 2, 3))
    os.environ.update(FLOTILLA_BOOTSTRAP=bootstrap, FLOTILLA_CA_FILE="ca.pem", FLOTILLA_TOKEN_FILE="key")


def install(*flags: str) -> float:
    """Returns the time to the first acknowledged record."""
    values = {
        "image": {"repository": "localhost/flotilla", "tag": "test", "pullPolicy": "Never"},
        "memory": "512Mi",
        "cpu": "200m",
        "antiAffinity": "preferred",
        "zones": {"enabled": True},
        "tls": {"secretPrefix": "tls"},
        "auth": {"secretName": "auth"},
        "secrets": {"keySecretName": "secrets-key", "filesSecretName": "files"},
        "kafka": {"external": {"enabled": True, "host": "flotilla-{id}.outside.test", "port": 29092}},
        "monitoring": {"dashboards": True},
        "settings": {"storage.journal_file_bytes": 4194304, "kafka.create_topics": False},
        "extraVolumes": [{"name": "hosts", "hostPath": {"path": str(Path("hosts").resolve())}}],
        "extraVolumeMounts": [{"name": "hosts", "mountPath": "/etc/hosts"}],
    }
    started = time.monotonic()
    run("helm", "install", "flotilla", CHART, "--values=-", *flags, stdin=json.dumps(values))
    create = ("flotilla", "topic", "create", "first", "--if-not-exists", "--timeout=1s")
    wait_until("a topic can be created", lambda: not error_of(*create))
    run("flotilla", "produce", "first", stdin="first\n")
    return time.monotonic() - started


def wait_for_pods(count: int) -> None:
    def are_ready() -> bool:
        nodes = get("statefulset/flotilla")
        status = nodes["status"]
        is_current = status.get("observedGeneration") == nodes["metadata"]["generation"]
        return bool(is_current and status.get("readyReplicas") == status.get("updatedReplicas") == count)

    wait_until(f"{count} pods are updated and ready", are_ready)
    wait_until("all replicas are current", lambda: not error_of("flotilla", "cluster", "status", "--check"))
    check_panics()


def check_panics() -> None:
    """Kubernetes restarts a node that has ended, so the log of its previous container counts too."""
    for pod in get("pods")["items"]:
        for container in pod["status"].get("containerStatuses", []):
            command = ["kubectl", "logs", pod["metadata"]["name"], "--container", container["name"]]
            for flags in ([], ["--previous"]):
                # A pod may be going away, and most have no previous container.
                log = subprocess.run([*command, *flags], capture_output=True, text=True, timeout=30, check=False).stdout
                assert "panicked at" not in log, f"{pod['metadata']['name']} has panicked:\n{log[-3000:]}"


def wait_for_leaders(count: int) -> None:
    """A node that leads nothing could be stopped without any effect on writes."""
    leading = re.compile(r"^ *\d+ +yes +active +[1-9]", re.MULTILINE)
    wait_until(f"{count} nodes lead partitions", lambda: len(leading.findall(run("flotilla", "cluster", "status"))) == count)


class Load:
    """Writes numbered records to all partitions of a topic, and notes when each is sent and acknowledged."""

    def __init__(self) -> None:
        run("flotilla", "topic", "create", "load", "--partitions=12")
        command = ["flotilla", "produce", "load", "--key-separator=:", "--print-offsets"]
        self.producer = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
        self.sent: list[float] = []
        self.acknowledged: list[float] = []
        self.stopping = threading.Event()
        threading.Thread(target=self.send, daemon=True).start()
        threading.Thread(target=self.receive, daemon=True).start()

    def send(self) -> None:
        assert self.producer.stdin
        while not self.stopping.wait(1 / RECORDS_PER_SECOND):
            number = len(self.sent)
            self.sent.append(time.monotonic())
            self.producer.stdin.write(f"{number}:{number}\n")
        self.producer.stdin.close()

    def receive(self) -> None:
        assert self.producer.stdout
        for _ in self.producer.stdout:
            self.acknowledged.append(time.monotonic())

    def longest_wait(self, action: Callable[[], None]) -> float:
        """The longest time to an acknowledgement, among the records that are sent during the action."""
        start = len(self.sent)
        action()
        end = len(self.sent)
        wait_until("the records are acknowledged", lambda: len(self.acknowledged) >= end)
        return max(self.acknowledged[number] - self.sent[number] for number in range(start, end))

    def stop_and_compare(self) -> None:
        self.stopping.set()
        assert self.producer.wait(WAIT_SECONDS_MAX) == 0
        last: dict[str, int] = {}
        stored = []
        for line in run("flotilla", "consume", "load", r"--format=%p %v\n").splitlines():
            partition, value = line.split()
            assert int(value) > last.get(partition, -1), f"record {value} is out of order"
            last[partition] = int(value)
            stored.append(int(value))
        assert sorted(stored) == list(range(len(self.sent))), f"{len(self.sent)} records sent, {len(stored)} stored"
        print(f"{len(stored)} records: none lost, repeated or reordered")


def roll() -> None:
    upgrade("--set", r"settings.log\.format=text")
    wait_for_pods(3)


def delete_pod(name: str = "flotilla-2") -> None:
    run("kubectl", "delete", "pod", name)
    run("kubectl", "wait", "--for=create", "--for=condition=Ready", f"pod/{name}", f"--timeout={WAIT_SECONDS_MAX}s")
    wait_for_pods(3)


def kill_node() -> None:
    def container() -> Any:
        return get("pod/flotilla-3")["status"]["containerStatuses"][0]

    run("ctr", "--namespace=k8s.io", "task", "kill", "--signal=KILL", container()["containerID"].removeprefix("containerd://"))
    wait_until("the node is restarted", lambda: container()["restartCount"] == 1 and container()["ready"])
    wait_for_pods(3)


def delete_volume() -> None:
    claim = "persistentvolumeclaim/data-flotilla-1"
    before = get(claim)["spec"]["volumeName"]
    run("kubectl", "delete", claim, "--wait=false")
    delete_pod("flotilla-1")
    assert get(claim)["spec"]["volumeName"] != before


def grow() -> None:
    before = get("pod/flotilla-3")["metadata"]["uid"]
    upgrade("--set", "replicas=5")
    run("kubectl", "wait", "--for=condition=Complete", "job", "--all", f"--timeout={WAIT_SECONDS_MAX}s")
    wait_for_pods(5)
    wait_for_leaders(5)
    assert get("pod/flotilla-3")["metadata"]["uid"] == before, "growth has restarted a pod"
    check_grown_cluster()


def check_grown_cluster() -> None:
    status = run("kubectl", "exec", "flotilla-5", "--", "flotilla", "cluster", "status")
    assert status.count(" active ") == 5 and "zone-a  1, 2, 3, 4, 5" in status, status
    assert "drain the others" in error_of("helm", "upgrade", "flotilla", CHART, "--reuse-values", "--set", "replicas=3")
    login = ("security.protocol=SASL_SSL", "ssl.ca.location=ca.pem", "sasl.mechanism=PLAIN", "sasl.username=bootstrap")
    flags = [flag for option in (*login, "sasl.password=" + Path("key").read_text().strip()) for flag in ("-X", option)]
    kcat = ("kcat", "-b", "flotilla-1.outside.test:29092", *flags)
    assert "flotilla-5.outside.test:29092" in run(*kcat, "-L")
    assert run(*kcat, "-C", "-t", "first", "-e") == "first\n"
    for pod in get("pods")["items"]:
        assert pod["status"]["containerStatuses"][0]["restartCount"] == 0, pod["metadata"]["name"]


def shrink() -> None:
    for node in ("5", "4"):
        run("kubectl", "exec", "flotilla-1", "--", "flotilla", "cluster", "drain", node, "--yes", "--wait")
    upgrade("--set", "replicas=3,allowScaleDown=true")
    run("kubectl", "wait", "--for=delete", "pod/flotilla-4", "pod/flotilla-5", f"--timeout={WAIT_SECONDS_MAX}s")
    wait_for_pods(3)


def uninstall() -> None:
    started = time.monotonic()
    run("helm", "uninstall", "flotilla")
    wait_until("all pods have ended", lambda: not get("pods")["items"])
    print(f"helm uninstall: took {time.monotonic() - started:.0f} s")
    assert len(get("persistentvolumeclaims")["items"]) == 5, "the volumes must be kept"


def check_single_node() -> None:
    """A preview ignores the volumes of the earlier cluster, refuses to grow, and deletes its own volume."""
    os.environ["FLOTILLA_BOOTSTRAP"] = f"flotilla-1.{DOMAIN}"
    install("--set=replicas=1,storage.whenDeleted=Delete")
    wait_for_pods(1)
    assert run("flotilla", "consume", "first") == "first\n"
    assert "cannot change from 1 to 3" in error_of("helm", "upgrade", "flotilla", CHART, "--reuse-values", "--set=replicas=3")
    run("helm", "uninstall", "flotilla")
    wait_until("the volume of the single node is deleted", lambda: len(get("persistentvolumeclaims")["items"]) == 5)


def main() -> None:
    check_manifests()
    check_upgrades()
    threading.Thread(target=maintain_hosts, daemon=True).start()
    prepare_volumes()
    prepare_secrets()
    first_record = install()
    print(f"helm install to the first acknowledged record: {first_record:.1f} s")
    wait_for_pods(3)
    load = Load()
    pauses = []
    steps: dict[str, Callable[[], None]] = {
        "node killed": kill_node,
        "rolling update": roll,
        "pod deleted": delete_pod,
        "volume deleted": delete_volume,
        "three nodes grown to five": grow,
        "five nodes shrunk to three": shrink,
    }
    for name, action in steps.items():
        wait_for_leaders(get("statefulset/flotilla")["spec"]["replicas"])
        started = time.monotonic()
        pauses.append(load.longest_wait(action))
        print(f"{name}: took {time.monotonic() - started:.0f} s, writes paused for at most {pauses[-1]:.2f} s")
    load.stop_and_compare()
    uninstall()
    check_single_node()
    assert first_record <= FIRST_RECORD_SECONDS_MAX, "the installation took too long"
    assert max(pauses) <= PAUSE_SECONDS_MAX, "writes paused for too long"


if __name__ == "__main__":
    try:
        main()
    except Exception:
        subprocess.run(["kubectl", "get", "pods,persistentvolumeclaims"], stdout=sys.stderr, timeout=30, check=False)
        Path("events.log").write_text(run("kubectl", "events"))
        raise
