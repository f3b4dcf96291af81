//! `database.url`, which stands for the other properties of the database.

use percent_encoding::percent_decode_str;

use crate::placeholders;
use crate::reader::Reader;

const NAME: &str = "database.url";
/// Stands for a part of a URL that only the node knows.
pub(crate) const PART: &str = "${database.url}";

/// Parameters that are also properties.
const PARAMETERS: [(&str, &str); 6] = [
    ("password", "database.password"),
    ("sslcert", "database.sslcert"),
    ("sslkey", "database.sslkey"),
    ("sslmode", "database.sslmode"),
    ("sslrootcert", "database.sslrootcert"),
    ("user", "database.user"),
];

/// Sets the properties that the URL contains, unless they are set.
pub(crate) fn read(reader: &mut Reader) {
    let Some(url) = reader.given(NAME).map(str::to_owned) else {
        return;
    };
    let is_hidden = url.starts_with("sealed:") || url.chars().all(|character| character == '*');
    if is_hidden || !placeholders(&url).is_empty() {
        // Only the node that runs the connector knows the parts of a URL that is encrypted or has placeholders.
        for name in ["database.hostname", "database.user", "database.dbname"] {
            reader.set_missing(name, PART.to_owned());
        }
        return;
    }
    let without_driver = url.strip_prefix("jdbc:").unwrap_or(&url);
    let rest = ["postgres://", "postgresql://"]
        .iter()
        .find_map(|scheme| without_driver.strip_prefix(scheme));
    let Some(rest) = rest else {
        // The URL may contain a password, so the message does not.
        reader.error(
            NAME,
            "must have the form `postgres://user:password@host:5432/name`",
        );
        return;
    };
    let (address, parameters) = rest.split_once('?').unwrap_or((rest, ""));
    read_parameters(reader, parameters);
    let (server, database) = address.split_once('/').unwrap_or((address, ""));
    let (login, server) = server.rsplit_once('@').unwrap_or(("", server));
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (host, port) = match server.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, port),
        _ => (server, ""),
    };
    let host = host.trim_start_matches('[').trim_end_matches(']');
    for (name, value) in [
        ("database.hostname", host),
        ("database.port", port),
        ("database.user", user),
        ("database.password", password),
        ("database.dbname", database),
    ] {
        reader.set_missing(name, decoded(value));
    }
}

fn read_parameters(reader: &mut Reader, parameters: &str) {
    for parameter in parameters
        .split('&')
        .filter(|parameter| !parameter.is_empty())
    {
        let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        match PARAMETERS.iter().find(|(known, _)| *known == name) {
            Some((_, property)) => reader.set_missing(property, decoded(value)),
            None => reader.warn(NAME, format!("the parameter `{name}` has no effect")),
        }
    }
}

/// Replaces `%40` with `@`, and so on.
fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}
