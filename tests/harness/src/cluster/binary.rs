//! Locates the binary `flotilla`.

use std::env;
use std::path::PathBuf;

/// The path in `FLOTILLA_BIN`. By default, the binary that was built together with this test.
///
/// # Panics
///
/// If the file does not exist. `make build` creates it.
pub fn flotilla_binary() -> PathBuf {
    let path = env::var_os("FLOTILLA_BIN").map_or_else(beside_this_test, PathBuf::from);
    assert!(
        path.is_file(),
        "{} is missing: `make build` makes it",
        path.display()
    );
    path
}

/// Test binaries are in `deps`, other binaries one directory above.
fn beside_this_test() -> PathBuf {
    let test = env::current_exe().expect("a process knows its file");
    let mut directories = test.ancestors().skip(1);
    let is_target = |path: &&std::path::Path| !path.ends_with("deps");
    let target = directories.find(is_target).expect("a file has a directory");
    target.join("flotilla")
}
