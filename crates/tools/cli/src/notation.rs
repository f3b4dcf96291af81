//! Notation of values in topics files and settings files: `${NAME}` and `~`.

/// Returns the value of an environment variable.
pub type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Why a string cannot be expanded.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExpansionError {
    #[error("the environment variable {name} is not set: set it, or write ${{{name}:-default}}")]
    Unset { name: String },
    #[error("${{ has no closing }}: add it, or write $${{ for the literal characters")]
    Open,
    #[error("nested ${{ expressions are not supported")]
    Nested,
    #[error("{found:?} is not a valid name of an environment variable")]
    Name { found: String },
    #[error(
        "cannot expand ~, because the environment variable HOME is not set: write the full path"
    )]
    NoHome,
    #[error("{found} is not supported: only ~/ is, for the home directory of the current user")]
    OtherHome { found: String },
}

/// Replaces `${NAME}` and `${NAME:-default}`; `$${` stands for `${`.
pub fn expand_variables(text: &str, variables: Variables<'_>) -> Result<String, ExpansionError> {
    let mut expanded = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find("${") {
        let (before, from) = rest.split_at(at);
        if let Some(kept) = before.strip_suffix('$') {
            expanded.push_str(kept);
            expanded.push_str("${");
            rest = &from[2..];
            continue;
        }
        let end = from.find('}').ok_or(ExpansionError::Open)?;
        expanded.push_str(before);
        expanded.push_str(&evaluate(&from[2..end], variables)?);
        rest = &from[end + 1..];
    }
    expanded.push_str(rest);
    Ok(expanded)
}

/// Replaces `~` at the beginning of a path.
pub fn expand_home(path: &str, variables: Variables<'_>) -> Result<String, ExpansionError> {
    let Some(behind) = path.strip_prefix('~') else {
        return Ok(path.to_owned());
    };
    if !behind.is_empty() && !behind.starts_with('/') {
        let found = path.split('/').next().unwrap_or(path).to_owned();
        return Err(ExpansionError::OtherHome { found });
    }
    let home = variables("HOME")
        .filter(|home| !home.is_empty())
        .ok_or(ExpansionError::NoHome)?;
    Ok(format!("{}{behind}", home.trim_end_matches('/')))
}

/// The value of the expression between the braces. As in a shell, the default also replaces an empty variable.
fn evaluate(expression: &str, variables: Variables<'_>) -> Result<String, ExpansionError> {
    if expression.contains("${") {
        return Err(ExpansionError::Nested);
    }
    let (name, default) = match expression.split_once(":-") {
        Some((name, default)) => (name, Some(default)),
        None => (expression, None),
    };
    if !is_name(name) {
        return Err(ExpansionError::Name {
            found: name.to_owned(),
        });
    }
    match (variables(name), default) {
        (Some(value), Some(default)) if value.is_empty() => Ok(default.to_owned()),
        (Some(value), _) => Ok(value),
        (None, Some(default)) => Ok(default.to_owned()),
        (None, None) => Err(ExpansionError::Unset {
            name: name.to_owned(),
        }),
    }
}

fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    text.bytes().all(is_allowed)
        && text
            .bytes()
            .next()
            .is_some_and(|first| !first.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(name: &str) -> Option<String> {
        match name {
            "COUNT" => Some("3".to_owned()),
            "EMPTY" => Some(String::new()),
            "ODD" => Some("${COUNT}\nname: x".to_owned()),
            _ => None,
        }
    }

    fn expanded(text: &str) -> Result<String, ExpansionError> {
        expand_variables(text, &variables)
    }

    #[test]
    fn variables_defaults_and_escapes_are_expanded() {
        for (text, expected) in [
            ("plain $5", "plain $5"),
            ("${COUNT}", "3"),
            ("${COUNT:-7}", "3"),
            ("${NONE:-7}", "7"),
            ("${NONE:-}", ""),
            ("${EMPTY:-7}", "7"),
            ("${EMPTY}", ""),
            ("a${COUNT}b${COUNT}", "a3b3"),
            ("${COUNT}${COUNT}", "33"),
            ("$${COUNT}", "${COUNT}"),
            ("$${COUNT}${COUNT}", "${COUNT}3"),
            ("${NONE:-a b:c}", "a b:c"),
        ] {
            assert_eq!(expanded(text), Ok(expected.to_owned()), "{text}");
        }
    }

    #[test]
    fn variable_values_are_not_expanded_again() {
        assert_eq!(expanded("${ODD}").unwrap(), "${COUNT}\nname: x");
    }

    #[test]
    fn error_names_the_unset_variable() {
        let error = expanded("${NONE}").unwrap_err().to_string();
        assert_eq!(
            error,
            "the environment variable NONE is not set: set it, or write ${NONE:-default}"
        );
        for wrong in ["${", "${COUNT", "${}", "${1A}", "${A-B}", "${A:-${COUNT}}"] {
            assert!(expanded(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_tilde_is_the_home_directory() {
        let home = |name: &str| (name == "HOME").then(|| "/home/ann/".to_owned());
        assert_eq!(
            expand_home("~/data", &home).as_deref(),
            Ok("/home/ann/data")
        );
        assert_eq!(expand_home("~", &home).as_deref(), Ok("/home/ann"));
        assert_eq!(expand_home("./~/data", &home).as_deref(), Ok("./~/data"));
        assert_eq!(
            expand_home("~/data", &|_| None),
            Err(ExpansionError::NoHome)
        );
        let other = expand_home("~bob/data", &home).unwrap_err().to_string();
        assert!(other.starts_with("~bob is not supported"), "{other}");
    }
}
