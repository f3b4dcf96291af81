//! Quotas: the limits that can be set, and the principals to which they apply.

use std::fmt;
use std::num::NonZeroU64;

use flotilla_types::{Principal, PrincipalKind};

use crate::limits::QUOTA_VALUE_MAX;

use crate::units::{read_bytes, whole_number};

/// Longer input is cut in error messages.
const SHOWN_BYTES_MAX: usize = 100;

/// What a quota limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum QuotaKind {
    /// Bytes written per second, on each node.
    WriteRate,
    /// Bytes read per second, on each node.
    ReadRate,
    /// Requests per second, on each node.
    RequestRate,
    /// Open connections to each node.
    Connections,
    /// Partitions of the principal's topics.
    Partitions,
    /// Size of one replica of the principal's topics, in bytes.
    StoredBytes,
}

/// A value for some kinds of quota. The others are not limited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuotaLimits([Option<NonZeroU64>; QuotaKind::ALL.len()]);

/// The principals to which a quota applies. Each of them has the whole quota for itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaSubject {
    /// `*`: all principals, including `anonymous`.
    Everyone,
    /// `key:*`, `token:*` or `certificate:*`.
    Kind(PrincipalKind),
    /// One principal, without scopes and claims.
    One(Principal),
}

/// Why a quota is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum QuotaError {
    #[error("unknown quota {found:?}: write one of {}", keys())]
    UnknownKind { found: String },
    #[error(
        "{kind} cannot be 0: the minimum is 1. To lift the limit, remove it. To block a principal, revoke its access rules"
    )]
    Zero { kind: QuotaKind },
    #[error("{kind} is {value}, but must be at most {QUOTA_VALUE_MAX}")]
    TooLarge { kind: QuotaKind, value: u64 },
    #[error(
        "a quota cannot be for {found:?}: write key:NAME, token:NAME or certificate:NAME, one of them with * as the whole \
         name, anonymous, or * for all principals"
    )]
    Subject { found: String },
}

impl QuotaKind {
    pub const ALL: &'static [Self] = &[
        Self::WriteRate,
        Self::ReadRate,
        Self::RequestRate,
        Self::Connections,
        Self::Partitions,
        Self::StoredBytes,
    ];

    /// The key in the API, in topics files and in metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::WriteRate => "write_bytes_per_second",
            Self::ReadRate => "read_bytes_per_second",
            Self::RequestRate => "requests_per_second",
            Self::Connections => "connections",
            Self::Partitions => "partitions",
            Self::StoredBytes => "stored_bytes",
        }
    }

    pub fn parse(text: &str) -> Result<Self, QuotaError> {
        let kind = Self::ALL.iter().find(|kind| kind.as_str() == text);
        kind.copied()
            .ok_or_else(|| QuotaError::UnknownKind { found: cut(text) })
    }

    /// Whether the unit is bytes, or bytes per second.
    pub const fn counts_bytes(self) -> bool {
        matches!(self, Self::WriteRate | Self::ReadRate | Self::StoredBytes)
    }

    /// Reads a limit. Bytes can have a unit.
    pub fn read(self, text: &str) -> Option<u64> {
        if self.counts_bytes() {
            read_bytes(text)
        } else {
            whole_number(text)?.try_into().ok()
        }
    }

    /// What [`Self::read`] accepts, for error messages.
    pub const fn expected(self) -> &'static str {
        if self.counts_bytes() {
            "expected bytes such as 1000, 64KiB or 1MiB"
        } else {
            "expected a whole number from 1"
        }
    }

    /// Whether each node enforces the whole limit, instead of the cluster.
    pub const fn is_per_node(self) -> bool {
        !matches!(self, Self::Partitions | Self::StoredBytes)
    }
}

impl QuotaLimits {
    /// Reads keys with their values.
    pub fn parse<K: AsRef<str>>(
        entries: impl IntoIterator<Item = (K, u64)>,
    ) -> Result<Self, QuotaError> {
        let mut entries = entries.into_iter();
        entries.try_fold(Self::default(), |limits, (key, value)| {
            limits.with(QuotaKind::parse(key.as_ref())?, value)
        })
    }

