"""Installs a library as its users do, with the driver program of its language."""

import shutil
import subprocess
import sys
from pathlib import Path

from tests.deployment import Caller, CommandError

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
LANGUAGES = ("python", "typescript", "go", "rust")
INSTALL_TIMEOUT_SECONDS = 600


def install(language: str, directory: Path, binary: Path) -> list[str]:
    """Builds and installs the package below `directory`, which needs the network. Returns the command of the driver."""
    if language == "rust":
        return [str((binary.resolve().parent / "examples/queue_driver").resolve(strict=True))]
    project = _create_project(language, directory / language)
    _run(project, ROOT / "clients/package", "packages", language)
    (package,) = (project / "packages").iterdir()
    return INSTALLERS[language](project, str(package))


def install_from_git(language: str, directory: Path) -> list[str]:
    """The same for Python or TypeScript, from a new repository with the present files. pip cannot use a shallow clone."""
    project = _create_project(language, directory / f"{language}-from-git")
    repository = project / "repository"
    shutil.copytree(ROOT / "clients", repository / "clients")
    for name in ("package.json", ".gitignore"):
        shutil.copy(ROOT / name, repository)
    for arguments in (["init"], ["add", "."], ["commit", "--no-gpg-sign", "--message=Libraries"]):
        _run(repository, "git", "-c", "user.name=Test", "-c", "user.email=test@example.com", *arguments)
    fragment = "#subdirectory=clients/python" if language == "python" else ""
    return INSTALLERS[language](project, f"git+{repository.as_uri()}{fragment}")


def environment(caller: Caller) -> dict[str, str]:
    return caller.environment() | {"FLOTILLA_HTTP_URL": ",".join(caller.url(node) for node in caller.nodes)}


def _create_project(language: str, project: Path) -> Path:
    shutil.rmtree(project, ignore_errors=True)
    shutil.copytree(HERE / language, project)
    return project.resolve()


def _install_python(project: Path, source: str) -> list[str]:
    python = project / "venv/bin/python"
    _run(project, sys.executable, "-m", "venv", "--without-pip", "venv")
    _run(project, sys.executable, "-m", "pip", "--python", python, "install", source)
    return [str(python), str(project / "driver.py")]


def _install_typescript(project: Path, source: str) -> list[str]:
    _run(project, "npm", "install", "--no-audit", "--no-fund", "--prefer-offline", source)
    _run(project, "npm", "run", "build")
    return ["node", str(project / "driver.js")]


def _install_go(project: Path, source: str) -> list[str]:
    _run(project, "tar", "--extract", "--file", source)
    _run(project, "go", "mod", "edit", "-replace", "flotilla.example/clients/go=./flotilla-go")
    _run(project, "go", "build", "-buildvcs=false", "-o", "driver")
    return [str(project / "driver")]


def _run(directory: Path, *command: object) -> None:
    words = [str(word) for word in command]
    result = subprocess.run(words, cwd=directory, capture_output=True, text=True, timeout=INSTALL_TIMEOUT_SECONDS, check=False)
    if result.returncode != 0:
        raise CommandError(words, result.returncode, result.stdout, result.stderr)


INSTALLERS = {"python": _install_python, "typescript": _install_typescript, "go": _install_go}
