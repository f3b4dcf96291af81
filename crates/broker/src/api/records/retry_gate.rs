//! Refuses the batches that a client has sent behind a failed one, so that they do not overtake its retry.
//!
//! ```text
//!   client   A  B  C      (sees that A failed, waits for B and C)     A  B  C  D
//!   gate     open ─ A fails ─► closed: B and C are refused ─────────► open
//! ```
//!
//! A client can say which requests belong behind an earlier one: see `ProduceRequest.after_previous`. For other clients,
//! the gate opens when the failed batch arrives again, or after a pause in which no request was in transit.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use flotilla_batch::BatchFormat;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::ErrorCode;
use tokio::time::Instant;

/// A request that arrives this long after the last refusal was not in transit at the time of the refusal.
const TRANSIT_MAX: Duration = Duration::from_millis(50);
/// Time after a failure at which the gate opens for a client that neither pauses nor retries.
const CLOSED_MAX: Duration = Duration::from_secs(1);
/// Number of bytes at each end of a value by which a retry is recognised. This includes the checksum of a batch.
const SAMPLE_BYTES: usize = 128;

/// The gate of one stream for one partition.
#[derive(Debug, Default)]
pub(super) struct RetryGate {
    state: State,
    /// Whether the client has ever sent a request before it had the response to the previous one.
    is_pipelined: bool,
}

#[derive(Debug, Default)]
enum State {
    /// No request has passed yet. If one refers to a previous request, the outcome of that one is unknown.
    #[default]
    Unused,
    Open,
    Closed(ClosedGate),
}

#[derive(Debug)]
struct ClosedGate {
    /// The response to the requests behind the failed one.
    refusal: ApiError,
    first_failed_at: Instant,
    last_failed_at: Instant,
    last_refused_at: Instant,
    /// The requests with which the client may start again. It may skip those that may have been stored.
    first_retries: Vec<Fingerprint>,
    /// Whether the last of them was definitely not stored.
    has_definite: bool,
}

/// The properties of a request that determine whether it is behind an earlier one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Succession {
    pub(super) arrived: Instant,
    relation: Relation,
    retries: Retries,
    /// Whether an earlier request for the partition had no response when this one arrived.
    pub(super) is_pipelined: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Relation {
    Independent,
    AfterPrevious,
    Unstated(Fingerprint),
}

/// The errors after which the client sends the records again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Retries {
    Native,
    Kafka,
    /// Also splits a batch that is too large, and keeps the sequence numbers.
    KafkaIdempotent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Fingerprint(u64);

impl RetryGate {
    pub(super) fn is_closed(&self) -> bool {
        matches!(self.state, State::Closed(_))
    }

    /// Fails if the request is behind a failed one.
    pub(super) fn admit(&mut self, request: &Succession, now: Instant) -> Result<(), ApiError> {
        self.is_pipelined |= request.is_pipelined;
        let pause = if self.is_pipelined {
            TRANSIT_MAX
        } else {
            Duration::ZERO
        };
        if let State::Closed(closed) = &mut self.state
            && closed.precedes(request, pause)
        {
            closed.last_refused_at = now;
            closed.note_retry(request, ErrorCode::LeaderNotAvailable);
            return Err(closed.refusal.clone());
        }
        if matches!(self.state, State::Unused) && request.relation == Relation::AfterPrevious {
            let message = "the batch was not stored, because the outcome of the previous batch for its partition is \
                           unknown: send the batches again, in order";
            return Err(ApiError::new(ErrorCode::LeaderNotAvailable, message));
        }
        self.state = State::Open;
        Ok(())
    }

    /// Records the error that is sent for an admitted request.
    pub(super) fn on_error(&mut self, request: &Succession, error: &ApiError, now: Instant) {
        if !request.is_retried_after(error.code) {
            return;
        }
        if !self.is_closed() {
            self.state = State::Closed(ClosedGate {
                refusal: refusal(error),
                first_failed_at: now,
                last_failed_at: now,
                last_refused_at: now,
                first_retries: Vec::new(),
                has_definite: false,
            });
        }
        if let State::Closed(closed) = &mut self.state {
            closed.last_failed_at = now;
            closed.last_refused_at = now;
            closed.note_retry(request, error.code);
        }
    }
}

