#!/usr/bin/env python3
"""Plays incidents through on three real nodes with a real Prometheus: incident.py BINARY

Each critical alert must fire within two minutes of its cause, `flotilla doctor` must name the cause, and the alert must end when
the cause is removed. None may fire during a rolling restart. Needs root, to give each node a small volume.
"""

import glob
import http.server
import json
import os
import shlex
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.parse
import urllib.request

sys.dont_write_bytecode = True
import dashboards

BINARY = os.path.abspath(sys.argv[1])
BASE = int(os.environ.get("INCIDENT_PORT", "26400"))
PROMETHEUS, ENDPOINT = f"http://127.0.0.1:{BASE + 90}", BASE + 91
NODES = [1, 2, 3]
TOPIC = "integrations.weather.data"
ALERT_LIMIT = 120
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("FLOTILLA_")}
ENVIRONMENT["FLOTILLA_BOOTSTRAP"] = ",".join(f"127.0.0.1:{BASE + 10 * node}" for node in NODES)
processes, began, is_running = {}, time.monotonic(), True


def say(text):
    print(f"{time.monotonic() - began:4.0f} s  {text}", flush=True)


def until(what, limit, ask):
    deadline = time.monotonic() + limit
    while not (answer := ask()):
        assert time.monotonic() < deadline, f"not after {limit} s: {what}"
        time.sleep(0.5)
    return answer


def request(url, method="GET", body=None):
    """The body of the response, or None if there is no successful one."""
    headers = {"Content-Type": "application/json"}
    try:
        with urllib.request.urlopen(urllib.request.Request(url, body, headers, method=method), timeout=10) as response:
            return response.read().decode() or "empty"
    except (urllib.error.URLError, OSError):
        return None


def url(node, path):
    return f"http://127.0.0.1:{BASE + 10 * node + 2}{path}"


