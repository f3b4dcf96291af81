//! The quotas in a backup.

use std::collections::BTreeMap;

use flotilla_client::admin::{Quota, QuotaOptions, QuotaUpdate};
use flotilla_client::{Admin, QuotaLimits};
use serde::{Deserialize, Serialize};

use crate::error::CommandError;

/// The limits of each principal, by key.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct SavedQuotas(BTreeMap<String, BTreeMap<String, u64>>);

impl SavedQuotas {
    pub(super) fn of<'a>(quotas: impl Iterator<Item = &'a Quota>) -> Self {
        let saved = quotas.map(|quota| (quota.principal.clone(), quota.limits.entries().collect()));
        Self(saved.collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Fails if a quota is invalid.
    pub(super) fn into_updates(self) -> Result<Vec<QuotaUpdate>, CommandError> {
        let updates = self.0.into_iter().map(|(principal, limits)| {
            let limits = QuotaLimits::parse(limits)
                .map_err(|error| CommandError::file(format!("the backup is damaged: {error}")))?;
            Ok(QuotaUpdate::new(principal, limits, Vec::new()))
        });
        updates.collect()
    }
}

pub(super) async fn restore(admin: &Admin, updates: &[QuotaUpdate]) -> Result<(), CommandError> {
    // A backup has no keys, so they may not exist yet.
    let restored = admin.change_quotas(updates, QuotaOptions::default().force(true));
    let restored = restored.await.map(drop);
    restored.map_err(CommandError::cluster("restore the quotas"))
}