impl ClosedGate {
    fn precedes(&self, request: &Succession, pause: Duration) -> bool {
        match request.relation {
            Relation::Independent => false,
            Relation::AfterPrevious => true,
            Relation::Unstated(fingerprint) => {
                let is_retry = request.arrived >= self.first_failed_at
                    && self.first_retries.contains(&fingerprint);
                let end = (self.last_refused_at + pause).min(self.last_failed_at + CLOSED_MAX);
                !is_retry && request.arrived < end
            }
        }
    }

    fn note_retry(&mut self, request: &Succession, code: ErrorCode) {
        if let (Relation::Unstated(fingerprint), false) = (request.relation, self.has_definite) {
            self.first_retries.push(fingerprint);
            self.has_definite = code.is_definite();
        }
    }
}

impl Succession {
    pub(super) fn of(request: &v1::ProduceRequest, arrived: Instant) -> Self {
        let payload = request.payload.as_ref();
        let relation = match request.after_previous {
            Some(true) => Relation::AfterPrevious,
            Some(false) => Relation::Independent,
            None => Relation::Unstated(Fingerprint::of(payload)),
        };
        let retries = match request.kafka_rules {
            true => Retries::of_kafka(payload),
            false => Retries::Native,
        };
        Self {
            arrived,
            relation,
            retries,
            is_pipelined: false,
        }
    }

    /// For a batch from the local interface.
    pub(super) fn of_kafka(payload: &Payload, after_previous: bool, arrived: Instant) -> Self {
        Self {
            arrived,
            relation: match after_previous {
                true => Relation::AfterPrevious,
                false => Relation::Independent,
            },
            retries: Retries::of_kafka(Some(payload)),
            is_pipelined: false,
        }
    }

    /// Whether the client sends the records again after this error.
    pub(super) fn is_retried_after(&self, code: ErrorCode) -> bool {
        match code {
            ErrorCode::UnknownTopic | ErrorCode::UnknownPartition | ErrorCode::ChecksumMismatch => {
                self.retries != Retries::Native
            }
            ErrorCode::BatchTooLarge => self.retries == Retries::KafkaIdempotent,
            _ => code.is_retryable(),
        }
    }
}

impl Retries {
    fn of_kafka(payload: Option<&Payload>) -> Self {
        match payload {
            Some(Payload::Batch(batch))
                if BatchFormat::peek(batch).is_some_and(BatchFormat::has_producer) =>
            {
                Self::KafkaIdempotent
            }
            _ => Self::Kafka,
        }
    }
}

impl Fingerprint {
    /// Of plain records, only the first one counts, because a retry may contain more records.
    fn of(payload: Option<&Payload>) -> Self {
        let mut hasher = DefaultHasher::new();
        let mut sample = |bytes: &[u8]| {
            let length = bytes.len().min(SAMPLE_BYTES);
            let ends = (&bytes[..length], &bytes[bytes.len() - length..]);
            (bytes.len(), ends).hash(&mut hasher);
        };
        match payload {
            Some(Payload::Batch(batch)) => sample(batch),
            Some(Payload::Positioned(positioned)) => sample(&positioned.batch),
            Some(Payload::Records(records)) => {
                if let Some(first) = records.records.first() {
                    sample(first.key.as_deref().unwrap_or_default());
                    sample(first.value.as_deref().unwrap_or_default());
                    sample(first.message_id.as_deref().unwrap_or_default().as_bytes());
                }
            }
            None => {}
        }
        Self(hasher.finish())
    }
}