def flotilla(line, check=True):
    done = subprocess.run([BINARY, *shlex.split(line)], env=ENVIRONMENT, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0 or not check, f"flotilla {line}: {done.stderr}"
    return done.stdout


def start(name, command, environment=ENVIRONMENT):
    log = open(f"{name}.log", "a")
    processes[name] = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def kill(name):
    processes[name].kill()
    processes.pop(name).wait()


def start_node(node):
    ports = enumerate(["client", "peer", "http", "text"])
    settings = {f"listen.{name}": BASE + 10 * node + nth for nth, name in ports}
    settings.update({"node.id": node, "node.data_dir": f"volume-{node}/data", "outbound.allowed_networks": "127.0.0.1"})
    settings["cluster.nodes"] = ",".join(f"{one}=127.0.0.1:{BASE + 10 * one + 1}" for one in NODES)
    environment = {name: value for name, value in ENVIRONMENT.items() if name != "FLOTILLA_BOOTSTRAP"}
    start(f"node-{node}", [BINARY, "server", *[f"--set={key}={value}" for key, value in settings.items()]], environment)


def wait_until_well():
    command = [BINARY, "cluster", "status", "--check"]
    until("the cluster is well", 60, lambda: subprocess.run(command, env=ENVIRONMENT, capture_output=True).returncode == 0)


def query(expression):
    answer = request(f"{PROMETHEUS}/api/v1/query?{urllib.parse.urlencode({'query': expression})}")
    assert answer, f"Prometheus refuses {expression}"
    return json.loads(answer)["data"]["result"]


def firing():
    alerts = json.loads(request(f"{PROMETHEUS}/api/v1/alerts"))["data"]["alerts"]
    return {alert["labels"]["alertname"]: alert["annotations"] for alert in alerts if alert["state"] == "firing"}


def expect_alerts(causes):
    """`causes` has the time at which the cause of each alert began."""
    while causes:
        for name, alert in firing().items():
            if name in causes:
                say(f"{name} after {time.monotonic() - causes.pop(name):.0f} s: {alert['summary']} ({alert['runbook_url']})")
        late = [name for name, since in causes.items() if time.monotonic() - since > ALERT_LIMIT]
        assert not late, f"not after {ALERT_LIMIT} s: {late}"
        time.sleep(0.5)


def expect_findings(*codes):
    print(flotilla("doctor", check=False), flush=True)
    findings = {finding["code"]: finding for finding in json.loads(flotilla("doctor -o json", check=False))["findings"]}
    assert set(codes) <= set(findings), f"doctor lacks one of {codes}"
    return findings


class Endpoint(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def register_service():
    body = json.dumps({"version": "1.0.0", "registration_id": "one", "lease_ms": 10_000}).encode()
    return any(request(url(node, "/broker/services/auth/instances/one"), "PUT", body) for node in NODES)


def keep_busy(service_runs):
    while is_running:
        any(request(url(node, f"/publish/{TOPIC}"), "POST", b'{"celsius":21}') for node in NODES)
        time.sleep(0.1)
        if service_runs.is_set() and int(time.monotonic() * 10) % 10 < 2:
            register_service()


def start_everything(service_runs):
    for node in NODES:
        os.mkdir(f"volume-{node}")
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256m", "tmpfs", f"volume-{node}"], check=True)
        start_node(node)
    until("all nodes have joined", 60, lambda: flotilla("topic create logs --replication-factor 3", check=False))
    for topic in [f"{TOPIC} --partitions 3", "single --partitions 3 --replication-factor 1"]:
        flotilla(f"topic create {topic}")
    threading.Thread(target=http.server.ThreadingHTTPServer(("127.0.0.1", ENDPOINT), Endpoint).serve_forever, daemon=True).start()
    flotilla(f"subscription create hook --topic {TOPIC} --endpoint http://127.0.0.1:{ENDPOINT}/")
    start("consumer", [BINARY, "consume", TOPIC, "--group", "billing"])
    until("the service is registered", 30, register_service)
    threading.Thread(target=keep_busy, args=[service_runs], daemon=True).start()
    for name, what in [("prometheus.yml", "prometheus"), ("alerts.yaml", "alerts")]:
        with open(name, "w") as file:
            file.write(flotilla(f"generate {what}"))
    start("prometheus", ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=series", f"--web.listen-address=127.0.0.1:{BASE + 90}"])
    until("Prometheus runs", 60, lambda: request(f"{PROMETHEUS}/-/ready"))
    until("Prometheus has rates and lags", 90, lambda: query("rate(flotilla_topic_produced_records_total[1m]) and on () flotilla_group_lag_records"))


def check_metrics():
    for node in NODES:
        subprocess.run(["promtool", "check", "metrics"], input=request(url(node, "/metrics")), text=True, check=True)
    assert len(query("flotilla_cluster_partitions")) == 1
    expect_dashboards("present", ["ready", "ready", "ready"])
    empty = [name for name, results in read_dashboards().items() if not results[0]]
    say(f"these panels have no data in this cluster: {', '.join(empty)}")


def read_dashboards():
    """The results of the queries of each panel."""
    cluster = query("up")[0]["metric"].get("cluster", "")
    panels = dashboards.panels()
    return {name: [query(one) for one in dashboards.expressions(panel, cluster)] for name, panel in panels.items()}


def expect_dashboards(majority, nodes):
    def agree():
        results = read_dashboards()
        values = lambda name: [int(one["value"][1]) for one in sorted(results[name][0], key=lambda one: str(one["metric"]))]
        return (
            values("cluster stat Majority") == [["no node responds", "lost", "present"].index(majority)]
            and values("cluster stat Nodes down") == [nodes.count("down")]
            and values("cluster table Nodes") == [["not scraped", "down", "not ready", "ready"].index(node) for node in nodes]
            and bool(values("cluster stat Partitions without a leader")) == (majority == "present")
        )

    until(f"the dashboards show {majority} and {nodes}", 30, agree)
    say(f"dashboards: majority {majority}, nodes {nodes}")


def restart_each_node():
    say("rolling restart")
    for node in NODES:
        processes[f"node-{node}"].terminate()
        processes.pop(f"node-{node}").wait()
        time.sleep(15)  # long enough for a failed scrape
        start_node(node)
        wait_until_well()
    fired = query('count_over_time(ALERTS{alertstate="firing"}[1h])')
    assert not fired, f"alerts have fired: {fired}"


def stop_consumer_and_fill_disks(service_runs):
    say("a consumer and a service stop, and the disks fill")
    kill("consumer")
    service_runs.clear()
    causes = dict.fromkeys(["FlotillaConsumersStopped", "FlotillaServiceDown"], time.monotonic())
    record = os.urandom(500_000)
    for _ in range(2_000):
        if not request(url(1, "/publish/logs"), "POST", record):
            break
        time.sleep(0.02)  # spreads the records over some seconds of retention
    expect_alerts({**causes, "FlotillaDiskFull": time.monotonic() - 5})  # the last request has waited for 5 s
    findings = expect_findings("disk-full", "group-stopped", "service-down")
    command = findings["disk-full"]["remedies"][-1]["command"]
    say(f"$ {command}")
    flotilla(command.removeprefix("flotilla "))
    start("consumer", [BINARY, "consume", TOPIC, "--group", "billing"])
    service_runs.set()
    until("the alerts end", ALERT_LIMIT, lambda: not firing())


def kill_nodes():
    say("a node dies")
    kill("node-3")
    expect_alerts(dict.fromkeys(["FlotillaNodeDown", "FlotillaPartitionsWithoutLeader"], time.monotonic()))
    expect_findings("node-down", "leaderless", "under-replicated")
    expect_dashboards("present", ["ready", "ready", "down"])
    say("a second node dies")
    kill("node-2")
    expect_alerts({"FlotillaNoMajority": time.monotonic()})
    expect_findings("no-majority")
    expect_dashboards("lost", ["not ready", "down", "down"])
    say("the last node dies")
    kill("node-1")
    expect_dashboards("no node responds", ["down", "down", "down"])
    for node in NODES:
        start_node(node)
    wait_until_well()
    until("the alerts end", ALERT_LIMIT, lambda: not firing())
    history = json.loads(request(url(3, "/v1/history?metric=nodes_down")))
    say(f"nodes that were down, by minute, as node 3 tells it: {history['series'][0]['values']}")


def main():
    global is_running
    directory = tempfile.mkdtemp(prefix="flotilla-incident.")
    os.chdir(directory)
    service_runs = threading.Event()
    service_runs.set()
    try:
        start_everything(service_runs)
        check_metrics()
        restart_each_node()
        stop_consumer_and_fill_disks(service_runs)
        kill_nodes()
    except BaseException:
        print(f"FAILED: the logs are in {directory}", file=sys.stderr)
        raise
    finally:
        is_running = False
        for name in list(processes):
            kill(name)
        for volume in glob.glob("volume-*"):
            subprocess.run(["umount", volume])
    subprocess.run(["rm", "-rf", directory])
    say("PASS")


main()
