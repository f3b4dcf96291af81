//! The queue of changes for the writer.
//!
//! A receiver that finds the queue empty sleeps immediately. The receivers of usual channels first wait in a busy
//! loop. On a machine with few cores, this takes CPU time from the threads that add to the queue.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use super::mutation::Mutation;

/// Creates a queue. The queue itself has no limit, because an append must not wait. Requests are limited where they
/// are accepted.
pub(super) fn queue() -> (QueueSender, QueueReceiver) {
    let queue = Arc::new(Queue::default());
    queue.state.lock().senders = 1;
    (QueueSender(Arc::clone(&queue)), QueueReceiver(queue))
}

#[derive(Default)]
struct Queue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    mutations: VecDeque<Mutation>,
    submitted_count: u64,
    senders: usize,
    /// The receiver has ended.
    is_closed: bool,
}

/// The sending side. The receiver is notified when the last clone is dropped.
pub(super) struct QueueSender(Arc<Queue>);

/// The receiving side, which belongs to the writer.
pub(super) struct QueueReceiver(Arc<Queue>);

/// The result of receiving.
#[derive(Debug)]
pub(super) enum Received {
    Mutation(Mutation),
    /// The timeout has expired.
    Nothing,
    /// All senders are gone.
    End,
}

impl QueueSender {
    /// Queues the change, or returns it if the receiver has ended.
    pub(super) fn send(&self, mutation: Mutation) -> Option<Mutation> {
        let unsent = self.push(mutation);
        self.wake();
        unsent
    }

    /// Like [`Self::send`], but a sleeping receiver continues to sleep.
    pub(super) fn push(&self, mut mutation: Mutation) -> Option<Mutation> {
        let mut state = self.0.state.lock();
        if state.is_closed {
            return Some(mutation);
        }
        state.submitted_count += 1;
        mutation.number = state.submitted_count;
        state.mutations.push_back(mutation);
        None
    }

    pub(super) fn wake(&self) {
        self.0.changed.notify_one();
    }
}

impl Clone for QueueSender {
    fn clone(&self) -> Self {
        self.0.state.lock().senders += 1;
        Self(Arc::clone(&self.0))
    }
}

impl Drop for QueueSender {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.senders -= 1;
        if state.senders == 0 {
            drop(state);
            self.0.changed.notify_one();
        }
    }
}

impl QueueReceiver {
    /// Waits for the next change, for at most `timeout` if it is set.
    pub(super) fn receive(&self, timeout: Option<Duration>) -> Received {
        let mut state = self.0.state.lock();
        loop {
            if let Some(mutation) = state.mutations.pop_front() {
                return Received::Mutation(mutation);
            }
            if state.senders == 0 {
                return Received::End;
            }
            let Some(timeout) = timeout else {
                self.0.changed.wait(&mut state);
                continue;
            };
            let waited = self.0.changed.wait_for(&mut state, timeout);
            if waited.timed_out() && state.mutations.is_empty() && state.senders > 0 {
                return Received::Nothing;
            }
        }
    }

    /// Returns the next change if there is one now.
    pub(super) fn take(&self) -> Option<Mutation> {
        self.0.state.lock().mutations.pop_front()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.state.lock().mutations.is_empty()
    }
}

impl Drop for QueueReceiver {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.is_closed = true;
        let rest = std::mem::take(&mut state.mutations);
        // Their completions run here, so the lock must be released first.
        drop(state);
        drop(rest);
    }
}

impl std::fmt::Debug for QueueSender {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("QueueSender")
    }
}

impl std::fmt::Debug for QueueReceiver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("QueueReceiver")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::thread;

    use super::*;
    use crate::error::StorageError;
    use crate::journal::mutation::Change;

    /// A mutation that adds its number to `sum` when it is completed or dropped.
    fn numbered(number: usize, sum: &Arc<AtomicUsize>) -> Mutation {
        let sum = Arc::clone(sum);
        let done = Box::new(move |_: Result<(), StorageError>| {
            sum.fetch_add(number, Ordering::SeqCst);
        });
        Mutation::new(Change::Barrier, done)
    }

    #[test]
    fn queue_delivers_in_order_and_then_closes() {
        let sum = Arc::default();
        let (sender, receiver) = queue();
        let other = sender.clone();
        let sending = {
            let sum = Arc::clone(&sum);
            thread::spawn(move || {
                for number in 1..=1_000 {
                    let sender = if number % 2 == 0 { &sender } else { &other };
                    assert!(sender.send(numbered(number, &sum)).is_none());
                }
            })
        };
        for number in 1..=1_000 {
            let before = sum.load(Ordering::SeqCst);
            let Received::Mutation(mutation) = receiver.receive(None) else {
                panic!("the queue ended too early");
            };
            mutation.done.complete(Ok(()));
            assert_eq!(sum.load(Ordering::SeqCst) - before, number);
        }
        assert!(matches!(receiver.receive(None), Received::End));
        sending.join().unwrap();
    }

    #[test]
    fn receive_times_out_on_an_empty_queue() {
        let (_sender, receiver) = queue();
        let timeout = Some(Duration::from_millis(1));
        assert!(matches!(receiver.receive(timeout), Received::Nothing));
        assert!(receiver.take().is_none() && receiver.is_empty());
    }

    #[test]
    fn mutations_are_completed_or_returned_when_the_receiver_is_gone() {
        let sum = Arc::default();
        let (sender, receiver) = queue();
        assert!(sender.send(numbered(1, &sum)).is_none());
        drop(receiver);
        assert_eq!(sum.load(Ordering::SeqCst), 1);
        assert!(sender.send(numbered(2, &sum)).is_some());
        assert_eq!(sum.load(Ordering::SeqCst), 3);
    }
}
