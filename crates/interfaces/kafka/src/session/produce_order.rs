//! Keeps the batches of a connection in order when one of them fails and its producer will send it again.
//!
//! The broker refuses a batch if the one before it fails. Kafka's protocol does not say whether a batch was sent before or
//! after its producer has seen an error, so this module decides where a *run* of dependent batches ends. After a failure,
//! it refuses all batches for the partition until one of these happens:
//!
//! - The failed batch arrives again.
//! - All errors were sent, and then nothing has arrived for a while. Producers pause before a retry (`retry.backoff.ms`).
//!
//! If neither happens, the connection is closed. The producer then sends all unacknowledged batches again.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::time::Duration;

use flotilla_batch::BatchFormat;
use flotilla_local::AppendOrder;
use tokio::time::Instant;

use crate::codec::errors::KafkaError;

/// If the connection has waited this long for requests since the last error, no earlier batch is in transit. The default of
/// `retry.backoff.ms` is 100.
const TRANSIT_MAX: Duration = Duration::from_millis(50);
/// Time after an error at which the connection of a producer that neither pauses nor retries is closed.
const REFUSING_MAX: Duration = Duration::from_secs(2);
/// Number of partitions from which on old failures are removed.
const SWEEP_PARTITIONS_MIN: usize = 1_024;
/// A retry is recognised by this many bytes of its batch. They include the checksum.
const SAMPLE_BYTES: usize = 64;

#[derive(Default)]
pub(crate) struct ProduceOrder {
    /// The partitions with pending batches or a failure. The key is a hash, because names can be long.
    partitions: HashMap<u64, Run>,
    hasher: RandomState,
    run_count: u64,
    sweep_at: usize,
    /// The time that the connection has spent waiting for requests. It stands still while requests are queued.
    waited: Duration,
    waiting_since: Option<Instant>,
    /// Whether the producer has ever sent a batch before it had the response to the previous one for the partition.
    is_pipelined: bool,
    must_close: bool,
}

/// A batch that has no response yet.
#[must_use = "pass it to `on_response`"]
pub(crate) struct Turn {
    partition: u64,
    run: u64,
    fingerprint: u64,
    has_producer: bool,
    is_sent: bool,
    /// How to send the batch, or the error with which to refuse it.
    pub(crate) order: Result<AppendOrder, KafkaError>,
}

/// The batches for one partition, of which none may overtake another.
#[derive(Default)]
struct Run {
    id: u64,
    pending: usize,
    /// Those of the pending batches that were sent to the broker.
    sent: usize,
    failure: Option<FailedRun>,
}

struct FailedRun {
    /// The response to later batches.
    refusal: KafkaError,
    /// The first error that the producer was sent: its time, and the fingerprint of its batch.
    reported: Option<(Instant, u64)>,
    /// The value of `waited` at the last response.
    responded_at: Duration,
}

impl ProduceOrder {
    pub(crate) fn on_wait_started(&mut self, now: Instant) {
        self.waiting_since = Some(now);
    }

    pub(crate) fn on_wait_ended(&mut self, now: Instant) {
        self.waited = self.waited_until(now);
        self.waiting_since = None;
    }

    /// Whether the connection must read no more requests.
    pub(crate) fn must_close(&self) -> bool {
        self.must_close
    }

    pub(crate) fn on_batch(&mut self, partition: impl Hash, batch: &[u8], now: Instant) -> Turn {
        self.sweep(now);
        let partition = self.hasher.hash_one(partition);
        let fingerprint = self.hasher.hash_one(batch.get(..SAMPLE_BYTES));
        let waited = self.waited_until(now);
        let run = self.partitions.entry(partition).or_default();
        self.is_pipelined |= run.pending > 0;
        let pause = if self.is_pipelined {
            TRANSIT_MAX
        } else {
            Duration::ZERO
        };
        if run.has_ended(fingerprint, waited, pause) {
            self.run_count += 1;
            *run = Run {
                id: self.run_count,
                ..Run::default()
            };
        }
        run.pending += 1;
        let order = match &run.failure {
            Some(failure) => {
                self.must_close |= failure.is_old(now);
                Err(failure.refusal)
            }
            None if run.sent > 0 => Ok(AppendOrder::AfterPrevious),
            None => Ok(AppendOrder::Independent),
        };
        Turn {
            partition,
            run: run.id,
            fingerprint,
            has_producer: BatchFormat::peek(batch).is_some_and(BatchFormat::has_producer),
            is_sent: false,
            order,
        }
    }

