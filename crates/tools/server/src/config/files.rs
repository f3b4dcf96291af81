//! Selects the settings files to read and their formats.

use std::ffi::OsStr;
use std::path::Path;

use flotilla_encoding::{read_text, without_fence};
use flotilla_types::ErrorChain;

use super::error::ConfigError;
use super::foreign_files;
use super::own_files::{self, Language};
use super::written::Written;

/// The settings file that is read without `--config`.
const DEFAULT_FILE: &str = "flotilla.toml";

/// Reads a file given with `--config`. Its extension determines the format.
pub(super) fn read_named(file: &Path, written: &mut Written) -> Result<(), ConfigError> {
    let text = read(file)?;
    let ending = file.extension().and_then(OsStr::to_str).unwrap_or_default();
    let language = match ending.to_ascii_lowercase().as_str() {
        "json" => Language::Json,
        "yaml" | "yml" => Language::Yaml,
        _ => return own_files::read_toml(file, &text, written),
    };
    let tree = language.parse(file, &text)?;
    if foreign_files::is_foreign(&tree) {
        foreign_files::read_named(file, language, tree, written)
    } else {
        own_files::read_tree(file, tree, written)
    }
}

/// Reads the settings files in the working directory. `config.json` and `config.yaml` may belong to other programs.
pub(super) fn read_working_directory(
    directory: &Path,
    written: &mut Written,
) -> Result<(), ConfigError> {
    for (name, language) in [
        ("config.json", Language::Json),
        ("config.yaml", Language::Yaml),
    ] {
        let file = directory.join(name);
        if file.is_file() {
            match read(&file).and_then(|text| language.parse(&file, &text)) {
                Ok(tree) => foreign_files::read_found(&file, language, tree, written)?,
                Err(error) => written.warn(format!("{}: it is not used", ErrorChain(&error))),
            }
        }
    }
    let own = directory.join(DEFAULT_FILE);
    if own.is_file() {
        own_files::read_toml(&own, &read(&own)?, written)
    } else {
        Ok(())
    }
}

fn read(file: &Path) -> Result<String, ConfigError> {
    let bytes = std::fs::read(file).map_err(|source| ConfigError::Read {
        file: file.to_path_buf(),
        source,
    })?;
    let text = read_text(&bytes).map_err(|source| ConfigError::NotText {
        file: file.to_path_buf(),
        source,
    })?;
    Ok(without_fence(&text).into_owned())
}
