//! The owners of subscriptions and connectors, and the effect that changes of rules and keys have on them.

use std::collections::BTreeSet;

use flotilla_protocol::v1::set_owner_request::Work;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{ErrorCode, Principal, PrincipalKind, WorkName};

use super::Admin;
use crate::ClientError;
use crate::core::Repeat;

/// The owner of a subscription or a connector, with whose rights the work is done.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkOwner {
    /// A principal, or `administrators`.
    pub name: String,
    /// Why the work is stopped, and what to do. `None` if the owner has the rights that the work needs.
    pub refusal: Option<String>,
    /// Access rules that the work needs and that the owner lacks. Work of an earlier release goes on without some of them.
    pub missing_rules: Vec<String>,
    pub(crate) rights: OwnerRights,
}

/// What a node needs to do the work with the rights of its owner.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(
    not(feature = "internal"),
    allow(unreachable_pub, reason = "only the module `internal` exports it")
)]
pub struct OwnerRights {
    /// `None` for the administrators. Only nodes get its scopes and claims, and the other fields.
    pub principal: Option<Principal>,
    /// False if the work may use all secrets and any dead-letter topic.
    pub is_restricted: bool,
    /// The secrets that restricted work may read.
    pub secrets: BTreeSet<String>,
    /// Changes when the rights of the owner may have changed.
    pub access_version: u64,
}

/// A subscription or a connector with its owner.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Owned<T, D = ()> {
    pub work: T,
    /// What the released type of `work` has no fields for.
    pub details: D,
    pub owner: WorkOwner,
}

/// The owner that work is to get. By default the caller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewOwner {
    /// A single principal in the form of a rule, or `administrators`.
    pub name: Option<String>,
    /// Of the owner's token.
    pub scopes: Vec<String>,
    pub claims: Vec<(String, String)>,
}

/// A change of access rules or API keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct AccessChange {
    pub grant: Vec<String>,
    pub revoke: Vec<String>,
    pub create_key: Option<String>,
    pub delete_key: Option<String>,
}

/// What an [`AccessChange`] would do to subscriptions and connectors.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct AccessPreview {
    /// The work that would lose a right that it needs.
    pub stops: Vec<StoppedWork>,
    /// Other effects that may not be intended.
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoppedWork {
    /// `subscription` or `connector`.
    pub kind: String,
    pub name: String,
    pub owner: String,
    pub reason: String,
}

impl Admin {
    /// Gives a subscription another owner, which must have the rights that it needs.
    pub async fn set_subscription_owner(
        &self,
        name: &WorkName,
        owner: NewOwner,
    ) -> Result<WorkOwner, ClientError> {
        self.set_owner(Work::Subscription(name.to_string()), owner)
            .await
    }

    /// Gives a connector another owner, which must have the rights that it needs.
    pub async fn set_connector_owner(
        &self,
        name: &WorkName,
        owner: NewOwner,
    ) -> Result<WorkOwner, ClientError> {
        self.set_owner(Work::Connector(name.to_string()), owner)
            .await
    }

    /// Tells which subscriptions and connectors a change would stop. Changes nothing. `None` if the node that responded
    /// runs an earlier release.
    pub async fn preview_access_change(
        &self,
        change: AccessChange,
    ) -> Result<Option<AccessPreview>, ClientError> {
        let request = v1::PreviewAccessChangeRequest {
            grant: change.grant,
            revoke: change.revoke,
            create_key: change.create_key,
            delete_key: change.delete_key,
        };
        let response = self
            .core
            .call_if_supported(Repeat::ReadOnly, request)
            .await?;
        Ok(response.map(|response| AccessPreview {
            stops: response.stops.into_iter().map(StoppedWork::read).collect(),
            warnings: response.warnings,
        }))
    }

    async fn set_owner(&self, work: Work, owner: NewOwner) -> Result<WorkOwner, ClientError> {
        let request = v1::SetOwnerRequest {
            work: Some(work),
            owner: owner.name,
            scopes: owner.scopes,
            claims: owner.claims.into_iter().collect(),
        };
        let response = self
            .core
            .call_if_supported(Repeat::Always, request)
            .await?
            .ok_or_else(|| {
                let message =
                    "the node runs an earlier release, which cannot change owners: upgrade it";
                ApiError::new(ErrorCode::InvalidArgument, message)
            })?;
        let owner = response
            .owner
            .ok_or_else(|| ClientError::missing("the owner"))?;
        Ok(WorkOwner::read(Some(owner), ""))
    }
}

impl WorkOwner {
    /// The name of the owner, from the field `creator` of a subscription or a connector.
    pub fn name_of(creator: &str) -> &str {
        if creator == PrincipalKind::Node.as_str() {
            Principal::ADMINISTRATORS
        } else {
            creator
        }
    }

    /// Nodes of earlier releases send only the creator.
    pub(super) fn read(owner: Option<v1::WorkOwner>, creator: &str) -> Self {
        let owner = owner.unwrap_or_else(|| v1::WorkOwner {
            name: Self::name_of(creator).to_owned(),
            ..v1::WorkOwner::default()
        });
        let principal = (owner.name != Principal::ADMINISTRATORS).then(|| {
            let named = Principal::parse(&owner.name).unwrap_or_else(|_| Principal::anonymous());
            named.with_facts(owner.scopes, owner.claims)
        });
        Self {
            name: owner.name,
            refusal: owner.refusal,
            missing_rules: owner.missing_rules,
            rights: OwnerRights {
                principal,
                is_restricted: owner.is_restricted,
                secrets: owner.secrets.into_iter().collect(),
                access_version: owner.access_version,
            },
        }
    }
}

impl StoppedWork {
    fn read(work: v1::StoppedWork) -> Self {
        Self {
            kind: work.kind,
            name: work.name,
            owner: work.owner,
            reason: work.reason,
        }
    }
}

pub(crate) fn without_owners<T, D>(all: Vec<Owned<T, D>>) -> Vec<T> {
    all.into_iter().map(|owned| owned.work).collect()
}