    /// Records that the batch was sent to the broker, or the error with which it was refused before.
    pub(crate) fn on_started(&mut self, turn: &mut Turn, error: Option<KafkaError>) {
        let Some(run) = self.run_of(turn) else {
            return;
        };
        match error {
            Some(error) => run.fail(turn, error),
            None => {
                run.sent += 1;
                turn.is_sent = true;
            }
        }
    }

    /// Records that the response for the batch is sent now.
    pub(crate) fn on_response(&mut self, turn: &Turn, error: Option<KafkaError>, now: Instant) {
        let waited = self.waited_until(now);
        let Some(run) = self.run_of(turn) else {
            return;
        };
        run.pending -= 1;
        run.sent -= usize::from(turn.is_sent);
        let error = error.filter(|error| turn.is_retried_after(*error));
        if let Some(error) = error {
            run.fail(turn, error);
        }
        if let Some(failure) = &mut run.failure {
            failure.responded_at = waited;
            if error.is_some() {
                failure.reported.get_or_insert((now, turn.fingerprint));
            }
        } else if run.pending == 0 {
            self.partitions.remove(&turn.partition);
        }
    }

    fn run_of(&mut self, turn: &Turn) -> Option<&mut Run> {
        let run = self.partitions.get_mut(&turn.partition);
        run.filter(|run| run.id == turn.run)
    }

    fn waited_until(&self, now: Instant) -> Duration {
        let current = self.waiting_since.map(|since| now.duration_since(since));
        self.waited + current.unwrap_or_default()
    }

    fn sweep(&mut self, now: Instant) {
        if self.partitions.len() < self.sweep_at.max(SWEEP_PARTITIONS_MIN) {
            return;
        }
        self.partitions.retain(|_, run| {
            let failure = run.failure.as_ref();
            run.pending > 0 || failure.is_some_and(|failure| !failure.is_old(now))
        });
        self.sweep_at = 2 * self.partitions.len();
    }
}

impl Run {
    /// Whether a batch that arrives now starts a new run.
    fn has_ended(&self, fingerprint: u64, waited: Duration, pause: Duration) -> bool {
        let Some(failure) = &self.failure else {
            return self.pending == 0;
        };
        let is_retry = failure
            .reported
            .is_some_and(|(_, failed)| failed == fingerprint);
        is_retry || (self.pending == 0 && waited >= failure.responded_at + pause)
    }

    fn fail(&mut self, turn: &Turn, error: KafkaError) {
        if !turn.is_retried_after(error) {
            return;
        }
        let refusal = match error {
            KafkaError::UNKNOWN_TOPIC_OR_PARTITION
            | KafkaError::UNKNOWN_TOPIC_ID
            | KafkaError::KAFKA_STORAGE_ERROR => error,
            // Producers know after this error that the batch was not stored, and send it again.
            _ => KafkaError::NOT_LEADER_OR_FOLLOWER,
        };
        self.failure.get_or_insert(FailedRun {
            refusal,
            reported: None,
            responded_at: Duration::ZERO,
        });
    }
}

impl FailedRun {
    fn is_old(&self, now: Instant) -> bool {
        self.reported
            .is_some_and(|(reported_at, _)| now >= reported_at + REFUSING_MAX)
    }
}

