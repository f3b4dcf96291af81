"""Downloads and builds Kafka, NATS, the load programs and the floor, once, outside of the clone."""
import functools
import os
import shutil
import sys
from collections.abc import Callable
from pathlib import Path

from .processes import run

BENCHES = Path(__file__).resolve().parent.parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "flotilla"
# As in kafka/pom.xml.
KAFKA_VERSION = "4.4.0"
NATS_VERSION = "2.15.3"
BUILD_TIMEOUT_SECONDS = 1800
LOG_LEVEL = "-Dorg.slf4j.simpleLogger.defaultLogLevel"


@functools.cache
def java() -> list[str]:
    """The command for Kafka's classes and for those in kafka/. The options are those of Kafka's start scripts."""
    jars, pom = CACHE / f"kafka-{KAFKA_VERSION}", BENCHES / "kafka/pom.xml"
    sources = sorted(pom.parent.glob("*.java"))
    make(jars / "downloaded", [pom], lambda: build(
        "mvn", "--quiet", "--batch-mode", "--file", pom, "dependency:copy-dependencies", f"-DoutputDirectory={jars}"))
    make(jars / "compiled", sources, lambda: build("javac", "-proc:none", "-classpath", f"{jars}/*", "-d", jars, *sources))
    return ["java", "-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
            "-XX:+ExplicitGCInvokesConcurrent", f"{LOG_LEVEL}=off", "-classpath", f"{jars}:{jars}/*"]


@functools.cache
def python() -> Path:
    """An interpreter that has confluent-kafka."""
    environment, requirements = CACHE / "compare-python", BENCHES.parent / "tests/kafka/requirements.txt"

    def install() -> None:
        build(sys.executable, "-m", "venv", environment)
        build(environment / "bin/pip", "install", "--quiet", "--disable-pip-version-check", "-r", requirements)

    make(environment / "installed", [requirements], install)
    return environment / "bin/python"


@functools.cache
def queues() -> Path:
    """The program in queues/. It is built from a copy, so that the generated stubs stay outside of the clone."""
    program, source, protos = CACHE / "queue-load/load", BENCHES / "queues", BENCHES.parent / "proto"
    definitions = [protos / f"flotilla/v1/{name}.proto" for name in ("errors", "records", "queues")]

    def compile_program() -> None:
        copy = program.with_name("source")
        shutil.rmtree(copy, ignore_errors=True)
        shutil.copytree(source, copy)
        build("go", "-C", copy, "build", "-o", f"{program.parent}/", "tool")
        plugins = [f"--plugin={program.with_name(f'protoc-gen-{name}')}" for name in ("go", "go-grpc")]
        build("protoc", f"--proto_path={protos}", *plugins, f"--go_out={copy}", f"--go-grpc_out={copy}", *definitions)
        # .ci/lint-scripts has no stubs, so it cannot vet these files.
        build("go", "-C", copy, "vet", "-tags", "generated", ".")
        build("go", "-C", copy, "build", "-tags", "generated", "-o", program, ".")

    make(program.with_name("compiled"), [*sorted(source.iterdir()), *definitions], compile_program)
    return program


@functools.cache
def nats() -> Path:
    program = CACHE / f"nats-{NATS_VERSION}/nats-server"
    make(program.with_name("installed"), [], lambda: build(
        "env", f"GOBIN={program.parent}", "go", "install", f"github.com/nats-io/nats-server/v2@v{NATS_VERSION}"))
    return program


@functools.cache
def schema_reads() -> Path:
    program, source = CACHE / "schema-reads/load", BENCHES / "schemas"
    make(program.with_name("compiled"), sorted(source.iterdir()), lambda: build(
        "go", "-C", source, "build", "-buildvcs=false", "-o", program, "."))
    return program


@functools.cache
def floor() -> Path:
    program, source = CACHE / "floor/floor", BENCHES / "floor/floor.c"
    make(program.with_name("compiled"), [source], lambda: build("cc", "-O2", "-Wall", "-Wextra", "-o", program, source))
    return program


def make(stamp: Path, sources: list[Path], action: Callable[[], None]) -> None:
    """Runs the action unless it has succeeded with the same sources."""
    content = b"".join(source.read_bytes() for source in sources)
    if not stamp.exists() or stamp.read_bytes() != content:
        stamp.parent.mkdir(parents=True, exist_ok=True)
        print(f"preparing {stamp.parent.name}", file=sys.stderr, flush=True)
        action()
        stamp.write_bytes(content)


def build(*command: object) -> None:
    run(*command, timeout=BUILD_TIMEOUT_SECONDS)
