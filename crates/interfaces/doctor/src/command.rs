//! Commands in remedies.

use std::fmt::Display;

/// The command `flotilla VERB NAMES OPTIONS`. A name such as `--help` is put after `--`, so that it is not read as an
/// option.
pub(crate) fn about(verb: &str, names: impl Display, options: &str) -> String {
    let names = names.to_string();
    let parts: &[&str] = if names.split(' ').any(|name| name.starts_with('-')) {
        &["flotilla", verb, options, "--", &names]
    } else {
        &["flotilla", verb, &names, options]
    };
    let parts: Vec<_> = parts
        .iter()
        .copied()
        .filter(|part| !part.is_empty())
        .collect();
    parts.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_not_read_as_an_option() {
        assert_eq!(
            about("consume", "a", "-o json"),
            "flotilla consume a -o json"
        );
        assert_eq!(
            about("consume", "-a", "-o json"),
            "flotilla consume -o json -- -a"
        );
        assert_eq!(
            about("group delete", "--help", ""),
            "flotilla group delete -- --help"
        );
    }
}