impl Turn {
    /// Whether Kafka's producers send the records again after this error.
    fn is_retried_after(&self, error: KafkaError) -> bool {
        match error {
            KafkaError::CORRUPT_MESSAGE
            | KafkaError::UNKNOWN_TOPIC_OR_PARTITION
            | KafkaError::LEADER_NOT_AVAILABLE
            | KafkaError::NOT_LEADER_OR_FOLLOWER
            | KafkaError::REQUEST_TIMED_OUT
            | KafkaError::NOT_ENOUGH_REPLICAS
            | KafkaError::CONCURRENT_TRANSACTIONS
            | KafkaError::KAFKA_STORAGE_ERROR
            | KafkaError::UNKNOWN_TOPIC_ID => true,
            // The batch is split, and its parts keep their sequence numbers.
            KafkaError::MESSAGE_TOO_LARGE => self.has_producer,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMED_OUT: Option<KafkaError> = Some(KafkaError::REQUEST_TIMED_OUT);
    const REFUSED: Result<AppendOrder, KafkaError> = Err(KafkaError::NOT_LEADER_OR_FOLLOWER);

    struct Connection {
        order: ProduceOrder,
        now: Instant,
    }

    impl Connection {
        fn new() -> Self {
            Self {
                order: ProduceOrder::default(),
                now: Instant::now(),
            }
        }

        /// The batch 1 has timed out, and the batch 2 has no response yet.
        fn after_failure() -> (Self, Turn) {
            let mut connection = Self::new();
            let (first, second) = (connection.send(1), connection.send(2));
            assert_eq!(second.order, Ok(AppendOrder::AfterPrevious));
            connection.respond(&first, TIMED_OUT);
            (connection, second)
        }

        fn send(&mut self, batch: u8) -> Turn {
            let mut turn = self.order.on_batch(0, &[batch; 100], self.now);
            let error = turn.order.err();
            self.order.on_started(&mut turn, error);
            turn
        }

        fn respond(&mut self, turn: &Turn, error: Option<KafkaError>) {
            self.order.on_response(turn, error, self.now);
        }

        fn wait(&mut self, time: Duration) {
            self.order.on_wait_started(self.now);
            self.now += time;
            self.order.on_wait_ended(self.now);
        }
    }

    #[test]
    fn retry_starts_a_run_that_earlier_errors_do_not_end() {
        let (mut connection, second) = Connection::after_failure();
        assert_eq!(connection.send(3).order, REFUSED);
        let other_partition = connection.order.on_batch(1, &[3; 100], connection.now);
        assert_eq!(other_partition.order, Ok(AppendOrder::Independent));
        assert_eq!(connection.send(1).order, Ok(AppendOrder::Independent));
        connection.respond(&second, TIMED_OUT);
        assert_eq!(connection.send(2).order, Ok(AppendOrder::AfterPrevious));
    }

    #[test]
    fn pause_counts_after_the_last_error_and_only_while_nothing_is_queued() {
        let (mut connection, second) = Connection::after_failure();
        connection.wait(TRANSIT_MAX);
        connection.respond(&second, TIMED_OUT);
        connection.now += TRANSIT_MAX;
        let third = connection.send(3);
        assert_eq!(third.order, REFUSED);
        connection.respond(&third, REFUSED.err());
        connection.wait(TRANSIT_MAX);
        assert_eq!(connection.send(4).order, Ok(AppendOrder::Independent));
    }

    #[test]
    fn producer_that_never_pauses_is_disconnected() {
        let (mut connection, _second) = Connection::after_failure();
        assert!(!connection.order.must_close());
        connection.now += REFUSING_MAX;
        assert_eq!(connection.send(3).order, REFUSED);
        assert!(connection.order.must_close());
    }

    #[test]
    fn producer_that_waits_for_each_response_is_never_refused() {
        let mut connection = Connection::new();
        for batch in 1..4 {
            let turn = connection.send(batch);
            assert_eq!(turn.order, Ok(AppendOrder::Independent));
            connection.respond(&turn, TIMED_OUT);
        }
    }

    #[test]
    fn permanent_error_does_not_affect_later_batches() {
        let mut connection = Connection::new();
        let (first, _second) = (connection.send(1), connection.send(2));
        connection.respond(&first, Some(KafkaError::INVALID_RECORD));
        assert_eq!(connection.send(3).order, Ok(AppendOrder::AfterPrevious));
    }
}
