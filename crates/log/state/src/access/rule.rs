//! One access rule, in either of its two forms.

use std::fmt;

use flotilla_types::Principal;
use flotilla_types::kafka_acl::Acl;

use super::{AccessRuleError, NativeRule, ResourceKind, acls};

/// Both forms are stored, listed and revoked as text.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AccessRule {
    Native(NativeRule),
    /// An ACL of Kafka, as it was written. From format level 4 on.
    Kafka(Acl),
}

impl AccessRule {
    /// Parses the output of [`Display`](fmt::Display).
    pub fn parse(text: &str) -> Result<Self, AccessRuleError> {
        if Acl::is_meant_by(text) {
            Ok(Self::Kafka(Acl::parse(text)?))
        } else {
            NativeRule::parse(text).map(Self::Native)
        }
    }

    pub const fn native(&self) -> Option<&NativeRule> {
        match self {
            Self::Native(rule) => Some(rule),
            Self::Kafka(_) => None,
        }
    }

    pub const fn acl(&self) -> Option<&Acl> {
        match self {
            Self::Native(_) => None,
            Self::Kafka(acl) => Some(acl),
        }
    }

    pub fn is_denial(&self) -> bool {
        match self {
            Self::Native(rule) => rule.is_denial(),
            Self::Kafka(acl) => acl.is_denial(),
        }
    }

    /// Whether the rule is about this principal.
    pub fn applies_to(&self, principal: &Principal) -> bool {
        match self {
            Self::Native(rule) => rule.applies_to(principal),
            Self::Kafka(acl) => acls::applies_to(acl, principal),
        }
    }

    /// `None` for an ACL about something that does not exist here.
    pub fn resource_kind(&self) -> Option<ResourceKind> {
        match self {
            Self::Native(rule) => Some(rule.resource().kind()),
            Self::Kafka(acl) => acls::kind_of(acl.resource_type()),
        }
    }
}

impl fmt::Display for AccessRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Native(rule) => fmt::Display::fmt(rule, f),
            Self::Kafka(acl) => fmt::Display::fmt(acl, f),
        }
    }
}

impl fmt::Debug for AccessRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
