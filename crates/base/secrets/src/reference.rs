//! Reads secrets from files and environment variables of this node.

use std::fs;
use std::path::{Path, PathBuf};

use flotilla_encoding::read_text;

/// Maximum length of a secret, in bytes. A larger file is unlikely to be a secret.
const BYTES_MAX: u64 = 64 << 10;

/// Reads a file in `directory`. The error never contains the secret.
pub fn read_secret_file(name: &str, directory: &Path) -> Result<String, String> {
    let path = find_secret_file(name, directory)?;
    let bytes = fs::read(&path).map_err(|error| error.to_string())?;
    let text = read_text(&bytes).map_err(|_| "it is not text".to_owned())?;
    trimmed(&text)
}

/// The path of a file in `directory`. Others are refused: a user who can configure a subscription or a connector could otherwise
/// send any file of the node to a server.
pub fn find_secret_file(name: &str, directory: &Path) -> Result<PathBuf, String> {
    let path = directory.join(name);
    let found = path.canonicalize().map_err(|error| error.to_string())?;
    let is_inside = directory
        .canonicalize()
        .is_ok_and(|directory| found.starts_with(directory));
    if !is_inside {
        let directory = directory.display();
        return Err(format!(
            "it is not in {directory}, the value of secrets.directory"
        ));
    }
    let size = fs::metadata(&path)
        .map_err(|error| error.to_string())?
        .len();
    if size > BYTES_MAX {
        return Err(format!("it has {size} bytes"));
    }
    Ok(path)
}

pub fn read_secret_variable(name: &str) -> Result<String, String> {
    trimmed(&std::env::var(name).map_err(|error| error.to_string())?)
}

fn trimmed(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("it is empty".to_owned()),
        text => Ok(text.to_owned()),
    }
}
