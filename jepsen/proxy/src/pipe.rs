//! One direction of one connection.

use std::future::pending;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use tokio::io::AsyncWriteExt;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::watch;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, sleep_until};

use crate::intake::{EndKind, Intake};
use crate::orders::Orders;
use crate::pace::Turn;
use crate::plan::Condition;

/// Reads from one side and writes to the other, according to the plan.
pub(crate) struct Pipe<'a> {
    pub(crate) from: ReadHalf<'a>,
    pub(crate) to: WriteHalf<'a>,
    pub(crate) intake: Intake,
    pub(crate) orders: watch::Receiver<Orders>,
    /// Whether a write to the sender has shown that it is gone.
    pub(crate) is_sender_gone: &'a AtomicBool,
    pub(crate) is_receiver_gone: &'a AtomicBool,
    pub(crate) turn: Option<Turn>,
}

/// Why the transfer in this direction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PipeEnd {
    /// The sender closed its side, and the receiver was notified.
    Closed,
    /// The receiver must be notified that the sender is gone.
    Reset,
    /// The sender ended the connection, and the receiver must not be notified.
    Untold,
    /// The receiver is gone. The other direction notifies the sender.
    ReceiverGone,
}

/// Result of a write.
enum Sent {
    Some,
    /// Nothing may be sent before this time or another event.
    Nothing(Option<Instant>),
    /// The receiver cannot accept more data yet.
    Blocked,
    ReceiverGone,
}

impl Pipe<'_> {
    /// Runs until the transfer in this direction ends. Cancel safe.
    pub(crate) async fn run(&mut self) -> PipeEnd {
        self.apply_orders();
        loop {
            consume_budget().await;
            let has_read = self
                .intake
                .read(&self.from, self.is_sender_gone.load(Relaxed));
            if self.orders.has_changed().unwrap_or(false) {
                self.apply_orders();
            }
            let (until, is_blocked) = match self.send() {
                Sent::Some => continue,
                Sent::Nothing(until) => (until, false),
                Sent::Blocked => (None, true),
                Sent::ReceiverGone => {
                    self.is_receiver_gone.store(true, Relaxed);
                    return PipeEnd::ReceiverGone;
                }
            };
            if let Some(end) = self.end() {
                if end == PipeEnd::Closed {
                    // If the receiver is gone, a read from it returns the error.
                    let _ = self.to.shutdown().await;
                }
                return end;
            }
            if !has_read {
                self.wait(until, is_blocked).await;
            }
        }
    }

    fn apply_orders(&mut self) {
        let plan = self.orders.borrow_and_update().plan;
        let condition = plan.condition(self.intake.lane().direction());
        if condition != self.intake.condition() {
            self.turn = None;
            self.intake.set_condition(condition);
        }
    }

    fn send(&mut self) -> Sent {
        let count = match self.allowance() {
            (0, until) => return Sent::Nothing(until),
            (count, _) => count,
        };
        match self.to.try_write(self.intake.held.first(count)) {
            Ok(written) => {
                self.intake.held.pass(written);
                if let Some(turn) = &mut self.turn {
                    turn.bytes -= written;
                }
                self.turn = self.turn.filter(|turn| turn.bytes > 0);
                Sent::Some
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Sent::Blocked,
            Err(_) => Sent::ReceiverGone,
        }
    }

    /// Number of bytes that may be sent now. If it is 0, also the time of the next attempt, unless another event
    /// occurs first.
    fn allowance(&mut self) -> (usize, Option<Instant>) {
        let slow = match self.intake.condition() {
            Condition::LosesAbove(_) if self.intake.is_blocked => return (0, None),
            Condition::Healthy | Condition::HalfOpen | Condition::LosesAbove(_) => {
                return (self.intake.held.len(), None);
            }
            Condition::Cut | Condition::Reset => return (0, None),
            Condition::Slow(slow) => slow,
        };
        let now = Instant::now();
        let (ready, next) = self.intake.held.ready(now);
        if ready == 0 {
            let end = self.intake.end().filter(|_| self.intake.held.is_empty());
            return (0, next.or_else(|| end?.due));
        }
        let Some(rate) = slow.bytes_per_second else {
            return (ready, None);
        };
        let lane = self.intake.lane();
        let turn = *self
            .turn
            .get_or_insert_with(|| lane.take_turn(ready, rate, now));
        if turn.at > now {
            return (0, Some(turn.at));
        }
        (turn.bytes, None)
    }

    /// The end of this direction, once all data before it has been forwarded.
    fn end(&self) -> Option<PipeEnd> {
        let end = self.intake.end().filter(|_| self.intake.held.is_empty())?;
        let told = match end.kind {
            EndKind::Closed => PipeEnd::Closed,
            EndKind::Reset => PipeEnd::Reset,
        };
        match self.intake.condition() {
            Condition::Cut | Condition::Reset => None,
            Condition::HalfOpen => Some(PipeEnd::Untold),
            Condition::Slow(_) if end.due.is_some_and(|due| due > Instant::now()) => None,
            Condition::Slow(_) | Condition::Healthy | Condition::LosesAbove(_) => Some(told),
        }
    }

    async fn wait(&mut self, until: Option<Instant>, is_blocked: bool) {
        tokio::select! {
            biased;
            changed = self.orders.changed() => match changed {
                Ok(()) => self.apply_orders(),
                // The sender of the orders is gone, so the last orders stay in force.
                Err(_) => pending().await,
            },
            _ = self.from.readable(), if self.intake.wants_more() => {}
            _ = self.to.writable(), if is_blocked => {}
            () = sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => {}
        }
    }
}