/// Keeps the code of `cause` if it is definite and applies to the whole partition.
fn refusal(cause: &ApiError) -> ApiError {
    let message = format!(
        "the batch was not stored, because an earlier batch for its partition has failed: send the batches again, in \
         order. The earlier error was: {cause}"
    );
    let concerns_batch = matches!(
        cause.code,
        ErrorCode::ChecksumMismatch | ErrorCode::BatchTooLarge
    );
    if concerns_batch || !cause.code.is_definite() {
        return ApiError::new(ErrorCode::LeaderNotAvailable, message);
    }
    let mut refusal = cause.clone();
    refusal.message = message;
    refusal
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A gate whose time is given in milliseconds. The client sends without waiting for responses.
    struct Stream {
        gate: RetryGate,
        start: Instant,
    }

    impl Stream {
        /// The request `a` has failed at 100 ms.
        fn after_failure(code: ErrorCode) -> Self {
            let mut stream = Self {
                gate: RetryGate::default(),
                start: Instant::now(),
            };
            let first = stream.request("a", None, 0);
            stream.gate.admit(&first, stream.at(0)).unwrap();
            let error = ApiError::new(code, "no");
            stream.gate.on_error(&first, &error, stream.at(100));
            stream
        }

        fn at(&self, ms: u64) -> Instant {
            self.start + Duration::from_millis(ms)
        }

        fn request(&self, batch: &str, after_previous: Option<bool>, ms: u64) -> Succession {
            let request = v1::ProduceRequest {
                after_previous,
                payload: Some(Payload::Batch(batch.to_owned().into())),
                ..v1::ProduceRequest::default()
            };
            Succession {
                is_pipelined: true,
                ..Succession::of(&request, self.at(ms))
            }
        }

        fn refusal(&mut self, batch: &str, after: Option<bool>, ms: u64) -> Option<ErrorCode> {
            let request = self.request(batch, after, ms);
            let admitted = self.gate.admit(&request, self.at(ms.max(100)));
            admitted.err().map(|error| error.code)
        }
    }

    #[test]
    fn every_retryable_error_refuses_later_batches_with_a_definite_one() {
        for code in ErrorCode::ALL {
            let refusal = Stream::after_failure(*code).refusal("b", None, 1);
            assert_eq!(refusal.is_some(), code.is_retryable(), "{code}");
            assert!(refusal.is_none_or(|code| code.is_definite() && code.is_retryable()));
        }
    }

    #[test]
    fn stated_order_does_not_depend_on_time() {
        let mut stream = Stream::after_failure(ErrorCode::DiskFull);
        let refusal = stream.refusal("b", Some(true), 60_000);
        assert_eq!(refusal, Some(ErrorCode::DiskFull));
        assert_eq!(stream.refusal("c", Some(false), 60_000), None);
        assert_eq!(stream.refusal("d", Some(true), 60_000), None);
        let orphan = stream.request("e", Some(true), 0);
        assert!(RetryGate::default().admit(&orphan, stream.at(0)).is_err());
    }

    #[test]
    fn retry_opens_the_gate_at_once() {
        let mut stream = Stream::after_failure(ErrorCode::Overloaded);
        assert!(stream.refusal("a", None, 99).is_some(), "an equal batch");
        assert!(stream.refusal("b", None, 101).is_some());
        assert!(stream.refusal("b", None, 102).is_some(), "a comes first");
        assert_eq!(stream.refusal("a", None, 103), None);
        assert_eq!(stream.refusal("b", None, 103), None);
    }

    #[test]
    fn retry_may_skip_a_batch_that_may_be_stored() {
        let mut stream = Stream::after_failure(ErrorCode::Timeout);
        assert!(stream.refusal("b", None, 1).is_some());
        assert!(stream.refusal("c", None, 2).is_some());
        assert_eq!(stream.refusal("b", None, 101), None);
    }

    #[test]
    fn gate_opens_after_a_pause_or_the_time_limit() {
        let mut stream = Stream::after_failure(ErrorCode::Overloaded);
        assert!(stream.refusal("b", None, 140).is_some());
        assert!(stream.refusal("c", None, 180).is_some());
        assert_eq!(stream.refusal("d", None, 230), None);

        let mut stream = Stream::after_failure(ErrorCode::Overloaded);
        let admitted = (100..2_000).find(|ms| stream.refusal("b", None, *ms).is_none());
        assert_eq!(admitted, Some(1_100));
    }
}
