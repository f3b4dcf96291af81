//! Records of the attempts topic: the steps of neighbouring messages in one subscription, during about a second.
//!
//! The key of a record names the subscription and a block of offsets. It determines the partition, so all steps of a message
//! are in one partition, and a reader decodes only a few of its records. The value is a format byte, then CBOR. The numbers
//! of variants and fields are permanent.

use std::fmt;
use std::time::Duration;

use flotilla_client::admin::{AttemptOutcome, DeliveryStep, DeliveryStepKind};
use flotilla_client::{NodeId, Offset, PartitionIndex, PartitionName, Timestamp};
use flotilla_types::WorkName;
use minicbor::{Decode, Encode};

const FORMAT: u8 = 1;
/// Number of offsets in a block.
const BLOCK_OFFSETS: u64 = 1_024;

/// The messages whose steps are stored together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Block {
    source: PartitionName,
    number: u64,
}

/// The steps of a block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) steps: Vec<Recorded>,
    /// Number of steps that were not recorded.
    pub(super) lost: u64,
}

/// A step with its message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Recorded {
    pub(super) offset: Offset,
    /// Timestamp of the message.
    pub(super) published_at: Timestamp,
    pub(super) step: DeliveryStep,
}

impl Block {
    pub(super) fn of(source: PartitionName, offset: Offset) -> Self {
        let number = offset.get() / BLOCK_OFFSETS;
        Self { source, number }
    }

    pub(super) fn key(&self, subscription: &WorkName) -> String {
        format!("{subscription}/{self}")
    }
}

impl fmt::Display for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.source, self.number)
    }
}

/// Times are relative, so that they are short.
#[derive(Encode, Decode)]
#[cbor(array)]
struct EntryBody {
    /// Milliseconds since 1970.
    #[n(0)]
    base_ms: i64,
    #[n(1)]
    steps: Vec<StepBody>,
    #[n(2)]
    lost: u64,
}

#[derive(Encode, Decode)]
#[cbor(array)]
struct StepBody {
    #[n(0)]
    offset: u64,
    /// Before `at`.
    #[n(1)]
    published: i64,
    /// After `base_ms`.
    #[n(2)]
    at: i64,
    #[n(3)]
    node: u64,
    #[n(4)]
    kind: KindBody,
    #[n(5)]
    redriven: Option<(u32, u64)>,
}

#[derive(Encode, Decode)]
enum KindBody {
    #[n(0)]
    Attempt {
        #[n(0)]
        number: u32,
        #[n(1)]
        duration_ms: u32,
        /// 0 if there was no response.
        #[n(2)]
        status: u16,
        #[n(3)]
        detail: Option<String>,
        #[n(4)]
        outcome: OutcomeBody,
    },
    #[n(1)]
    DeadLetter {
        #[n(0)]
        partition: u32,
        #[n(1)]
        offset: u64,
        #[n(2)]
        reason: String,
    },
}

#[derive(Encode, Decode)]
enum OutcomeBody {
    #[n(0)]
    Acknowledged,
    /// The time of the next attempt, after `at`.
    #[n(1)]
    Retry(#[n(0)] i64),
    #[n(2)]
    DeadLetter,
}

impl Entry {
    pub(super) fn encode(&self) -> Vec<u8> {
        let base_ms = self.steps.first().map_or(0, |one| one.step.at.as_millis());
        let body = EntryBody {
            base_ms,
            steps: self.steps.iter().map(|one| one.write(base_ms)).collect(),
            lost: self.lost,
        };
        let mut bytes = vec![FORMAT];
        minicbor::encode(body, &mut bytes).expect("invariant: writing to a vector cannot fail");
        bytes
    }

    /// Returns `None` if this release does not support the entry.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (&FORMAT, body) = bytes.split_first()? else {
            return None;
        };
        let body: EntryBody = minicbor::decode(body).ok()?;
        let steps = body.steps.into_iter();
        Some(Self {
            steps: steps
                .map(|step| Recorded::read(step, body.base_ms))
                .collect(),
            lost: body.lost,
        })
    }
}

impl Recorded {
    fn write(&self, base_ms: i64) -> StepBody {
        let at_ms = self.step.at.as_millis();
        let kind = match &self.step.kind {
            DeliveryStepKind::Attempt {
                number,
                duration,
                status,
                detail,
                outcome,
            } => KindBody::Attempt {
                number: *number,
                duration_ms: u32::try_from(duration.as_millis()).unwrap_or(u32::MAX),
                status: status.unwrap_or_default(),
                detail: Some(detail).filter(|text| !text.is_empty()).cloned(),
                outcome: match outcome {
                    AttemptOutcome::Acknowledged => OutcomeBody::Acknowledged,
                    AttemptOutcome::Retry { at } => {
                        OutcomeBody::Retry(at.as_millis().saturating_sub(at_ms))
                    }
                    AttemptOutcome::DeadLetter => OutcomeBody::DeadLetter,
                },
            },
            DeliveryStepKind::DeadLetter {
                partition,
                offset,
                reason,
            } => KindBody::DeadLetter {
                partition: partition.get(),
                offset: offset.get(),
                reason: reason.clone(),
            },
        };
        let redriven = self.step.redriven;
        StepBody {
            offset: self.offset.get(),
            published: at_ms.saturating_sub(self.published_at.as_millis()),
            at: at_ms.saturating_sub(base_ms),
            node: self.step.node.get(),
            kind,
            redriven: redriven.map(|(partition, offset)| (partition.get(), offset.get())),
        }
    }

