//! Quotas: limits on what one principal can use.

use flotilla_config::{QuotaKind, QuotaLimits};
use flotilla_protocol::v1;
use flotilla_types::NodeId;

use super::{Admin, FieldChange, TopicChangeKind};
use crate::ClientError;
use crate::core::Repeat;

/// The limits that are set for a principal, or as a default.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Quota {
    /// `key:NAME`, `token:NAME`, `certificate:NAME`, `anonymous`, or a default: `key:*`, `token:*`, `certificate:*` or `*`.
    /// Each limit comes from the most specific quota that has it.
    pub principal: String,
    pub limits: QuotaLimits,
    /// Set by nodes: why the quota currently limits nobody, or not completely.
    pub warning: Option<String>,
}

/// A change of one quota. Its other limits stay.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuotaUpdate {
    /// As in [`Quota::principal`].
    pub principal: String,
    pub set: QuotaLimits,
    pub unset: Vec<QuotaKind>,
}

/// Options for changing quotas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuotaOptions {
    /// Check the change without making it.
    pub dry_run: bool,
    /// Accept limits for an API key that does not exist, and for an administrator.
    pub force: bool,
}

/// The limits that apply to a principal, and how much it uses.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuotaUsage {
    pub principal: String,
    /// No quota applies to an administrator.
    pub is_administrator: bool,
    pub uses: Vec<QuotaUse>,
    /// The nodes that did not report. The use can be higher than shown.
    pub missing_nodes: Vec<NodeId>,
    /// The largest things that count against `stored_bytes`, the largest first.
    pub stored: Vec<StoredItem>,
}

/// Something that counts against the quota `stored_bytes`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredItem {
    /// `topic`, `subscription` (records that it holds back), `scheduled` or `failed-scheduled`.
    pub kind: String,
    /// Empty for scheduled messages.
    pub name: String,
    pub bytes: u64,
    /// Others can write to it too, so it does not count against writes to other topics.
    pub is_shared: bool,
}

/// The use of one kind of quota.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuotaUse {
    pub kind: QuotaKind,
    pub limit: Option<u64>,
    /// The principal or the default whose quota sets the limit.
    pub set_by: Option<String>,
    /// For a limit of each node, the use on the busiest node. Rates are averages of the last 10 seconds.
    pub used: u64,
}

/// What a manifest changes, or would change, of the quotas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuotaChanges {
    pub changes: Vec<QuotaChange>,
    /// Number of quotas that the manifest names and that are unchanged.
    pub unchanged: u32,
}

/// The changes to one quota.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuotaChange {
    pub principal: String,
    pub kind: TopicChangeKind,
    pub fields: Vec<FieldChange>,
    /// As in [`Quota::warning`].
    pub warning: Option<String>,
}

impl Quota {
    pub fn new(principal: impl Into<String>, limits: QuotaLimits) -> Self {
        Self {
            principal: principal.into(),
            limits,
            warning: None,
        }
    }

    pub(super) fn to_message(&self) -> v1::Quota {
        v1::Quota {
            principal: self.principal.clone(),
            limits: self.limits.entries().collect(),
            warning: None,
        }
    }

    /// Limits that only a later release knows are left out.
    pub(super) fn read(message: v1::Quota) -> Self {
        let limits = message.limits.iter();
        let limits = limits.filter_map(|(key, value)| QuotaLimits::parse([(key, *value)]).ok());
        Self {
            limits: limits.fold(QuotaLimits::default(), QuotaLimits::or),
            principal: message.principal,
            warning: message.warning,
        }
    }
}

impl QuotaUpdate {
    pub fn new(principal: impl Into<String>, set: QuotaLimits, unset: Vec<QuotaKind>) -> Self {
        Self {
            principal: principal.into(),
            set,
            unset,
        }
    }

    /// Removes all limits.
    pub fn delete(principal: impl Into<String>) -> Self {
        Self::new(principal, QuotaLimits::default(), QuotaKind::ALL.to_vec())
    }
}

impl QuotaOptions {
    #[must_use]
    pub const fn dry_run(self, dry_run: bool) -> Self {
        Self { dry_run, ..self }
    }

    #[must_use]
    pub const fn force(self, force: bool) -> Self {
        Self { force, ..self }
    }
}

impl Admin {
    /// Lists all quotas if the caller may describe access, and otherwise those that apply to it.
    pub async fn list_quotas(&self) -> Result<Vec<Quota>, ClientError> {
        let request = v1::ListQuotasRequest {};
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        Ok(response.quotas.into_iter().map(Quota::read).collect())
    }

    /// Sets and removes limits atomically, and returns the resulting quotas. The caller must be allowed to alter access.
    ///
    /// ```no_run
    /// # use flotilla_client::{admin::*, *};
    /// # async fn example(admin: &Admin) -> Result<(), Box<dyn std::error::Error>> {
    /// let limits = QuotaLimits::default().with(QuotaKind::WriteRate, 10 << 20)?;
    /// let update = QuotaUpdate::new("key:shop", limits, Vec::new());
    /// admin.change_quotas(&[update], QuotaOptions::default()).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn change_quotas(
        &self,
        updates: &[QuotaUpdate],
        options: QuotaOptions,
    ) -> Result<Vec<Quota>, ClientError> {
        let updates = updates.iter().map(|update| v1::QuotaUpdate {
            principal: update.principal.clone(),
            set: update.set.entries().collect(),
            unset: update.unset.iter().map(ToString::to_string).collect(),
        });
        let request = v1::ChangeQuotasRequest {
            updates: updates.collect(),
            dry_run: options.dry_run,
            force: options.force,
        };
        let response = self.core.call(Repeat::IfDefinite, request).await?;
        Ok(response.quotas.into_iter().map(Quota::read).collect())
    }

    /// Returns the limits and the use of a principal, by default of the caller.
    pub async fn describe_quota_usage(
        &self,
        principal: Option<&str>,
    ) -> Result<QuotaUsage, ClientError> {
        let principal = principal.map(str::to_owned);
        let request = v1::DescribeQuotaUsageRequest { principal };
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        let uses = response.uses.into_iter().filter_map(|one| {
            Some(QuotaUse {
                kind: QuotaKind::parse(&one.key).ok()?,
                limit: one.limit,
                set_by: one.set_by,
                used: one.used,
            })
        });
        let stored = response.stored.into_iter().map(|item| StoredItem {
            kind: item.kind,
            name: item.name,
            bytes: item.bytes,
            is_shared: item.is_shared,
        });
        Ok(QuotaUsage {
            stored: stored.collect(),
            principal: response.principal,
            is_administrator: response.is_administrator,
            uses: uses.collect(),
            missing_nodes: response
                .missing_node_ids
                .into_iter()
                .map(NodeId::new)
                .collect(),
        })
    }
}
