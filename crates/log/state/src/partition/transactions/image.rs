//! The transactions in the image of a partition.

use flotilla_types::{Defect, Offset, ProducerEpoch, ProducerId, Timestamp};
use minicbor::{Decode, Encode};

use super::{Ended, OpenTransaction, Transactions};
use crate::transaction::TransactionNumber;
use crate::{DecodeError, wire};

const WHAT: &str = "transactions of a partition";

#[derive(Encode, Decode)]
pub(in crate::partition) struct TransactionsImage {
    #[n(0)]
    open: Vec<OpenImage>,
    #[n(1)]
    ended: Vec<EndedImage>,
}

#[derive(Encode, Decode)]
struct OpenImage {
    #[n(0)]
    producer: u64,
    #[n(1)]
    number: u64,
    #[n(2)]
    epoch: u16,
    #[n(3)]
    first_offset: u64,
    #[n(4)]
    opened_at_ms: i64,
}

#[derive(Encode, Decode)]
pub(in crate::partition) struct EndedImage {
    #[n(0)]
    producer: u64,
    #[n(1)]
    number: u64,
    #[n(2)]
    epoch: u16,
    #[n(3)]
    at_ms: i64,
}

impl Transactions {
    /// `None` without transactions, so that the image stays that of earlier releases.
    pub(in crate::partition) fn image(&self) -> Option<TransactionsImage> {
        if self.is_empty() {
            return None;
        }
        let ended = self
            .ended
            .keys()
            .filter_map(|producer| self.marker_image(*producer));
        Some(TransactionsImage {
            ended: ended.collect(),
            ..self.image_without_markers()
        })
    }

    pub(in crate::partition) fn image_without_markers(&self) -> TransactionsImage {
        let open = self.open.iter().map(|(producer, open)| OpenImage {
            producer: producer.get(),
            number: open.number.get(),
            epoch: open.epoch.get(),
            first_offset: open.first_offset.get(),
            opened_at_ms: open.opened_at.as_millis(),
        });
        TransactionsImage {
            open: open.collect(),
            ended: Vec::new(),
        }
    }

    pub(in crate::partition) fn marker_image(&self, producer: ProducerId) -> Option<EndedImage> {
        self.ended.get(&producer).map(|ended| EndedImage {
            producer: producer.get(),
            number: ended.number.get(),
            epoch: ended.epoch.get(),
            at_ms: ended.at.as_millis(),
        })
    }

    pub(in crate::partition) fn restore(
        image: Option<&TransactionsImage>,
        next_offset: u64,
    ) -> Result<Self, DecodeError> {
        let mut restored = Self::default();
        let Some(image) = image.filter(|_| !Defect::ForgetTransactions.is_planted()) else {
            return Ok(restored);
        };
        for one in &image.open {
            let open = OpenTransaction {
                number: TransactionNumber::new(one.number),
                epoch: ProducerEpoch::new(one.epoch),
                first_offset: Offset::new(one.first_offset),
                opened_at: Timestamp::from_millis(one.opened_at_ms),
            };
            let has_records = one.first_offset < next_offset;
            wire::ensure(WHAT, has_records, "an open transaction has no records")?;
            let is_new = restored.first_offsets.insert(open.first_offset)
                && (restored.open.insert(ProducerId::new(one.producer), open)).is_none();
            wire::ensure(WHAT, is_new, "an open transaction occurs twice")?;
        }
        for one in &image.ended {
            restored.restore_marker(one)?;
        }
        Ok(restored)
    }

    pub(in crate::partition) fn restore_marker(
        &mut self,
        one: &EndedImage,
    ) -> Result<(), DecodeError> {
        let producer = ProducerId::new(one.producer);
        let ended = Ended {
            number: TransactionNumber::new(one.number),
            epoch: ProducerEpoch::new(one.epoch),
            at: Timestamp::from_millis(one.at_ms),
        };
        self.by_age.insert((ended.at, producer));
        let is_new = self.ended.insert(producer, ended).is_none();
        wire::ensure(WHAT, is_new, "a producer occurs twice")
    }
}