    fn read(step: StepBody, base_ms: i64) -> Self {
        let at_ms = base_ms.saturating_add(step.at);
        let kind = match step.kind {
            KindBody::Attempt {
                number,
                duration_ms,
                status,
                detail,
                outcome,
            } => DeliveryStepKind::Attempt {
                number,
                duration: Duration::from_millis(duration_ms.into()),
                status: Some(status).filter(|status| *status > 0),
                detail: detail.unwrap_or_default(),
                outcome: match outcome {
                    OutcomeBody::Acknowledged => AttemptOutcome::Acknowledged,
                    OutcomeBody::Retry(after) => AttemptOutcome::Retry {
                        at: Timestamp::from_millis(at_ms.saturating_add(after)),
                    },
                    OutcomeBody::DeadLetter => AttemptOutcome::DeadLetter,
                },
            },
            KindBody::DeadLetter {
                partition,
                offset,
                reason,
            } => DeliveryStepKind::DeadLetter {
                partition: PartitionIndex::new(partition),
                offset: Offset::new(offset),
                reason,
            },
        };
        let redriven = step.redriven;
        Self {
            offset: Offset::new(step.offset),
            published_at: Timestamp::from_millis(at_ms.saturating_sub(step.published)),
            step: DeliveryStep {
                at: Timestamp::from_millis(at_ms),
                node: NodeId::new(step.node),
                redriven: redriven.map(|(partition, offset)| {
                    (PartitionIndex::new(partition), Offset::new(offset))
                }),
                kind,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Any time that a clock can show.
    fn time() -> impl Strategy<Value = Timestamp> {
        (0..4_000_000_000_000_i64).prop_map(Timestamp::from_millis)
    }

    fn place() -> impl Strategy<Value = (PartitionIndex, Offset)> {
        (any::<u32>(), any::<u64>())
            .prop_map(|(partition, offset)| (PartitionIndex::new(partition), Offset::new(offset)))
    }

    fn outcome() -> impl Strategy<Value = AttemptOutcome> {
        prop_oneof![
            Just(AttemptOutcome::Acknowledged),
            time().prop_map(|at| AttemptOutcome::Retry { at }),
            Just(AttemptOutcome::DeadLetter),
        ]
    }

    fn kind() -> impl Strategy<Value = DeliveryStepKind> {
        let attempt = (
            any::<u32>(),
            any::<u32>(),
            prop::option::of(100..600_u16),
            ".{0,9}",
            outcome(),
        );
        let attempt = attempt.prop_map(|(number, duration_ms, status, detail, outcome)| {
            DeliveryStepKind::Attempt {
                number,
                duration: Duration::from_millis(duration_ms.into()),
                status,
                detail,
                outcome,
            }
        });
        let letter = (place(), ".{0,9}").prop_map(|((partition, offset), reason)| {
            DeliveryStepKind::DeadLetter {
                partition,
                offset,
                reason,
            }
        });
        prop_oneof![attempt, letter]
    }

    fn recorded() -> impl Strategy<Value = Recorded> {
        let all = (any::<u64>(), time(), time(), any::<u64>());
        let all = (all, prop::option::of(place()), kind());
        all.prop_map(
            |((offset, published_at, at, node), redriven, kind)| Recorded {
                offset: Offset::new(offset),
                published_at,
                step: DeliveryStep {
                    at,
                    node: NodeId::new(node),
                    redriven,
                    kind,
                },
            },
        )
    }

    proptest! {
        #[test]
        fn entries_round_trip(steps in prop::collection::vec(recorded(), 0..9), lost in any::<u64>()) {
            let entry = Entry { steps, lost };
            prop_assert_eq!(Entry::decode(&entry.encode()), Some(entry));
        }

        #[test]
        fn invalid_bytes_are_rejected_without_a_panic(bytes in any::<Vec<u8>>()) {
            let read = Entry::decode(&bytes);
            prop_assert!(bytes.first() == Some(&FORMAT) || read.is_none());
        }
    }

    /// A busy subscription must not fill the topic too soon.
    #[test]
    fn a_successful_attempt_takes_few_bytes() {
        let steps = (0..1_000_u64).map(|number| Recorded {
            offset: Offset::new(1_000_000 + number),
            published_at: Timestamp::from_millis(1_700_000_000_000),
            step: DeliveryStep {
                at: Timestamp::from_millis(1_700_000_000_000 + number.cast_signed()),
                node: NodeId::new(1),
                redriven: None,
                kind: DeliveryStepKind::Attempt {
                    number: 1,
                    duration: Duration::from_millis(12),
                    status: Some(200),
                    detail: String::new(),
                    outcome: AttemptOutcome::Acknowledged,
                },
            },
        });
        let entry = Entry {
            steps: steps.collect(),
            lost: 0,
        };
        assert!(entry.encode().len() < 25 * 1_000);
    }
}
