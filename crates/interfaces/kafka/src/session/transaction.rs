//! Keeps a delayed EndTxn from ending the next transaction (KAFKA-17754).
//!
//! In version 1 of the protocol, all transactions of a producer have the same epoch. A client that gets no response repeats
//! EndTxn on a new connection and goes on. If the first copy arrives later, it looks like the end of the next transaction.
//! So a request may end the open transaction only in two cases:
//!
//! - This connection has added a participant to that transaction. Requests of one connection arrive in order.
//! - The transaction is older than this connection. A client sends EndTxn after it has read a response, usually that to
//!   ApiVersions, so the request is younger than the connection, and cannot belong to an earlier transaction.
//!
//! Otherwise the connection is closed. A client that still waits repeats the request on a new one, where the second case applies.
//! The rule compares two durations, so the clocks of the nodes need not agree.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flotilla_client::internal::kafka_transactions::EndTransactionResponse;
use tokio::time::Instant;

/// What a connection knows about the transaction of its client.
pub(crate) struct KnownTransaction {
    connected_at: Instant,
    /// The transaction to which it has last added a participant. No transaction has the number 0.
    number: AtomicU64,
}

impl KnownTransaction {
    pub(crate) fn new() -> Self {
        Self {
            connected_at: Instant::now(),
            number: AtomicU64::new(0),
        }
    }

    pub(crate) fn remember(&self, number: u64) {
        self.number.store(number, Ordering::Relaxed);
    }

    /// `end` asks the coordinator to end only the transaction with a number. Returns `None` if the request may belong to an
    /// earlier transaction. Nothing has changed then.
    pub(crate) async fn end<E, F>(
        &self,
        end: impl Fn(u64) -> F,
    ) -> Result<Option<EndTransactionResponse>, E>
    where
        F: Future<Output = Result<EndTransactionResponse, E>>,
    {
        let mut ended = end(self.number.load(Ordering::Relaxed)).await?;
        // The age of the connection is taken after the response, so that delays can only make it seem older.
        if let Some(open) = ended.other
            && self.connected_at.elapsed() < Duration::from_micros(open.open_for_micros)
        {
            ended = end(open.number).await?;
        }
        Ok(ended.other.is_none().then_some(ended))
    }
}

/// A model of one producer, its connections and a coordinator, in which any message can be late.
#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::Arc;

    use flotilla_client::internal::kafka_transactions::OpenTransaction;
    use parking_lot::Mutex;
    use proptest::prelude::*;
    use tokio::sync::oneshot;
    use tokio::task::JoinSet;
    use tokio::time::{sleep, timeout};

    use super::*;

    const TRANSACTIONS: usize = 6;
    const CLIENT_TIMEOUT: Duration = Duration::from_millis(100);
    /// The time between the two participants of a transaction.
    const WORK: Duration = Duration::from_millis(60);

    #[derive(Clone, Copy, PartialEq)]
    enum Request {
        Add,
        End,
    }

    #[derive(Default)]
    struct World {
        is_guarded: bool,
        /// For the next messages, in milliseconds. Later messages take one.
        delays: Vec<u64>,
        open: Option<Open>,
        last_number: u64,
        /// Whether a request has ended a transaction that its client began after it.
        is_torn: bool,
        /// The newest transaction of the client that the coordinator has ended.
        ended: Option<usize>,
    }

    struct Open {
        number: u64,
        since: Instant,
        /// The newest transaction of the client that has added a participant.
        newest: usize,
    }

    type Shared = Arc<Mutex<World>>;

    impl World {
        fn add(&mut self, transaction: usize) -> u64 {
            self.last_number += 1;
            let open = self.open.get_or_insert_with(|| Open {
                number: self.last_number,
                since: Instant::now(),
                newest: transaction,
            });
            open.newest = open.newest.max(transaction);
            open.number
        }

        fn end(&mut self, transaction: usize, number: u64) -> EndTransactionResponse {
            let is_guarded = self.is_guarded;
            if let Some(open) = self
                .open
                .take_if(|open| open.number == number || !is_guarded)
            {
                self.is_torn |= open.newest > transaction;
                self.ended = self.ended.max(Some(open.newest));
            }
            let other = self.open.as_ref().map(|open| OpenTransaction {
                number: open.number,
                open_for_micros: open.since.elapsed().as_micros() as u64,
            });
            EndTransactionResponse {
                other,
                ..EndTransactionResponse::default()
            }
        }
    }

    async fn travel(world: &Shared) {
        let delay = world.lock().delays.pop().unwrap_or(1);
        // The delay of the network, on the paused clock.
        sleep(Duration::from_millis(delay)).await;
    }

    async fn at_coordinator<T>(world: &Shared, apply: impl FnOnce(&mut World) -> T) -> T {
        travel(world).await;
        let result = apply(&mut world.lock());
        travel(world).await;
        result
    }

    /// Returns whether the node has responded. Otherwise it has closed the connection.
    async fn exchange(
        world: &Shared,
        connection: &KnownTransaction,
        request: Request,
        transaction: usize,
    ) -> bool {
        travel(world).await;
        let has_response = if request == Request::Add {
            connection.remember(at_coordinator(world, |world| world.add(transaction)).await);
            true
        } else {
            let end = |number| async move {
                let ended = at_coordinator(world, |world| world.end(transaction, number)).await;
                Ok::<_, Infallible>(ended)
            };
            matches!(connection.end(end).await, Ok(Some(_)))
        };
        travel(world).await;
        has_response
    }

    async fn produce(world: &Shared) {
        let mut connection = Arc::new(KnownTransaction::new());
        let mut in_flight = JoinSet::new();
        for transaction in 0..TRANSACTIONS {
            for request in [Request::Add, Request::Add, Request::End] {
                loop {
                    let (respond, response) = oneshot::channel();
                    let (shared, used) = (Arc::clone(world), Arc::clone(&connection));
                    in_flight.spawn(async move {
                        let _ = respond.send(exchange(&shared, &used, request, transaction).await);
                    });
                    if matches!(timeout(CLIENT_TIMEOUT, response).await, Ok(Ok(true))) {
                        break;
                    }
                    connection = Arc::new(KnownTransaction::new());
                    travel(world).await; // The response to ApiVersions.
                }
                // The application works between two requests, on the paused clock.
                sleep(WORK).await;
            }
            assert_eq!(world.lock().ended, Some(transaction));
        }
        in_flight.join_all().await;
    }

    fn is_torn(mut delays: Vec<u64>, is_guarded: bool) -> bool {
        delays.reverse();
        let world = Arc::new(Mutex::new(World {
            is_guarded,
            delays,
            ..World::default()
        }));
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().unwrap();
        let finished =
            runtime.block_on(async { timeout(Duration::from_secs(3_600), produce(&world)).await });
        finished.expect("the producer ends all of its transactions");
        world.lock().is_torn
    }

    #[test]
    fn only_the_guard_keeps_a_delayed_end_from_the_next_transaction() {
        // Each request has four messages, and the ninth one is the first EndTxn.
        let delays = [vec![1; 8], vec![200]].concat();
        assert!(is_torn(delays.clone(), false));
        assert!(!is_torn(delays, true));
    }

    proptest! {
        #[test]
        fn no_delays_tear_a_transaction_or_stop_the_producer(
            delays in prop::collection::vec(prop_oneof![8 => 0..5_u64, 1 => 5..600_u64], 0..200),
        ) {
            prop_assert!(!is_torn(delays, true));
        }
    }
}
