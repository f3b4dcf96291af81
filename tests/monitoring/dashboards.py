#!/usr/bin/env python3
"""Checks with promtool what the committed dashboards show during outages."""

import json
import re
import subprocess
import tempfile
from pathlib import Path
from typing import Any

DIRECTORY = Path(__file__).resolve().parents[2] / "cluster/monitoring/grafana/dashboards"
# One value a minute: healthy, one node down, two down, all down, and all pods deleted.
SERIES = [
    ("up", "a", "", "1 1 1 0 stale"),
    ("up", "b", "", "1 1 0 0 stale"),
    ("up", "c", "", "1 0 0 0 stale"),
    ("flotilla_node_ready", "a", "", "1 1 0 stale"),
    ("flotilla_node_ready", "b", "", "1 1 stale"),
    ("flotilla_node_ready", "c", "", "1 stale"),
    ("flotilla_cluster_node_up", "a", 'node="1"', "1 1 stale"),
    ("flotilla_cluster_node_up", "a", 'node="3"', "1 0 stale"),
    ("flotilla_cluster_leaderless_partitions", "a", "", "0 4 stale"),
    ("flotilla_cluster_survey_failed", "a", 'part="groups"', "0 0 stale"),
    ("flotilla_group_lag_seconds", "a", 'group="billing"', "2 2 stale"),
    ("flotilla_push_phase", "a", 'subscription="hook",phase="paused"', "1 1 stale"),
    ("flotilla_push_paused_by_failure", "a", 'subscription="hook"', "0 1 stale"),
    ("flotilla_connector_phase", "a", 'connector="shop",phase="streaming"', "1 stale"),
    ("flotilla_connector_phase", "a", 'connector="shop",phase="failing"', "_ 1 stale"),
]
FIGURES: dict[str, list[int | None]] = {
    "cluster stat Majority": [2, 2, 1, 0, 0],
    "cluster stat Nodes down": [0, 1, 2, 3, 3],
    "cluster stat Partitions without a leader": [0, 4, None, None, None],
    "groups stat Majority": [2, 2, 1, 0, 0],
    "groups stat Largest lag": [2, None, None, None, None],
    "push stat Failing subscriptions": [0, 1, None, None, None],
    "connectors stat Failing connectors": [0, 1, None, None, None],
}
NODE_STATES = [[3, 3, 3], [3, 3, 1], [2, 1, 1], [1, 1, 1], [0, 0, 0]]


def panels() -> dict[str, Any]:
    """All panels, by dashboard, type and title."""
    return {
        f"{path.stem} {panel['type']} {panel['title']}": panel
        for path in sorted(DIRECTORY.glob("*.json"))
        for panel in json.loads(path.read_text())["panels"]
    }


def expressions(panel: Any, cluster: str) -> list[str]:
    """The queries of a panel as Grafana sends them, with "All" selected."""
    values = {"$cluster": cluster, "$__range": "1h", "$__rate_interval": "1m"}
    return [
        re.sub(r"\$(?:[a-z]+\b|__\w+)", lambda name: values.get(name[0], ".*"), target["expr"])
        for target in panel["targets"]
    ]


def expectation(expression: str, minute: int, values: dict[str, int]) -> dict[str, Any]:
    samples = [{"labels": labels, "value": value} for labels, value in values.items()]
    return {"expr": expression, "eval_time": f"{minute}m", "exp_samples": samples}


def main() -> None:
    shown, expected = panels(), []
    for name, panel in shown.items():
        # No query makes up a value for a cluster that has no series.
        expected += [expectation(one, 0, {}) for one in expressions(panel, "unknown")]
        if panel["type"] == "stat":
            base = panel["fieldConfig"]["defaults"]["thresholds"]["steps"][0]
            assert base["color"] != "green", f"{name} is green without data"
            assert panel["targets"][0]["instant"], f"{name} keeps an earlier value"
    for name, values in FIGURES.items():
        for minute, value in enumerate(values):
            samples = {} if value is None else {"{}": value}
            expected.append(expectation(expressions(shown[name], "shop")[0], minute, samples))
    for minute, states in enumerate(NODE_STATES):
        rows = {f'{{instance="{node}"}}': state for node, state in zip("abc", states, strict=True)}
        expected.append(expectation(expressions(shown["cluster table Nodes"], "shop")[0], minute, rows))
    series = [
        {"series": f'{metric}{{job="flotilla",cluster="shop",instance="{node}",{labels}}}', "values": values}
        for metric, node, labels, values in SERIES
    ]
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        json.dump({"tests": [{"interval": "1m", "input_series": series, "promql_expr_test": expected}]}, file)
        file.flush()
        subprocess.run(["promtool", "test", "rules", file.name], check=True)
    print(f"{len(expected)} results of {len(shown)} panels are right")


if __name__ == "__main__":
    main()
