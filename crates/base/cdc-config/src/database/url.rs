//! `database.url`, which stands for the other properties of the database.

use super::keywords;
use crate::passwords::{UrlParts, contains_password, decoded, names_secret};
use crate::placeholders;
use crate::reader::Reader;

const NAME: &str = "database.url";
/// Stands for a part of a URL that only the node knows.
pub(crate) const PART: &str = "${database.url}";

/// Parameters that are also properties.
const PARAMETERS: [(&str, &str); 11] = [
    ("channelBinding", "database.channelBinding"),
    ("channel_binding", "database.channelBinding"),
    ("password", "database.password"),
    ("sslcert", "database.sslcert"),
    ("sslkey", "database.sslkey"),
    ("sslmode", "database.sslmode"),
    ("sslpassword", "database.sslpassword"),
    ("sslrootcert", "database.sslrootcert"),
    ("targetServerType", "database.targetServerType"),
    ("target_session_attrs", "database.targetServerType"),
    ("user", "database.user"),
];
/// Parameters that count only if the URL lacks that part.
const PARTS: [(&str, &str); 3] = [
    ("dbname", "database.dbname"),
    ("host", "database.hostname"),
    ("port", "database.port"),
];

/// Sets the properties that the URL contains, unless they are set.
pub(crate) fn read(reader: &mut Reader) {
    refuse_url_as_host(reader);
    let Some(url) = reader.given(NAME).map(str::to_owned) else {
        return;
    };
    let is_hidden = url.starts_with("sealed:") || url.chars().all(|character| character == '*');
    if is_hidden || !placeholders(&url).is_empty() {
        // Only the node that runs the connector knows the parts of a URL that is encrypted or has placeholders.
        set_unknown_parts(reader);
        return;
    }
    let without_driver = url.strip_prefix("jdbc:").unwrap_or(&url);
    let rest = ["postgres://", "postgresql://"]
        .iter()
        .find_map(|scheme| without_driver.strip_prefix(scheme));
    let Some(rest) = rest else {
        // After an empty value, as in `port= password=x`, the password would be shown as the port.
        let is_safe =
            |(name, value): &(&str, String)| names_secret(name) || !contains_password(value);
        if let Some(pairs) = keywords::parse(&url).filter(|pairs| pairs.iter().all(is_safe)) {
            return read_parameters(reader, pairs);
        }
        // The URL may contain a password, so the message does not.
        reader.error(
            NAME,
            "must have the form `postgres://user:password@host:5432/name`",
        );
        return;
    };
    let parts = UrlParts::split(rest);
    let error = parts.error();
    // The earlier release has read such a URL in spite of the error.
    if let Some(message) = error.filter(|_| !(reader.is_lenient() && parts.has_valid_port())) {
        reader.error(NAME, message);
        set_unknown_parts(reader);
        return;
    }
    for (name, value) in [
        ("database.hostname", parts.host.as_str()),
        ("database.port", parts.port.as_str()),
        ("database.dbname", parts.database),
    ] {
        reader.set_missing(name, decoded(value));
    }
    let parameters = parts.parameters.split('&').filter(|text| !text.is_empty());
    let parameters = parameters.map(|text| text.split_once('=').unwrap_or((text, "")));
    let parameters = parameters.map(|(name, value)| (name, decoded(value)));
    let warning_count = reader.warnings.len();
    read_parameters(reader, parameters.collect());
    if error.is_some() {
        // They could show a part of the password.
        reader.warnings.truncate(warning_count);
    }
    reader.set_missing("database.user", decoded(parts.user));
    reader.set_missing("database.password", decoded(parts.password));
}

/// These properties are stored and shown as they are.
fn refuse_url_as_host(reader: &mut Reader) {
    for name in ["database.hostname", "database.dbname"] {
        if reader.known(name).is_some_and(contains_password) && !reader.is_lenient() {
            reader.error(
                name,
                "must not contain a password: set database.url or database.password",
            );
        }
    }
}

/// Keeps the required properties from being reported as missing.
fn set_unknown_parts(reader: &mut Reader) {
    for name in ["database.hostname", "database.user", "database.dbname"] {
        reader.set_missing(name, PART.to_owned());
    }
}

fn read_parameters(reader: &mut Reader, parameters: Vec<(&str, String)>) {
    let mut follows_password = false;
    for (name, value) in parameters {
        match PARAMETERS
            .iter()
            .chain(&PARTS)
            .find(|(known, _)| *known == name)
        {
            Some((_, property)) => reader.set_missing(property, value),
            // It can be the rest of the password.
            None if follows_password => reader.warn(
                NAME,
                "a parameter after the password has no effect; in a password, write `&` as %26",
            ),
            None => reader.warn(NAME, format!("the parameter `{name}` has no effect")),
        }
        follows_password |= names_secret(name);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use crate::{ConnectorSettings, Properties, holds_secret};

    proptest! {
        #[test]
        fn a_password_is_read_or_refused_and_never_shown(password in "(QZ|12)([/?@:#,]QZ){0,3}") {
            let url = format!("postgres://app:{password}@db:5432/shop");
            prop_assert!(holds_secret("database.url", &url));
            let properties = Properties::from([("database.url".to_owned(), url)]);
            match ConnectorSettings::parse("shop", &properties) {
                Ok(parsed) => prop_assert_eq!(parsed.settings.database.password, Some(password)),
                Err(errors) => prop_assert!(!errors.to_string().contains("QZ")),
            }
        }
    }
}
