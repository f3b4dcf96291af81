//! Locates the binary `flotilla`.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

use serde_json::Value;

/// Prefixes of the variables with which cargo describes a package to its tests. Build scripts would run again if they
/// saw them.
const PACKAGE_VARIABLES: [&str; 3] = ["CARGO_PKG_", "CARGO_MANIFEST_", "CARGO_BIN_"];

static BINARY: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
    if let Some(named) = env::var_os("FLOTILLA_BIN") {
        return Some(named.into());
    }
    match env::var_os("CARGO") {
        Some(cargo) => Some(build(Path::new(&cargo))),
        None => beside_this_program(),
    }
});

/// Returns the path in `FLOTILLA_BIN`. Without that variable, a program that cargo has started builds the binary, because
/// cargo does not update the binaries of other packages. Any other program takes the one in its own build directory.
/// `None` if the file does not exist.
///
/// # Panics
///
/// If the build fails.
pub fn find_binary() -> Option<PathBuf> {
    BINARY.clone().filter(|path| path.is_file())
}

/// Like [`find_binary`], for tests.
///
/// # Panics
///
/// If the file does not exist. `cargo build` builds it.
pub fn flotilla_binary() -> PathBuf {
    find_binary().unwrap_or_else(|| {
        let path = BINARY.clone().unwrap_or_default();
        panic!("{} is missing: `cargo build` builds it", path.display())
    })
}

/// The variables of this process that the binary would read as settings. They are meant for the tests, so they must
/// not be inherited.
pub(in crate::cluster) fn setting_variables() -> impl Iterator<Item = OsString> {
    variables_with_prefix("FLOTILLA_")
}

fn variables_with_prefix(prefix: &str) -> impl Iterator<Item = OsString> {
    let names = env::vars_os().map(|(name, _)| name);
    names.filter(move |name| name.to_string_lossy().starts_with(prefix))
}

/// Builds the binary like `cargo build` in the root of the workspace, and returns its path.
fn build(cargo: &Path) -> PathBuf {
    let mut command = Command::new(cargo);
    command.args(["build", "--bin=flotilla"]);
    command.arg("--message-format=json-render-diagnostics");
    if !cfg!(debug_assertions) {
        command.arg("--release");
    }
    command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."));
    for name in PACKAGE_VARIABLES
        .into_iter()
        .flat_map(variables_with_prefix)
    {
        command.env_remove(name);
    }
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.expect("cargo can be started");
    assert!(
        output.status.success(),
        "the build of `flotilla` has failed"
    );
    let messages = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
    let mut messages = messages.map(|message| message.expect("cargo prints JSON"));
    let path = messages.find_map(|message| message["executable"].as_str().map(PathBuf::from));
    path.expect("cargo names the binary")
}

/// Cargo puts tests into `deps`, and binaries into the directory above.
fn beside_this_program() -> Option<PathBuf> {
    let program = env::current_exe().ok()?;
    let mut directories = program.ancestors().skip(1);
    let is_target = |path: &&Path| !path.ends_with("deps");
    Some(directories.find(is_target)?.join("flotilla"))
}
