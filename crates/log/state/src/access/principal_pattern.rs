//! The principals to which an access rule applies.

use std::borrow::Cow;
use std::fmt;

use flotilla_types::limits::PRINCIPAL_CLAIM_BYTES_MAX;
use flotilla_types::{Principal, PrincipalKind, kafka_user};

use super::AccessRuleError;

/// One or several principals. Nodes are not included, because they need no rules.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PrincipalPattern(pub(super) Subject);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Subject {
    /// Not authenticated.
    Anonymous,
    /// Authenticated with any method.
    Proven,
    /// Authenticated with this method.
    Kind(PrincipalKind),
    /// Authenticated with a token that has this scope.
    Scope(String),
    /// With this name, or with the subject after `user=`.
    Named(PrincipalKind, String),
}

impl PrincipalPattern {
    /// Parses the output of [`Display`](fmt::Display).
    pub fn parse(text: &str) -> Result<Self, AccessRuleError> {
        let (kind, name) = match text.split_once(':') {
            Some(parts) => parts,
            None if text == "*" => return Ok(Self(Subject::Proven)),
            None if text == PrincipalKind::Anonymous.as_str() => {
                return Ok(Self(Subject::Anonymous));
            }
            None => return Err(unknown_principal(text)),
        };
        if kind == "scope" {
            return parse_scope(name).map(|scope| Self(Subject::Scope(scope)));
        }
        let kind = match PrincipalKind::parse(kind) {
            None | Some(PrincipalKind::Anonymous) => return Err(unknown_principal(text)),
            Some(PrincipalKind::Node) => return Err(AccessRuleError::Node),
            Some(kind) => kind,
        };
        if name == "*" {
            return Ok(Self(Subject::Kind(kind)));
        }
        refuse_wildcard(name)?;
        Principal::named(kind, name)?;
        Ok(Self(Subject::Named(kind, name.to_owned())))
    }

    pub fn matches(&self, principal: &Principal) -> bool {
        let kind = principal.kind();
        match &self.0 {
            Subject::Anonymous => kind == PrincipalKind::Anonymous,
            Subject::Proven => kind != PrincipalKind::Anonymous,
            Subject::Kind(wanted) => kind == *wanted,
            Subject::Scope(scope) => kind == PrincipalKind::Token && principal.has_scope(scope),
            Subject::Named(wanted, name) => {
                kind == *wanted
                    && match self.kafka_user() {
                        Some((_, user)) => kafka_user::of(principal) == Some(&*user),
                        None => principal.name() == name,
                    }
            }
        }
    }

    /// The method and the user, if the pattern names a caller as Kafka does.
    pub(super) fn kafka_user(&self) -> Option<(PrincipalKind, Cow<'_, str>)> {
        let Subject::Named(kind, name) = &self.0 else {
            return None;
        };
        Some((*kind, kafka_user::from_rule_principal(*kind, name)?))
    }

    /// Whether the pattern may mean this principal although it does not match. Kafka can be set up to name a caller by its
    /// client id or common name. The subject of a certificate is not known if an earlier release has authenticated it, or if
    /// it was given work by name.
    pub(super) fn may_mean(&self, principal: &Principal) -> bool {
        let Some((kind, user)) = self.kafka_user() else {
            return false;
        };
        let has_common_name =
            || kafka_user::common_names(&user).any(|name| name == principal.name());
        kind == principal.kind()
            && (user == principal.name()
                || (kafka_user::of(principal).is_none() && has_common_name()))
    }
}

fn parse_scope(text: &str) -> Result<String, AccessRuleError> {
    refuse_wildcard(text)?;
    let is_printable = |c: char| !c.is_control() && !c.is_whitespace();
    let has_length = (1..=PRINCIPAL_CLAIM_BYTES_MAX).contains(&text.len());
    if !has_length || !text.chars().all(is_printable) {
        return Err(AccessRuleError::Scope);
    }
    Ok(text.to_owned())
}

/// Refuses a wildcard within a name. Such a rule would look as if it applied to several principals, but would match
/// none.
fn refuse_wildcard(name: &str) -> Result<(), AccessRuleError> {
    if name.contains('*') {
        return Err(AccessRuleError::PrincipalWildcard {
            found: name.to_owned(),
        });
    }
    Ok(())
}

fn unknown_principal(found: &str) -> AccessRuleError {
    AccessRuleError::UnknownPrincipal {
        found: found.to_owned(),
    }
}

impl fmt::Display for PrincipalPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Subject::Anonymous => f.write_str(PrincipalKind::Anonymous.as_str()),
            Subject::Proven => f.write_str("*"),
            Subject::Kind(kind) => write!(f, "{}:*", kind.as_str()),
            Subject::Scope(scope) => write!(f, "scope:{scope}"),
            Subject::Named(kind, name) => write!(f, "{}:{name}", kind.as_str()),
        }
    }
}

impl fmt::Debug for PrincipalPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
