//! Copies the source of openraft from cargo's cache to the output directory, and applies [`EDITS`] to the copy.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs};

const PACKAGE: &str = "openraft-0.10.0-alpha.37";
/// Names the directory of that package if it is not in cargo's cache, for example after `cargo vendor`.
const SOURCE_VARIABLE: &str = "OPENRAFT_SOURCE";

/// Replaces a string that occurs exactly once in a file.
struct Edit {
    file: &'static str,
    from: &'static str,
    to: &'static str,
}

const EDITS: [Edit; 7] = [
    no_reserve(
        "engine/engine_impl.rs",
        "EngineOutput::new(4096)",
        "EngineOutput::new(0)",
    ),
    no_reserve(
        "engine/engine_output.rs",
        "pending_capacity = 1024",
        "pending_capacity = 0",
    ),
    no_reserve("raft/mod.rs", "with_capacity(1024 * 8)", "with_capacity(0)"),
    no_reserve(
        "replication/inflight_append_queue.rs",
        "with_capacity(32)",
        "with_capacity(0)",
    ),
    no_histograms("core/shared_replicate_batch.rs"),
    no_histograms("core/runtime_stats/runtime_stats.rs"),
    Edit {
        file: "core/runtime_stats/log_stage/histograms.rs",
        from: "use base2histogram::AsciiChart;\nuse base2histogram::Histogram;",
        to: "use crate::no_histograms::{AsciiChart, Histogram};",
    },
];

const fn no_reserve(file: &'static str, from: &'static str, to: &'static str) -> Edit {
    Edit { file, from, to }
}

const fn no_histograms(file: &'static str) -> Edit {
    Edit {
        file,
        from: "use base2histogram::Histogram;",
        to: "use crate::no_histograms::Histogram;",
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed={SOURCE_VARIABLE}");
    let source = find_source().ok_or_else(|| {
        format!("{PACKAGE} is not in cargo's cache: set {SOURCE_VARIABLE} to its directory")
    })?;
    let copy = PathBuf::from(env::var("OUT_DIR")?).join("openraft");
    copy_directory(&source.join("src"), &copy)?;
    for Edit { file, from, to } in EDITS {
        let text = fs::read_to_string(copy.join(file))?;
        if text.matches(from).count() != 1 {
            return Err(
                format!("{file} of openraft does not contain `{from}` exactly once").into(),
            );
        }
        fs::write(copy.join(file), text.replace(from, to))?;
    }
    // An included file cannot have attributes for the crate. They concern only lints and documentation.
    let root = fs::read_to_string(copy.join("lib.rs"))?;
    let items: Vec<_> = root
        .lines()
        .filter(|line| !line.starts_with("#!["))
        .collect();
    fs::write(copy.join("lib.rs"), items.join("\n"))?;
    Ok(())
}

fn find_source() -> Option<PathBuf> {
    if let Some(directory) = env::var_os(SOURCE_VARIABLE) {
        return Some(directory.into());
    }
    let cargo_home = env::var_os("CARGO_HOME").map(PathBuf::from);
    let cargo_home = cargo_home.or_else(|| Some(env::home_dir()?.join(".cargo")))?;
    let registries = fs::read_dir(cargo_home.join("registry/src")).ok()?;
    let mut packages = registries
        .flatten()
        .map(|registry| registry.path().join(PACKAGE));
    packages.find(|package| package.is_dir())
}

fn copy_directory(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_directory(&entry.path(), &target)?;
        } else {
            // `fs::copy` would keep the permissions of a read-only source.
            fs::write(target, fs::read(entry.path())?)?;
        }
    }
    Ok(())
}
