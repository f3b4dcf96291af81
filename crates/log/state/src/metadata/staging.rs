//! Transactions that are too large for one log entry. Their parts are stored without any effect, and the last part
//! executes all of them, or none.
//!
//! Only one transaction is stored at a time. It is dropped when another one begins, or when topics change, because it is
//! valid for one version of the topics. So a proposer that fails leaves nothing that must be cleaned up.

use std::sync::Arc;

use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::apply::Effect;
use super::command_body::read_together;
use super::{MetadataChange, MetadataCommand, MetadataOutcome, MetadataRejection, MetadataState};
use crate::DecodeError;
use crate::limits::TRANSACTION_PARTS_MAX;

/// One part of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionPart {
    /// A random number that all parts share.
    pub transaction: u64,
    /// From 0, without gaps.
    pub index: u32,
    pub is_last: bool,
    /// As in [`MetadataCommand::Together`].
    pub topics_version: u64,
    pub commands: Arc<[MetadataCommand]>,
}

/// The parts that wait for the last one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Staged(Vec<TransactionPart>);

#[derive(Encode, Decode)]
pub(super) struct PartImage {
    #[n(0)]
    transaction: u64,
    #[n(1)]
    index: u32,
    #[n(2)]
    is_last: bool,
    #[n(3)]
    topics_version: u64,
    #[n(4)]
    commands: Vec<ByteVec>,
}

impl TransactionPart {
    /// Divides the commands into parts of at most `bytes_max`. A part has at least one command.
    pub fn split(
        transaction: u64,
        topics_version: u64,
        commands: &[MetadataCommand],
        bytes_max: usize,
    ) -> Vec<Self> {
        let mut parts = Vec::new();
        let mut rest = commands;
        while !rest.is_empty() {
            let mut bytes = 0;
            let fitting = rest.iter().take_while(|command| {
                bytes += command.encode().len();
                bytes <= bytes_max
            });
            let commands;
            (commands, rest) = rest.split_at(fitting.count().max(1));
            parts.push(Self {
                transaction,
                index: parts.len() as u32,
                is_last: rest.is_empty(),
                topics_version,
                commands: commands.into(),
            });
        }
        parts
    }
}

impl MetadataState {
    pub(super) fn apply_part(&mut self, part: &TransactionPart) -> Effect {
        self.require_topics_version(part.topics_version)?;
        let earlier = if part.index == 0 {
            &[]
        } else {
            &self.staged.0[..]
        };
        let follows = earlier.len() == part.index as usize
            && earlier
                .iter()
                .all(|one| one.transaction == part.transaction);
        if !follows || earlier.len() >= TRANSACTION_PARTS_MAX {
            return Err(MetadataRejection::TransactionInterrupted);
        }
        let mut parts = earlier.to_vec();
        parts.push(part.clone());
        let mut change = None;
        if part.is_last {
            let commands = parts.iter().flat_map(|part| part.commands.iter());
            (_, change) = self.apply_transaction(part.topics_version, commands)?;
            parts.clear();
        }
        self.staged = Staged(parts);
        // The stored parts belong to the state, so its version must change.
        let change = change.unwrap_or(MetadataChange::Several(Vec::new()));
        Ok((MetadataOutcome::DoneTogether, Some(change)))
    }
}

impl Staged {
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    pub(super) fn to_image(&self) -> Option<Vec<PartImage>> {
        (!self.0.is_empty()).then(|| self.0.iter().map(PartImage::of).collect())
    }

    pub(super) fn restore(image: Option<Vec<PartImage>>) -> Result<Self, DecodeError> {
        let parts = image.into_iter().flatten().map(PartImage::restore);
        parts.collect::<Result<_, _>>().map(Self)
    }
}

impl PartImage {
    pub(super) fn of(part: &TransactionPart) -> Self {
        Self {
            transaction: part.transaction,
            index: part.index,
            is_last: part.is_last,
            topics_version: part.topics_version,
            commands: part
                .commands
                .iter()
                .map(|one| one.encode().into())
                .collect(),
        }
    }

    pub(super) fn restore(self) -> Result<TransactionPart, DecodeError> {
        Ok(TransactionPart {
            transaction: self.transaction,
            index: self.index,
            is_last: self.is_last,
            topics_version: self.topics_version,
            commands: read_together(&self.commands)?.into(),
        })
    }
}

#[cfg(test)]
#[path = "staging_test.rs"]
mod tests;
