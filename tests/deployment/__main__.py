"""Runs a command, or a shell, as the team on the clients' host of the reference deployment."""

import argparse
import dataclasses
import os
import signal
import sys
from pathlib import Path

from . import (
    REFERENCE,
    TEAM,
    Deployment,
    DeploymentError,
    Options,
    running,
    write_properties,
)
from .control import Control

OPERATOR_RULES = ("describe cluster", "alter cluster", "describe topic:*")
MIB = 1 << 20


def main() -> int:
    arguments, command = parse_arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with running(arguments.binary, options_of(arguments), arguments.directory) as deployment:
            print(describe(deployment), file=sys.stderr)
            return run(deployment, command or [os.environ.get("SHELL", "sh")])
    except (DeploymentError, OSError) as error:
        print(f"error: {error}", *getattr(error, "__notes__", []), sep="\n", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130


def parse_arguments() -> tuple[argparse.Namespace, list[str]]:
    usage = "%(prog)s [OPTIONS] BINARY [-- COMMAND...]"
    parser = argparse.ArgumentParser(prog="python3 -m tests.deployment", usage=usage, description=__doc__)
    parser.add_argument("binary", type=Path, help="the program flotilla")
    parser.add_argument("--loopback", action="store_true", help="use no zones, which need root")
    parser.add_argument("--nodes", type=int, default=REFERENCE.nodes)
    parser.add_argument("--round-trip-ms", type=float, default=REFERENCE.round_trip_ms)
    parser.add_argument("--memory-mib", type=int, help="the limit of each node")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a setting of all nodes")
    parser.add_argument("--directory", type=Path, help="keep data and logs there")
    words = sys.argv[1:]
    end = words.index("--") if "--" in words else len(words)
    return parser.parse_args(words[:end]), words[end + 1 :]


def options_of(arguments: argparse.Namespace) -> Options:
    return dataclasses.replace(
        REFERENCE,
        nodes=arguments.nodes,
        zones=not arguments.loopback,
        round_trip_ms=arguments.round_trip_ms,
        memory_bytes=arguments.memory_mib * MIB if arguments.memory_mib else REFERENCE.memory_bytes,
        settings={key: value for key, _, value in (setting.partition("=") for setting in arguments.set)},
    )


def describe(deployment: Deployment) -> str:
    options = deployment.options
    network = f"in zones {options.round_trip_ms:g} ms apart" if options.zones else "on loopback"
    limit = "enforced by a cgroup" if deployment.is_memory_limit_enforced() else "NOT enforced"
    memory = f"{(options.memory_bytes or 0) // MIB} MiB each ({limit})"
    return f"{options.nodes} nodes {network}, with TLS and {memory}; the key `{TEAM}` may use the names {TEAM}.*"


def run(deployment: Deployment, command: list[str]) -> int:
    team = deployment.team
    operator = deployment.create_key("operator", *OPERATOR_RULES)
    control = Control(deployment)
    environment = team.environment() | {
        "PATH": f"{control.directory}{os.pathsep}{os.environ['PATH']}",
        "DEPLOYMENT_DIRECTORY": str(deployment.directory),
        "DEPLOYMENT_OPERATOR_KEY_FILE": str(operator.key_file),
        "FLOTILLA_HTTP_URL": ",".join(team.url(node) for node in team.nodes),
        "DEPLOYMENT_URL": team.url(),
        "KCAT_CONFIG": str(write_properties(deployment.directory / "librdkafka.properties", team.librdkafka())),
        "KAFKA_CLIENT_PROPERTIES": str(write_properties(deployment.directory / "java.properties", team.java())),
    }
    if not sys.stdin.isatty():
        return control.serve_until_exit(deployment.clients.popen(command, environment=environment, stdin=None))
    # Only the foreground process group can read from the terminal. The guardian does not end that group, so the kernel must.
    attached = ["setpriv", "--pdeathsig=HUP", *command]
    child = deployment.clients.popen(attached, environment=environment, stdin=None, process_group=None)
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    return control.serve_until_exit(child)


if __name__ == "__main__":
    sys.exit(main())
