//! Warnings as headers of a response, for interfaces whose clients refuse unknown fields in bodies.

use axum::http::{HeaderMap, HeaderName, HeaderValue};

/// RFC 7234, section 5.5.
const WARNING: HeaderName = HeaderName::from_static("warning");
/// Maximum size of all warnings in a response, in bytes. Proxies often accept only 4 KiB of headers.
const BYTES_MAX: usize = 2_000;

/// Adds the warnings that fit. The caller logs all of them.
pub(crate) fn append(headers: &mut HeaderMap, warnings: &[String]) {
    let mut size = 0;
    for (index, warning) in warnings.iter().enumerate() {
        size += warning.len();
        if size > BYTES_MAX {
            let left = warnings.len() - index;
            headers.append(
                WARNING,
                value(&format!("{left} more: see the log of the node")),
            );
            return;
        }
        headers.append(WARNING, value(warning));
    }
}

fn value(text: &str) -> HeaderValue {
    let characters = text.chars().map(|character| match character {
        '"' | '\\' => '\'',
        ' '..='~' => character,
        _ => '?',
    });
    let text: String = characters.collect();
    HeaderValue::try_from(format!("299 flotilla \"{text}\""))
        .expect("invariant: all characters are visible ASCII")
}
