"""Generates clients from the OpenAPI document of a node, and calls the main operations through each.

Usage: python3 -m tests.generated.run BINARY [CLIENT...]

Each client gets a new node with authentication, is generated with default options, and runs twice: with the node, and
through a proxy that imitates a later release. The programs in the subdirectories read these variables:

    NODE        the address from which the document was fetched
    PROXY       the address to call instead, or empty
    TOKEN       an API key of an administrator
    RUN         `a` or `b`, the last letter of the names that the program creates
    ENDPOINT    an address for a subscription

Tools and builds are kept outside of the clone. Clients are generated every time, because they contain the port of the node.
"""

import json
import os
import shutil
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path

from tests.deployment import Options, running

from .later_release import later_release

GENERATOR_VERSION = "7.27.0"
SOURCES = Path(__file__).resolve().parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "flotilla" / "generated-clients"
JVM_OPTIONS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]  # less work for short processes
MAVEN = ["mvn", "--quiet", "--batch-mode"]
COMMAND_TIMEOUT_SECONDS = 900

Command = list[str | Path]


def main() -> int:
    builders: dict[str, Callable[[str, Path], Command]] = {
        "go": build_go,
        "java": build_java,
        "python": build_python,
        "typescript": build_typescript,
    }
    clients = sys.argv[2:] or list(builders)
    if len(sys.argv) < 2 or not set(clients) <= set(builders):
        sys.exit(f"usage: python3 -m tests.generated.run BINARY [{' | '.join(builders)}]...")
    binary = Path(sys.argv[1]).resolve()
    os.environ["MAVEN_OPTS"] = " ".join(JVM_OPTIONS)

    failed = 0
    for client in clients:
        started = time.monotonic()
        try:
            test_client(binary, CACHE / client, builders[client])
        except (subprocess.CalledProcessError, subprocess.TimeoutExpired) as error:
            failed += 1
            print(f"{client}: {error}\n{(error.output or b'').decode(errors='replace')[-6000:]}", file=sys.stderr)
        else:
            print(f"{client}: passed in {time.monotonic() - started:.0f} s", flush=True)
    print(f"{len(clients) - failed} passed, {failed} failed")
    return 1 if failed else 0


def test_client(binary: Path, directory: Path, build: Callable[[str, Path], Command]) -> None:
    work = directory / "work"
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir(parents=True)
    with running(binary, Options(auth=True, settings={"outbound.allowed_networks": "127.0.0.0/8"})) as deployment:
        node = deployment.admin.url()
        url = f"{node}/openapi.json"
        program = build(url, work)
        with urllib.request.urlopen(url) as response:
            document = json.load(response)
        with later_release(node, document) as proxy:
            variables = {"NODE": node, "TOKEN": deployment.admin.key(), "ENDPOINT": f"{proxy}/hook"}
            run(program, work, {**variables, "RUN": "a", "PROXY": ""})
            run(program, work, {**variables, "RUN": "b", "PROXY": proxy})


def build_go(url: str, work: Path) -> Command:
    run_openapi_generator("go", url, work)
    (work / "check").mkdir()
    shutil.copy(SOURCES / "go" / "client_test.go", work / "check")
    run(["go", "test", "-c", "-tags", "generated", "-o", "client.test", "./check"], work)
    return [work / "client.test"]


def build_java(url: str, work: Path) -> Command:
    run_openapi_generator("java", url, work)
    run([*MAVEN, "compile", "dependency:build-classpath", "-Dmdep.outputFile=classpath"], work)
    classpath = f"target/classes:{(work / 'classpath').read_text()}"
    # The generated project is for Java 8, so the test is compiled separately.
    options = [f"-J{option}" for option in JVM_OPTIONS]
    run(["javac", *options, "-encoding", "UTF-8", "-classpath", classpath, "-d", "target/classes", SOURCES / "java" / "ClientTest.java"], work)
    return ["java", *JVM_OPTIONS, "-classpath", classpath, "ClientTest"]


def build_python(url: str, work: Path) -> Command:
    environment = work.parent / "venv"
    tools = environment / "bin"
    # The example pins the version.
    requirements = SOURCES.parent.parent / "examples" / "languages" / "python" / "requirements.txt"
    install(
        requirements,
        work.parent,
        [sys.executable, "-m", "venv", "--clear", environment],
        [tools / "pip", "install", "--quiet", "--disable-pip-version-check", "--requirement", requirements],
    )
    generate: Command = [tools / "openapi-python-client", "generate", "--url", url, "--output-path", "client"]
    run(generate, work, {"PATH": f"{tools}{os.pathsep}{os.environ['PATH']}"})
    shutil.copy(SOURCES / "python" / "client_test.py", work / "client")
    return [tools / "python", "client/client_test.py"]


def build_typescript(url: str, work: Path) -> Command:
    sources = SOURCES / "typescript"
    tools = work.parent / "node_modules" / ".bin"
    for name in ["package.json", "package-lock.json"]:
        shutil.copy(sources / name, work.parent)
    install(sources / "package-lock.json", work.parent, ["npm", "ci", "--silent", "--no-audit", "--no-fund", "--ignore-scripts"])
    run([tools / "openapi-typescript", url, "--output", "flotilla.d.ts"], work)
    shutil.copy(sources / "client.test.ts", work)
    run([tools / "tsc", "--strict", "--target", "es2022", "--module", "nodenext", "client.test.ts"], work)
    return ["node", "client.test.js"]


def run_openapi_generator(language: str, url: str, work: Path) -> None:
    jar = CACHE / f"openapi-generator-cli-{GENERATOR_VERSION}.jar"
    if not jar.exists():
        artifact = f"org.openapitools:openapi-generator-cli:{GENERATOR_VERSION}"
        run([*MAVEN, "dependency:copy", f"-Dartifact={artifact}", f"-DoutputDirectory={work}"], work)
        (work / jar.name).rename(jar)
    run(["java", *JVM_OPTIONS, "-jar", jar, "generate", "-i", url, "-g", language, "-o", work], work)


def install(pins: Path, directory: Path, *commands: Command) -> None:
    """Runs the commands, unless they have succeeded with the same content of `pins`."""
    installed = directory / "installed-from"
    if installed.exists() and installed.read_bytes() == pins.read_bytes():
        return
    installed.unlink(missing_ok=True)
    for command in commands:
        run(command, directory)
    shutil.copy(pins, installed)


def run(command: Command, directory: Path, variables: dict[str, str] | None = None) -> str:
    return subprocess.run(
        [str(word) for word in command],
        cwd=directory,
        env={**os.environ, **(variables or {})},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        timeout=COMMAND_TIMEOUT_SECONDS,
        check=True,
    ).stdout.decode(errors="replace")


if __name__ == "__main__":
    sys.exit(main())
