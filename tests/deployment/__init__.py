"""Starts real nodes for tests, fault runs and benchmarks: on loopback, or as the reference deployment. See README.md."""

from .caller import Caller, Response, write_properties
from .cgroup import DiskLimit
from .deployment import Deployment, running
from .errors import CommandError, DeploymentError, NodeError
from .host import Host
from .node import Node, panics_in
from .options import REFERENCE, TEAM, Options
from .ports import free_port
from .process import Process, Usage
from .waiting import wait_until

__all__ = [
    "REFERENCE",
    "TEAM",
    "Caller",
    "CommandError",
    "Deployment",
    "DeploymentError",
    "DiskLimit",
    "Host",
    "Node",
    "NodeError",
    "Options",
    "Process",
    "Response",
    "Usage",
    "free_port",
    "panics_in",
    "running",
    "wait_until",
    "write_properties",
]
