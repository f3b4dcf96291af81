//! A header that every request of a subscription has.

use std::fmt;

use crate::SubscriptionSecret;

/// Headers that describe the message or the connection. With `Host`, a request could also reach another server behind the
/// same address.
const RESERVED: [&str; 15] = [
    "connection",
    "content-encoding",
    "content-length",
    "content-type",
    "expect",
    "host",
    "keep-alive",
    "proxy",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "webhook-id",
    "webhook-signature",
    "webhook-timestamp",
];
const RESERVED_PREFIXES: [&str; 3] = ["ce-", "proxy-", "x-kb-"];

/// `NAME=SECRET`. The value is treated as a secret, because it is often an API key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FixedHeader {
    pub name: String,
    pub value: SubscriptionSecret,
}

impl FixedHeader {
    /// Also reads `NAME: SECRET`, as curl does.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (name, value) = text.split_once(['=', ':'])?;
        let name = name.trim();
        let lower = name.to_ascii_lowercase();
        let is_fit = !name.is_empty()
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
            // A reference without a name is a mistake.
            && !["env", "file"].contains(&name)
            && !RESERVED.contains(&lower.as_str())
            && !RESERVED_PREFIXES.iter().any(|prefix| lower.starts_with(prefix));
        let value = SubscriptionSecret::parse_phrase(value).filter(|_| is_fit)?;
        let name = name.to_owned();
        Some(Self { name, value })
    }
}

impl fmt::Display for FixedHeader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.value)
    }
}
