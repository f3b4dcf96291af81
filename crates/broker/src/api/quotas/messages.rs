//! Converts quotas from and to API messages.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use flotilla_config::{QuotaError, QuotaKind, QuotaLimits, QuotaSubject};
use flotilla_protocol::{ApiError, v1};
use flotilla_state::limits::QUOTAS_MAX;
use flotilla_state::metadata::QuotaUpdate;
use flotilla_types::{ErrorCode, PrincipalKind};

use crate::core::errors;
use crate::core::node::Node;
use crate::core::quotas::is_exempt;

/// Why a quota, or a part of it, currently limits nobody.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Idle {
    Administrator,
    UnknownKey,
    NoAuthentication,
    ConnectionsWithoutAuthentication,
}

impl Idle {
    pub(crate) fn of(node: &Node, subject: &QuotaSubject, limits: QuotaLimits) -> Option<Self> {
        if limits.is_empty() {
            return None;
        }
        let Some(authenticator) = &node.authenticator else {
            let applies = match subject {
                QuotaSubject::One(principal) => principal.kind() == PrincipalKind::Anonymous,
                QuotaSubject::Kind(_) => false,
                QuotaSubject::Everyone => true,
            };
            let connections = limits.get(QuotaKind::Connections);
            return match applies {
                true => connections.map(|_| Self::ConnectionsWithoutAuthentication),
                false => Some(Self::NoAuthentication),
            };
        };
        match subject {
            QuotaSubject::One(one) if authenticator.has_lost_key(one) => Some(Self::UnknownKey),
            QuotaSubject::One(one) if is_exempt(node, one) => Some(Self::Administrator),
            _ => None,
        }
    }

    /// The error for a request that is not forced. Quotas can be prepared before authentication is turned on.
    pub(super) fn refusal(self, subject: &QuotaSubject) -> Option<ApiError> {
        let code = match self {
            Self::Administrator => ErrorCode::InvalidArgument,
            Self::UnknownKey => ErrorCode::UnknownKey,
            Self::NoAuthentication | Self::ConnectionsWithoutAuthentication => return None,
        };
        let message = format!(
            "a quota for {subject} would limit nobody, because {self}: correct the name, or force the change"
        );
        Some(ApiError::new(code, message))
    }
}

impl fmt::Display for Idle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Administrator => "quotas do not apply to a principal that may alter access",
            Self::UnknownKey => "there is no API key with this name",
            Self::NoAuthentication => "auth.enabled is off, so every client is anonymous",
            Self::ConnectionsWithoutAuthentication => {
                "connections are not limited while auth.enabled is off"
            }
        })
    }
}

pub(crate) fn write_quota(node: &Node, subject: &QuotaSubject, limits: QuotaLimits) -> v1::Quota {
    v1::Quota {
        principal: subject.to_string(),
        limits: limits.entries().collect(),
        warning: Idle::of(node, subject, limits).map(|idle| idle.to_string()),
    }
}

/// Reads complete quotas, as in a manifest.
pub(crate) fn read_quotas(
    quotas: Vec<v1::Quota>,
) -> Result<BTreeMap<QuotaSubject, QuotaLimits>, ApiError> {
    let updates = quotas.into_iter().map(|quota| v1::QuotaUpdate {
        principal: quota.principal,
        set: quota.limits,
        unset: Vec::new(),
    });
    let updates = read_updates(updates.collect())?.into_iter();
    Ok(updates.map(|update| (update.subject, update.set)).collect())
}

pub(super) fn read_updates(messages: Vec<v1::QuotaUpdate>) -> Result<Vec<QuotaUpdate>, ApiError> {
    if messages.len() > QUOTAS_MAX {
        let count = messages.len();
        return Err(errors::invalid(format!(
            "the request has {count} quotas; the maximum is {QUOTAS_MAX}"
        )));
    }
    let mut seen = BTreeSet::new();
    let read = |message: v1::QuotaUpdate| {
        let subject = QuotaSubject::parse(&message.principal);
        let subject = subject.map_err(|error| errors::invalid(error.to_string()))?;
        let invalid =
            |problem: &dyn fmt::Display| errors::invalid(format!("quota of {subject}: {problem}"));
        let set = QuotaLimits::parse(message.set).map_err(|error| invalid(&error))?;
        let unset: Result<BTreeSet<_>, QuotaError> = message
            .unset
            .iter()
            .map(|key| QuotaKind::parse(key))
            .collect();
        let unset = unset.map_err(|error| invalid(&error))?;
        if let Some(kind) = unset.iter().find(|kind| set.get(**kind).is_some()) {
            return Err(invalid(&format_args!("{kind} is both set and removed")));
        }
        if set.is_empty() && unset.is_empty() {
            return Err(invalid(&"it has no limits: name at least one"));
        }
        if !seen.insert(subject.clone()) {
            return Err(invalid(&"it occurs twice: remove one of them"));
        }
        let unset = unset.into_iter().collect();
        Ok(QuotaUpdate {
            subject,
            set,
            unset,
        })
    };
    messages.into_iter().map(read).collect()
}
