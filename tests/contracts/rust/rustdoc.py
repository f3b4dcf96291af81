"""Gets rustdoc's JSON for the crates of a workspace.

`cargo doc` resolves features without dev-dependencies and shares no results with clippy, so it would check many crates
again. Instead, cargo reports the files that its last check has produced, and rustdoc is run on those directly.
"""

import json
import os
import subprocess
import tempfile
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# The versions of rustdoc's JSON that `listing.py` and `signatures.py` are known to read correctly.
FORMAT_VERSIONS = [57]
JSON_OPTIONS = ["-Zunstable-options", "--output-format=json", "--document-hidden-items"]
# The name of the module, and of its Cargo feature, in which a library has items that only Flotilla itself uses.
INTERNAL = "internal"


class RustdocError(Exception):
    """The API cannot be listed."""


class Workspace:
    """The workspace in the working directory, after a cargo command has checked it."""

    def __init__(self, cargo_arguments: list[str]) -> None:
        metadata = json.loads(run(["cargo", "metadata", "--format-version=1", "--locked"]))
        self.packages: dict[str, Json] = {
            package["name"].replace("-", "_"): package for package in metadata["packages"] if not package["source"]
        }
        self.dependencies: dict[str, list[Json]] = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
        self.libraries: dict[str, Json] = {}
        self.out_dirs: dict[str, str] = {}
        command = ["cargo", *cargo_arguments[:1], "--message-format=json-render-diagnostics", *cargo_arguments[1:]]
        for message in map(json.loads, run(command).splitlines()):
            if message["reason"] == "build-script-executed":
                self.out_dirs[message["package_id"]] = message["out_dir"]
            elif message["reason"] == "compiler-artifact" and is_checked_library(message):
                self.libraries[message["package_id"]] = message

    def require_feature(self, crate: str, feature: str) -> None:
        if feature not in self.library(crate)["features"]:
            raise RustdocError(f"the cargo command must enable the feature {feature} of {crate}")

    def library(self, crate: str) -> Json:
        library = self.libraries.get(self.packages[crate]["id"])
        if library is None:
            raise RustdocError(f"the cargo command has not checked {crate}")
        return library

    def document(self, crate: str) -> Json | None:
        """The JSON of a crate, including hidden items. `None` for crates outside the workspace."""
        if crate not in self.packages:
            return None
        package, library = self.packages[crate], self.library(crate)
        command = ["rustdoc", library["target"]["src_path"], "--crate-type=lib", f"--crate-name={crate}"]
        command += [f"--edition={package['edition']}", "--cap-lints=allow"]
        command += JSON_OPTIONS
        command += [f"-Ldependency={Path(library['filenames'][0]).parent}"]
        command += feature_options(library["features"])
        for dependency in self.dependencies[package["id"]]:
            is_normal = any(kind["kind"] is None for kind in dependency["dep_kinds"])
            if is_normal and dependency["pkg"] in self.libraries:
                command.append(f"--extern={dependency['name']}={self.libraries[dependency['pkg']]['filenames'][0]}")
        variables = {
            # JSON is an unstable output format. Cargo must not see this variable, or it would check everything again.
            "RUSTC_BOOTSTRAP": "1",
            "CARGO_MANIFEST_DIR": str(Path(package["manifest_path"]).parent),
            "CARGO_PKG_VERSION": package["version"],
            "OUT_DIR": self.out_dirs.get(package["id"], ""),
        }
        with tempfile.TemporaryDirectory() as directory:
            run([*command, f"--out-dir={directory}"], variables)
            return parse(Path(directory, f"{crate}.json").read_text(encoding="utf-8"))


def feature_options(features: list[str]) -> list[str]:
    """Leaves out the internal feature, and with it the methods and `impl` blocks that it adds to public types."""
    return [f'--cfg=feature="{feature}"' for feature in features if feature != INTERNAL]


def parse(text: str) -> Json:
    document: Json = json.loads(text)
    version = document.get("format_version")
    if version not in FORMAT_VERSIONS:
        raise RustdocError(
            f"rustdoc writes JSON of format version {version}, and this check reads only {FORMAT_VERSIONS}: read the "
            "change log of the crate rustdoc-types, adapt the check, and add the version to FORMAT_VERSIONS"
        )
    return document


def is_checked_library(artifact: Json) -> bool:
    """Excludes tests, and the copies of libraries that are compiled for build scripts and macros."""
    kinds = artifact["target"]["kind"]
    is_checked = all(name.endswith(".rmeta") for name in artifact["filenames"])
    is_library = "lib" in kinds or "rlib" in kinds
    return not artifact["profile"]["test"] and ("proc-macro" in kinds or (is_library and is_checked))


def run(command: list[str], variables: dict[str, str] | None = None) -> str:
    environment = {**os.environ, **(variables or {})}
    process = subprocess.run(command, env=environment, stdout=subprocess.PIPE, encoding="utf-8", check=False)
    if process.returncode != 0:
        raise RustdocError(f"{' '.join(command[:2])} failed with exit code {process.returncode}")
    return process.stdout
