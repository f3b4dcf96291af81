"""Builds the clients outside of the clone, once for each content of their sources."""

import hashlib
import os
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

SOURCES = Path(__file__).resolve().parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "flotilla" / "kafka-clients"


@dataclass(frozen=True)
class Build:
    sources: tuple[str, ...]
    script: str
    # Runs in the directory of the build.
    command: tuple[str, ...]


BUILDS = {
    "java": Build(
        ("Client.java", "pom.xml"),
        "mvn --quiet --batch-mode dependency:copy-dependencies -DoutputDirectory=jars && javac -classpath 'jars/*' Client.java",
        ("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-classpath", ".:jars/*", "Client"),
    ),
    "python": Build(
        ("client.py", "requirements.txt"),
        "python3 -m venv venv && venv/bin/pip install --quiet --disable-pip-version-check -r requirements.txt",
        ("venv/bin/python", "client.py"),
    ),
    "go": Build(("client.go", "go.mod", "go.sum"), "go build -buildvcs=false -o client client.go", ("./client",)),
    "node": Build(("client.js", "package.json"), "npm install --silent --no-audit --no-fund", ("node", "client.js")),
}


def build(language: str) -> Path:
    """Returns the directory of the build."""
    recipe = BUILDS[language]
    directory = CACHE / language
    stamp = directory / "built-from"
    digest = hashlib.sha256(recipe.script.encode() + b"".join((SOURCES / name).read_bytes() for name in recipe.sources)).hexdigest()
    if stamp.exists() and stamp.read_text() == digest:
        return directory
    print(f"building the client in {language}", flush=True)
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    for name in recipe.sources:
        shutil.copy(SOURCES / name, directory)
    subprocess.run(["sh", "-c", recipe.script], cwd=directory, check=True)
    stamp.write_text(digest)
    return directory
