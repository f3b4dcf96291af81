//! The owner of a piece of work, and its encoding in commands and images.

use std::collections::BTreeMap;

use flotilla_types::{Principal, PrincipalKind};
use minicbor::{Decode, Encode};

use crate::DecodeError;

/// The principal with whose rights work is done, and what it may do there without a rule. From format level 2 on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkOwner {
    /// With the scopes and claims of its token. A node stands for the administrators.
    pub principal: Principal,
    /// The principal that has written all encrypted secrets of the configuration. It can differ from the owner, because
    /// taking over work does not reveal its secrets.
    pub secrets_author: Option<String>,
    /// Whether the dead-letter topic was created together with the subscription.
    pub has_created_dead_letters: bool,
}

#[derive(Encode, Decode)]
pub(in crate::metadata) struct OwnerBody {
    #[n(0)]
    principal: String,
    #[n(1)]
    scopes: Vec<String>,
    #[n(2)]
    claims: BTreeMap<String, String>,
    #[n(3)]
    has_created_dead_letters: bool,
    #[n(4)]
    secrets_author: Option<String>,
}

impl OwnerBody {
    pub(super) fn of(owner: &WorkOwner) -> Self {
        let claims = owner.principal.claims();
        Self {
            principal: owner.principal.to_string(),
            scopes: owner.principal.scopes().map(str::to_owned).collect(),
            claims: claims
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            has_created_dead_letters: owner.has_created_dead_letters,
            secrets_author: owner.secrets_author.clone(),
        }
    }

    pub(super) fn read(self, what: &'static str) -> Result<WorkOwner, DecodeError> {
        let principal = if self.principal == PrincipalKind::Node.as_str() {
            Principal::node()
        } else {
            Principal::parse(&self.principal).map_err(|_| DecodeError::Contradiction {
                what,
                contradiction: "the owner of work is not a principal",
            })?
        };
        Ok(WorkOwner {
            principal: principal.with_facts(self.scopes, self.claims),
            secrets_author: self.secrets_author,
            has_created_dead_letters: self.has_created_dead_letters,
        })
    }
}
