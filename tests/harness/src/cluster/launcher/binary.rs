//! Locates the binary `flotilla`.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// Returns the path in `FLOTILLA_BIN`, or else that of the binary in the build directory of this program. `None` if
/// the file does not exist.
pub fn find_binary() -> Option<PathBuf> {
    expected_path().filter(|path| path.is_file())
}

/// Like [`find_binary`], for tests.
///
/// # Panics
///
/// If the file does not exist. `make dev` builds it.
pub fn flotilla_binary() -> PathBuf {
    find_binary().unwrap_or_else(|| {
        let path = expected_path().unwrap_or_default();
        panic!("{} is missing: `make dev` builds it", path.display())
    })
}

/// The variables of this process that the binary would read as settings. They are meant for the tests, so they must
/// not be inherited.
pub(in crate::cluster) fn setting_variables() -> impl Iterator<Item = OsString> {
    let names = env::vars_os().map(|(name, _)| name);
    names.filter(|name| name.to_string_lossy().starts_with("FLOTILLA_"))
}

fn expected_path() -> Option<PathBuf> {
    let named = env::var_os("FLOTILLA_BIN").map(PathBuf::from);
    named.or_else(beside_this_program)
}

/// Cargo puts tests into `deps`, and binaries into the directory above.
fn beside_this_program() -> Option<PathBuf> {
    let program = env::current_exe().ok()?;
    let mut directories = program.ancestors().skip(1);
    let is_target = |path: &&Path| !path.ends_with("deps");
    Some(directories.find(is_target)?.join("flotilla"))
}
