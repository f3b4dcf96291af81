"""Measures the nodes while no client works."""

import contextlib
import statistics
import time
from http import HTTPStatus

from tests.deployment import Deployment, DeploymentError, Node, footprint

from .client import retry
from .step import MONTHS, Step
from .verdict import BASE_MONTH, Figure, Sample

KIB = 1 << 10
MIB = 1 << 20
# The interval of the nodes' periodic work, so that each slice has the same.
SLICE_SECONDS = 5
SLICES = 2
# The months that are compared get more time, because a single slice varies by more than the allowed growth.
COMPARED_SLICES = 5
SAMPLE_SECONDS = SLICES * SLICE_SECONDS


def take_sample(deployment: Deployment, empty_node: Node, step: Step) -> Sample:
    nodes = deployment.nodes
    slice_count = COMPARED_SLICES if step.month in (BASE_MONTH, MONTHS) else SLICES
    slices = [_relative_cpu(nodes, empty_node) for _ in range(slice_count)]
    sizes = [_file_sizes(node) for node in nodes]
    values: dict[Figure, list[float]] = {
        Figure.MEMORY: [footprint.memory_bytes(node) / MIB for node in nodes],
        Figure.DISK: [sum(of_node) / MIB for of_node in sizes],
        Figure.FILES: [len(of_node) for of_node in sizes],
        Figure.SOCKETS: [_count_sockets(node) for node in nodes],
        Figure.IDLE_CPU: [statistics.median_low(of_node) for of_node in zip(*slices, strict=True)],
        Figure.METRICS: [len(scrape(deployment, node)) / KIB for node in nodes],
    }
    return Sample(step.month, step.day, values)


def scrape(deployment: Deployment, node: Node) -> str:
    response = retry("GET /metrics", lambda: deployment.admin.request("GET", "/metrics", node=node))
    if response.status != HTTPStatus.OK:
        raise DeploymentError(f"/metrics of node {node.number} has status {response.status}")
    return response.body.decode()


def _relative_cpu(nodes: list[Node], empty_node: Node) -> list[float]:
    """Other programs on the machine change the cost of the same work, and they do so for the empty node, too."""
    before = {node: footprint.cpu_seconds(node) for node in (*nodes, empty_node)}
    time.sleep(SLICE_SECONDS)
    used = {node: footprint.cpu_seconds(node) - seconds for node, seconds in before.items()}
    return [used[node] / used[empty_node] for node in nodes]


def _file_sizes(node: Node) -> list[int]:
    """Without the ballast and preallocated blocks, whose fixed size would dilute a slope."""
    return [status.st_size for path, status in footprint.files(node).items() if not path.name.startswith("ballast")]


def _count_sockets(node: Node) -> int:
    count = 0
    for descriptor in footprint.descriptors(node):
        with contextlib.suppress(FileNotFoundError):
            count += descriptor.readlink().name.startswith("socket:")
    return count
