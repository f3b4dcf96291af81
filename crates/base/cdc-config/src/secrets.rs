//! Which values of properties must not be shown or stored as they are.

use crate::passwords::{contains_password, names_secret};
use crate::placeholders::literal;
use crate::property::Support;
use crate::{Placeholder, placeholders, properties};

/// Stands for a secret.
pub const HIDDEN: &str = "********";
const URL: &str = "database.url";

/// The value as it may be shown.
pub fn shown<'a>(property: &str, value: &'a str) -> &'a str {
    if holds_secret(property, value) {
        HIDDEN
    } else {
        value
    }
}

/// Whether the value of a property must not be shown.
pub fn is_secret(property: &str) -> bool {
    const ENDS: [&str; 5] = [
        "basic.auth.user.info",
        "password",
        "sasl.jaas.config",
        "secret",
        "token",
    ];
    let lowercase = property.trim().to_lowercase();
    lowercase == URL
        || ENDS.iter().any(|end| lowercase.ends_with(end))
        || (names_secret(&lowercase) && !is_used(property))
}

/// Whether the value contains a secret, and not only says where it is.
pub fn holds_secret(property: &str, value: &str) -> bool {
    let value = value.trim();
    if is_reference(value) {
        return false;
    }
    if property.trim().eq_ignore_ascii_case(URL) && is_url(value) {
        return contains_password(&literal(value));
    }
    // Files for other systems have secrets under any name. Settings cannot be read from an encrypted value, so this
    // applies only to properties without effect.
    let is_telling = || {
        value == HIDDEN
            || value.starts_with("sealed:")
            || value.contains("PRIVATE KEY")
            || contains_password(&literal(value))
    };
    is_secret(property) || (is_telling() && !is_used(property))
}

/// A connection string of keywords can have `://` in a value.
fn is_url(value: &str) -> bool {
    let scheme = value.split_once("://");
    scheme.is_some_and(|(scheme, _)| !scheme.contains('='))
}

/// Whether the connector reads the property.
fn is_used(property: &str) -> bool {
    let property = property.trim();
    match properties::find(property) {
        Some(known) => !matches!(known.support, Support::Ignored),
        None => properties::is_in_family(property),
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
            ("database.url", "postgres://app:12/x@${HOST}/shop", true),
            ("database.url", "postgres://app:a?b=c@${HOST}/shop", true),
            ("database.url", "postgres://db/shop?Pass%77ord=a", true),
            ("database.url", "postgres://db/shop?sslpassword=a", true),
            (
                "database.url",
                "postgres://db/shop?password=${DB}&user=a",
                false,
            ),
            ("database.url", "postgres://db:5432/shop?user=a@b", false),
            (
                "database.url",
                "postgres://app:${file:/run/db}@db/shop",
                false,
            ),
            ("database.pasword", "hunter2", true),
            ("DB_PASS", "hunter2", true),
            ("producer.override.ssl.keystore.key", "hunter2", true),
            ("value.converter.schema.registry.url", "https://a:b@c", true),
            ("value.converter.schema.registry.url", HIDDEN, true),
            (
                "value.converter.schema.registry.url",
                "https://c:8081",
                false,
            ),
            ("connection.string", "host=db password = a", true),
            ("message.key.columns", "public.users:password", false),
        ] {
            assert_eq!(
                holds_secret(property, value),
                expected,
                "{property}={value}"
            );
        }
    }
}
