//! Which values of properties must not be shown or stored as they are.

use crate::{Placeholder, is_secret, placeholders};

/// Stands for a secret.
pub const HIDDEN: &str = "********";

/// The value as it may be shown.
pub fn shown<'a>(property: &str, value: &'a str) -> &'a str {
    if holds_secret(property, value) {
        HIDDEN
    } else {
        value
    }
}

/// Whether the value contains a secret, and not only says where it is.
pub fn holds_secret(property: &str, value: &str) -> bool {
    let value = value.trim();
    if !is_secret(property) || value.is_empty() {
        return false;
    }
    let is_url = property.trim().eq_ignore_ascii_case("database.url");
    match (is_url, value.split_once("://")) {
        (true, Some((_, address))) => {
            let (server, parameters) = address.split_once('?').unwrap_or((address, ""));
            let login = server.rsplit_once('@').map_or("", |(login, _)| login);
            let password = login.split_once(':').map_or("", |(_, password)| password);
            let mut parameters = parameters
                .split('&')
                .filter_map(|parameter| parameter.strip_prefix("password="));
            !is_reference(password) || parameters.any(|password| !is_reference(password))
        }
        _ => !is_reference(value),
    }
}

/// Whether a string is empty, or one placeholder without a default.
fn is_reference(text: &str) -> bool {
    let only = match placeholders(text).as_slice() {
        [Placeholder { default: None, .. }] => text.starts_with("${") && text.ends_with('}'),
        _ => false,
    };
    text.is_empty() || only
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_references_to_secrets_are_shown() {
        for (property, value, expected) in [
            ("database.password", "hunter2", true),
            ("database.password", "${DB:-hunter2}", true),
            ("database.password", "a${DB}", true),
            ("database.password", "${env:FLOTILLA_SECRET_DB}", false),
            ("database.password", "${file:db}", false),
            ("database.hostname", "db", false),
            (
                "database.url",
                "postgres://app@db/shop?sslmode=require",
                false,
            ),
            ("database.url", "postgres://app:${DB}@db/shop", false),
            ("database.url", "postgres://app:hunter2@db/shop", true),
            (
                "database.url",
                "postgres://db/shop?user=app&password=hunter2",
                true,
            ),
            ("database.url", "sealed:1:ab:cd", true),
        ] {
            assert_eq!(
                holds_secret(property, value),
                expected,
                "{property}={value}"
            );
        }
    }
}
