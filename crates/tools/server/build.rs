//! Adds the commit to the version, so that two builds between releases can be told apart.

use std::path::Path;
use std::process::Command;

const REPOSITORY: &str = "../../..";
/// Names the commit of sources that are not a clone. Coolify and Docker Hub set a build argument with this name.
const COMMIT_VARIABLE: &str = "SOURCE_COMMIT";
const COMMIT_DIGITS: usize = 8;

fn main() {
    println!("cargo::rerun-if-env-changed={COMMIT_VARIABLE}");
    let commit = given_commit().or_else(checked_out_commit);
    println!(
        "cargo::rustc-env=VERSION_WITH_COMMIT={}+{:.COMMIT_DIGITS$}",
        env!("CARGO_PKG_VERSION"),
        commit.as_deref().unwrap_or("unknown"),
    );
}

fn given_commit() -> Option<String> {
    let commit = std::env::var(COMMIT_VARIABLE).ok()?;
    let is_hash = !commit.is_empty() && commit.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_hash.then_some(commit)
}

fn checked_out_commit() -> Option<String> {
    // Every commit and checkout changes one of them. Cargo takes a missing path for a changed one.
    for name in ["HEAD", "logs/HEAD", "refs/heads", "reftable"] {
        let path = Path::new(REPOSITORY).join(rev_parse(&["--git-path", name])?);
        if path.exists() {
            println!("cargo::rerun-if-changed={}", path.display());
        }
    }
    rev_parse(&["HEAD"])
}

fn rev_parse(arguments: &[&str]) -> Option<String> {
    // Without `--git-dir`, sources that were unpacked inside of another repository would get its commit.
    let output = Command::new("git")
        .args(["-C", REPOSITORY, "--git-dir=.git", "rev-parse"])
        .args(arguments)
        .output()
        .ok()?;
    let line = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| line.trim().to_owned())
}
