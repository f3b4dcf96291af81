//! Principals: the identities of callers.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::kafka_acl::CallContext;
use crate::limits::{
    PRINCIPAL_CLAIM_BYTES_MAX, PRINCIPAL_CLAIMS_MAX, PRINCIPAL_NAME_BYTES_MAX, PRINCIPAL_SCOPES_MAX,
};

/// How a caller authenticated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PrincipalKind {
    /// Not authenticated.
    Anonymous,
    /// With an API key of the cluster.
    Key,
    /// With a TLS client certificate.
    Certificate,
    /// With a token of an issuer that the cluster trusts.
    Token,
    /// A node of the cluster, calling on its own behalf.
    Node,
}

/// The identity of a caller: how it authenticated, its name, and the scopes and claims of its token. Cheap to
/// clone.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Principal(Arc<Facts>, Attachment);

/// The context of the present call. It is no part of the identity: it is not stored, and comparisons ignore it.
#[derive(Clone, Default)]
struct Attachment(Option<Arc<CallContext>>);

#[derive(PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Facts {
    kind: PrincipalKind,
    name: String,
    scopes: BTreeSet<String>,
    claims: BTreeMap<String, String>,
}

/// Why a principal is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PrincipalError {
    #[error(
        "the name of a principal must have 1 to {PRINCIPAL_NAME_BYTES_MAX} bytes, without spaces and control characters"
    )]
    Name,
    #[error("a principal must have the form token:NAME, key:NAME, certificate:NAME or anonymous")]
    Unreadable,
}

impl PrincipalKind {
    pub const ALL: &'static [Self] = &[
        Self::Anonymous,
        Self::Key,
        Self::Certificate,
        Self::Token,
        Self::Node,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Anonymous => "anonymous",
            Self::Key => "key",
            Self::Certificate => "certificate",
            Self::Token => "token",
            Self::Node => "node",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.as_str() == text)
    }
}

impl Principal {
    /// The name of the owner of a subscription or a connector that belongs to no single principal.
    pub const ADMINISTRATORS: &'static str = "administrators";

    /// A caller that is not authenticated.
    pub fn anonymous() -> Self {
        Self::of(PrincipalKind::Anonymous, String::new())
    }

    /// A node of the cluster. It may perform every operation.
    pub fn node() -> Self {
        Self::of(PrincipalKind::Node, String::new())
    }

    /// A principal of a kind that has names.
    pub fn named(kind: PrincipalKind, name: &str) -> Result<Self, PrincipalError> {
        let is_printable = |c: char| !c.is_control() && !c.is_whitespace();
        let has_name = (1..=PRINCIPAL_NAME_BYTES_MAX).contains(&name.len());
        if !has_name || !name.chars().all(is_printable) {
            return Err(PrincipalError::Name);
        }
        Ok(Self::of(kind, name.to_owned()))
    }

    fn of(kind: PrincipalKind, name: String) -> Self {
        Self(
            Arc::new(Facts {
                kind,
                name,
                scopes: BTreeSet::new(),
                claims: BTreeMap::new(),
            }),
            Attachment::default(),
        )
    }

    /// Parses the form that [`Display`](fmt::Display) writes.
    pub fn parse(text: &str) -> Result<Self, PrincipalError> {
        match text.split_once(':') {
            None if text == PrincipalKind::Anonymous.as_str() => Ok(Self::anonymous()),
            Some((kind, name)) => match PrincipalKind::parse(kind) {
                None | Some(PrincipalKind::Anonymous | PrincipalKind::Node) => {
                    Err(PrincipalError::Unreadable)
                }
                Some(kind) => Self::named(kind, name),
            },
            None => Err(PrincipalError::Unreadable),
        }
    }

    /// Adds the scopes and claims of a token. Those beyond the limits are dropped. That is safe, because scopes
    /// and claims only ever grant access.
    #[must_use]
    pub fn with_facts(
        &self,
        scopes: impl IntoIterator<Item = String>,
        claims: impl IntoIterator<Item = (String, String)>,
    ) -> Self {
        let fits = |text: &str| (1..=PRINCIPAL_CLAIM_BYTES_MAX).contains(&text.len());
        let scopes = scopes.into_iter().filter(|scope| fits(scope));
        let claims = claims
            .into_iter()
            .filter(|(name, value)| fits(name) && fits(value));
        Self(
            Arc::new(Facts {
                kind: self.0.kind,
                name: self.0.name.clone(),
                scopes: scopes.take(PRINCIPAL_SCOPES_MAX).collect(),
                claims: claims.take(PRINCIPAL_CLAIMS_MAX).collect(),
            }),
            Attachment::default(),
        )
    }

    /// The same principal as the caller of a request. [`Self::with_facts`] removes the context again.
    #[doc(hidden)]
    #[must_use]
    pub fn in_context(&self, context: CallContext) -> Self {
        Self(Arc::clone(&self.0), Attachment(Some(Arc::new(context))))
    }

    #[doc(hidden)]
    #[must_use]
    pub fn without_context(&self) -> Self {
        Self(Arc::clone(&self.0), Attachment::default())
    }

    /// `None` for a principal that is not calling, such as the owner of a subscription.
    #[doc(hidden)]
    pub fn context(&self) -> Option<CallContext> {
        self.1.0.as_deref().copied()
    }

    pub fn kind(&self) -> PrincipalKind {
        self.0.kind
    }

    /// The name. Empty for kinds without names.
    pub fn name(&self) -> &str {
        &self.0.name
    }

    pub fn has_scope(&self, scope: &str) -> bool {
        self.0.scopes.contains(scope)
    }

    pub fn scopes(&self) -> impl Iterator<Item = &str> {
        self.0.scopes.iter().map(String::as_str)
    }

    pub fn claim(&self, name: &str) -> Option<&str> {
        self.0.claims.get(name).map(String::as_str)
    }

    pub fn claims(&self) -> impl Iterator<Item = (&str, &str)> {
        let claims = self.0.claims.iter();
        claims.map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

impl PartialEq for Attachment {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Attachment {}

impl PartialOrd for Attachment {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Attachment {
    fn cmp(&self, _: &Self) -> Ordering {
        Ordering::Equal
    }
}

impl Hash for Attachment {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.kind.as_str())?;
        match self.0.name.as_str() {
            "" => Ok(()),
            name => write!(f, ":{name}"),
        }
    }
}

impl fmt::Debug for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn principal_round_trips() {
        for text in ["anonymous", "token:weather", "key:ci", "certificate:CN=a:b"] {
            assert_eq!(Principal::parse(text).unwrap().to_string(), text);
        }
    }

    #[test]
    fn parsed_principal_is_never_a_node() {
        for text in ["node", "node:1", "", "token", "token:", "key:a b", "root:x"] {
            assert!(Principal::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn oversized_claims_are_dropped() {
        let many = (0..100).map(|n| (format!("claim{n:03}"), "x".to_owned()));
        let long = ("x".repeat(PRINCIPAL_CLAIM_BYTES_MAX + 1), "x".to_owned());
        let principal = Principal::parse("token:a").unwrap();
        let principal = principal.with_facts([], std::iter::once(long).chain(many));
        assert_eq!(principal.claims().count(), PRINCIPAL_CLAIMS_MAX);
        assert_eq!(principal.claim("claim000"), Some("x"));
    }
}