    pub fn get(&self, kind: QuotaKind) -> Option<u64> {
        self.0[kind as usize].map(NonZeroU64::get)
    }

    /// Sets one limit.
    pub fn with(mut self, kind: QuotaKind, value: u64) -> Result<Self, QuotaError> {
        if value > QUOTA_VALUE_MAX {
            return Err(QuotaError::TooLarge { kind, value });
        }
        self.0[kind as usize] = Some(NonZeroU64::new(value).ok_or(QuotaError::Zero { kind })?);
        Ok(self)
    }

    /// Removes one limit.
    #[must_use]
    pub fn without(mut self, kind: QuotaKind) -> Self {
        self.0[kind as usize] = None;
        self
    }

    /// Takes the limits that are not set from `defaults`.
    #[must_use]
    pub fn or(self, defaults: Self) -> Self {
        Self(std::array::from_fn(|index| {
            self.0[index].or(defaults.0[index])
        }))
    }

    pub fn is_empty(&self) -> bool {
        self.0.iter().all(Option::is_none)
    }

    /// The limits that are set.
    pub fn iter(self) -> impl Iterator<Item = (QuotaKind, u64)> {
        let kinds = QuotaKind::ALL.iter();
        kinds.filter_map(move |kind| Some((*kind, self.get(*kind)?)))
    }

    /// The input of [`Self::parse`].
    pub fn entries(self) -> impl Iterator<Item = (String, u64)> {
        self.iter().map(|(kind, value)| (kind.to_string(), value))
    }
}

impl QuotaSubject {
    /// Parses the output of [`Display`](fmt::Display).
    pub fn parse(text: &str) -> Result<Self, QuotaError> {
        let subject = match text.strip_suffix(":*").map(PrincipalKind::parse) {
            _ if text == "*" => Some(Self::Everyone),
            Some(Some(PrincipalKind::Anonymous | PrincipalKind::Node)) => None,
            Some(Some(kind)) => Some(Self::Kind(kind)),
            // It would look like a pattern, and match nobody.
            _ if text.contains('*') => None,
            _ => Principal::parse(text).ok().map(Self::One),
        };
        subject.ok_or_else(|| QuotaError::Subject { found: cut(text) })
    }

    /// The subjects that include a principal, the most specific one first.
    pub fn all_of(principal: &Principal) -> [Self; 3] {
        [
            Self::One(principal.with_facts([], [])),
            Self::Kind(principal.kind()),
            Self::Everyone,
        ]
    }
}

impl fmt::Display for QuotaKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Display for QuotaSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Everyone => f.write_str("*"),
            Self::Kind(kind) => write!(f, "{}:*", kind.as_str()),
            Self::One(principal) => principal.fmt(f),
        }
    }
}

fn keys() -> String {
    let keys: Vec<_> = QuotaKind::ALL.iter().map(|kind| kind.as_str()).collect();
    keys.join(", ")
}

fn cut(text: &str) -> String {
    text[..text.floor_char_boundary(SHOWN_BYTES_MAX)].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_round_trip() {
        for text in ["*", "anonymous", "key:*", "token:shop", "certificate:a:b"] {
            assert_eq!(QuotaSubject::parse(text).unwrap().to_string(), text);
        }
    }

    #[test]
    fn subjects_that_match_nobody_are_refused() {
        for text in ["", "shop", "key:", "key:a*", "node:*", "scope:a", "a:*"] {
            assert!(QuotaSubject::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn limits_are_positive_and_exact_as_floats() {
        let parse = |value| QuotaLimits::parse([("partitions", value)]);
        assert!(matches!(parse(0), Err(QuotaError::Zero { .. })));
        assert!(parse(QUOTA_VALUE_MAX + 1).is_err());
        let limits = parse(QUOTA_VALUE_MAX).unwrap();
        assert_eq!(QuotaLimits::parse(limits.entries()), Ok(limits));
    }
}
