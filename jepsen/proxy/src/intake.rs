//! Receives data from one side of a connection, and applies faults to it before it is sent.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::net::tcp::ReadHalf;
use tokio::time::Instant;

use crate::counters::add;
use crate::held::Held;
use crate::lane::Lane;
use crate::plan::{Condition, Slow};

/// Maximum delay. Longer delays are reduced to it.
const DELAY_MAX: Duration = Duration::from_secs(3_600);

pub(crate) struct Intake {
    pub(crate) held: Held,
    lane: Arc<Lane>,
    condition: Condition,
    /// Whether the connection was already counted for this condition.
    is_hit: bool,
    /// A lost piece blocks the connection, until the condition changes.
    pub(crate) is_blocked: bool,
    end: Option<End>,
    chance: SmallRng,
}

/// How the sender ended the connection, and until when this is hidden from the receiver.
#[derive(Clone, Copy, Debug)]
pub(crate) struct End {
    pub(crate) kind: EndKind,
    pub(crate) due: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndKind {
    /// The sender closed its side after it had sent all of its data.
    Closed,
    /// The connection no longer exists at the sender.
    Reset,
}

impl Intake {
    pub(crate) fn new(lane: Arc<Lane>, seed: u64) -> Self {
        Self {
            held: Held::new(Arc::clone(&lane)),
            lane,
            condition: Condition::Healthy,
            is_hit: false,
            is_blocked: false,
            end: None,
            chance: SmallRng::seed_from_u64(seed),
        }
    }

    pub(crate) fn lane(&self) -> &Lane {
        &self.lane
    }

    pub(crate) fn condition(&self) -> Condition {
        self.condition
    }

    pub(crate) fn end(&self) -> Option<End> {
        self.end
    }

    pub(crate) fn wants_more(&self) -> bool {
        self.end.is_none() && self.held.has_room()
    }

    /// Sets the condition for all further data.
    pub(crate) fn set_condition(&mut self, condition: Condition) {
        if condition == self.condition {
            return;
        }
        self.condition = condition;
        self.is_hit = false;
        self.is_blocked = false;
        if !matches!(condition, Condition::Slow(_)) {
            self.held.forget_delays();
        }
        if !self.held.is_empty() {
            self.count_held(self.held.len());
        }
        if self.end.is_some() && condition == Condition::Cut {
            self.count_hit();
        }
    }

    /// Reads the available data. Returns whether there was any data or an end. `is_sender_gone` marks an end that was
    /// detected by a failed write to the sender.
    pub(crate) fn read(&mut self, from: &ReadHalf<'_>, is_sender_gone: bool) -> bool {
        if !self.wants_more() {
            return false;
        }
        match self.held.read(from) {
            Ok(0) if is_sender_gone => self.note_end(EndKind::Reset),
            Ok(0) => self.note_end(EndKind::Closed),
            Ok(count) => self.note_bytes(count),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return false,
            Err(_) => self.note_end(EndKind::Reset),
        }
        true
    }

    /// Buffers incoming data while nothing may be forwarded, until the buffer is full or the stream ends.
    pub(crate) async fn fill(&mut self, from: &ReadHalf<'_>) {
        while self.wants_more() {
            if !self.read(from, false) && from.readable().await.is_err() {
                self.note_end(EndKind::Reset);
            }
        }
    }

    /// Counts this connection as affected by the current fault.
    pub(crate) fn count_hit(&mut self) {
        if !self.is_hit {
            self.is_hit = true;
            add(&self.lane.counters().connections_hit, 1);
        }
    }

    fn note_bytes(&mut self, count: usize) {
        if matches!(self.condition, Condition::LosesAbove(bytes_max) if count > bytes_max) {
            self.is_blocked = true;
            self.count_hit();
        }
        self.count_held(count);
        if let Some(due) = self.draw_due() {
            self.held.delay_last(count, due);
        }
    }

    fn note_end(&mut self, kind: EndKind) {
        if matches!(self.condition, Condition::Cut | Condition::HalfOpen) {
            self.count_hit();
        }
        let due = self.draw_due();
        self.end = Some(End { kind, due });
    }

    fn count_held(&mut self, count: usize) {
        if matches!(self.condition, Condition::Cut | Condition::Slow(_)) {
            self.count_hit();
            add(&self.lane.counters().bytes_held, count);
        }
    }

    /// Time at which data that arrives now may be forwarded. `None` means immediately.
    fn draw_due(&mut self) -> Option<Instant> {
        let Condition::Slow(Slow {
            delay_min,
            delay_max,
            ..
        }) = self.condition
        else {
            return None;
        };
        let longest = delay_max.max(delay_min).min(DELAY_MAX);
        if longest.is_zero() {
            return None;
        }
        let delay = self.chance.random_range(delay_min.min(longest)..=longest);
        let due = Instant::now() + delay;
        Some(self.held.due_last().map_or(due, |last| due.max(last)))
    }
}
