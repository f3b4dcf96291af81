//! The quotas of a cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_config::{QuotaKind, QuotaLimits, QuotaSubject};
use flotilla_types::Principal;

use crate::limits::QUOTAS_MAX;
use crate::metadata::apply::Effect;
use crate::metadata::{
    FormatLevel, MetadataChange, MetadataOutcome, MetadataRejection, MetadataState,
};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuotaTable {
    pub(super) version: u64,
    /// None of the values is empty.
    pub(super) quotas: BTreeMap<QuotaSubject, QuotaLimits>,
}

/// A change of one quota. Other limits of it stay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaUpdate {
    pub subject: QuotaSubject,
    pub set: QuotaLimits,
    pub unset: Vec<QuotaKind>,
}

impl QuotaTable {
    /// The format level of quotas, and of the creators of topics.
    pub const LEVEL: FormatLevel = FormatLevel::new(2);

    /// Increases with every change. 0 if there has never been a quota.
    pub fn version(&self) -> u64 {
        self.version
    }

    pub fn is_empty(&self) -> bool {
        self.quotas.is_empty()
    }

    /// The defaults first.
    pub fn iter(&self) -> impl Iterator<Item = (&QuotaSubject, QuotaLimits)> {
        self.quotas
            .iter()
            .map(|(subject, limits)| (subject, *limits))
    }

    /// The limits that are set for exactly this subject.
    pub fn get(&self, subject: &QuotaSubject) -> QuotaLimits {
        self.quotas.get(subject).copied().unwrap_or_default()
    }

    /// Each limit comes from the most specific quota that has it.
    pub fn limits_of(&self, principal: &Principal) -> QuotaLimits {
        if self.is_empty() {
            return QuotaLimits::default();
        }
        let subjects = QuotaSubject::all_of(principal);
        let limits = subjects.iter().map(|subject| self.get(subject));
        limits.fold(QuotaLimits::default(), QuotaLimits::or)
    }
}

impl QuotaUpdate {
    /// The limits after the update.
    pub fn applied_to(&self, before: QuotaLimits) -> QuotaLimits {
        let unset = self.unset.iter();
        self.set
            .or(unset.fold(before, |limits, kind| limits.without(*kind)))
    }
}

impl MetadataState {
    pub fn quotas(&self) -> &Arc<QuotaTable> {
        &self.quotas
    }

    /// An update that changes nothing is not an error, so that a request without a response can be repeated.
    pub(in crate::metadata) fn change_quotas(&mut self, updates: &[QuotaUpdate]) -> Effect {
        let mut quotas = self.quotas.quotas.clone();
        for update in updates {
            let limits = update.applied_to(quotas.remove(&update.subject).unwrap_or_default());
            if !limits.is_empty() {
                quotas.insert(update.subject.clone(), limits);
            }
        }
        if quotas.len() > QUOTAS_MAX {
            let quotas = quotas.len();
            return Err(MetadataRejection::TooManyQuotas { quotas });
        }
        if quotas == self.quotas.quotas {
            return Ok((MetadataOutcome::DoneTogether, None));
        }
        let version = self.quotas.version.saturating_add(1);
        self.quotas = Arc::new(QuotaTable { version, quotas });
        Ok((MetadataOutcome::DoneTogether, Some(MetadataChange::Access)))
    }
}
