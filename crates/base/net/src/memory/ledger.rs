//! Who holds the memory of a pool, who waits for it, and who is next. This module performs no I/O.
//!
//! Memory is granted while any is left, so a pool exceeds its capacity by at most one request, and a large request cannot
//! starve. Clients that are slow, or too new to be known as prompt, share three quarters of the pool. The last quarter
//! turns over quickly, which keeps the delay of prompt clients short.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

use crate::connection::{ConnectionHandle, Pace, Role};
use crate::limits::{MEMORY_HOLD_MS_MAX, MEMORY_STALL_MS_MAX};

const STALL_TIMEOUT: Duration = Duration::from_millis(MEMORY_STALL_MS_MAX);
const HOLD_TIMEOUT: Duration = Duration::from_millis(MEMORY_HOLD_MS_MAX);
/// Memory that waits for the node can still depend on a client that does not read its earlier responses.
const DETACHED_TIMEOUT: Duration = Duration::from_secs(30);
/// A client that holds memory for longer is slow.
const PROMPT_HOLD: Duration = Duration::from_secs(1);
/// Connections are closed only for a request that has waited this long.
const STARVED_AFTER: Duration = Duration::from_millis(500);
/// A client is stalled if it does not transfer this fraction of what it holds within [`STALL_TIMEOUT`].
const PROGRESS_DIVISOR: usize = 32;
/// Less memory does not make a client slow, and is no reason to close its connection.
const NOTABLE_BYTES: usize = 8 << 10;

/// The state of a pool, for operators.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    pub capacity_bytes: usize,
    pub used_bytes: usize,
    pub waiting_count: usize,
    pub longest_wait: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lane {
    Prompt,
    New,
    Slow,
    /// For administrators and searches, in addition to the capacity. Requests never wait in it.
    Reserve,
}

/// Memory that was granted. It must be given back with [`Ledger::release`].
#[derive(Debug)]
pub(super) struct Grant {
    id: u64,
    lane: Lane,
    bytes: usize,
    /// The size is the most that may be needed, and will be corrected soon.
    is_estimate: bool,
}

/// `T` is how a waiting request is notified.
pub(super) struct Ledger<T> {
    capacity: usize,
    /// By lane.
    used: [usize; 4],
    estimated: usize,
    /// By lane, the oldest first.
    waiting: [VecDeque<Waiter<T>>; 3],
    /// The grants whose release depends on a client.
    held: BTreeMap<u64, Held>,
    last_id: u64,
}

struct Waiter<T> {
    bytes: usize,
    connection: Option<ConnectionHandle>,
    since: Instant,
    notify: T,
}

struct Held {
    connection: ConnectionHandle,
    lane: Lane,
    bytes: usize,
    since: Instant,
    /// When the client was last seen to make progress, and what it had transferred by then.
    progress: (Instant, u64),
    /// The memory waits for the node, and not for the client. This is so until its size is known.
    is_detached: bool,
}

impl Grant {
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }
}

impl<T> Ledger<T> {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            used: [0; 4],
            estimated: 0,
            waiting: Default::default(),
            held: BTreeMap::new(),
            last_id: 0,
        }
    }

    pub(super) const fn capacity(&self) -> usize {
        self.capacity
    }

    pub(super) const fn set_capacity(&mut self, capacity: usize) {
        self.capacity = capacity;
    }

    pub(super) fn is_short(&self) -> bool {
        self.used_bytes() - self.estimated > self.capacity / 2
    }

    /// Grants an estimate if there is room for this client.
    pub(super) fn try_grant(
        &mut self,
        bytes: usize,
        connection: Option<&ConnectionHandle>,
    ) -> Option<Grant> {
        let lane = lane_of(connection);
        let is_administrator = || connection.is_some_and(|one| one.role() == Role::Administrator);
        let lane = if self.has_room(lane) {
            lane
        } else if self.has_room(Lane::Reserve) && is_administrator() {
            Lane::Reserve
        } else {
            return None;
        };
        Some(self.grant(lane, bytes, connection.cloned()))
    }

    /// Grants an estimate even if there is no room.
    pub(super) fn grant_reserve(
        &mut self,
        bytes: usize,
        connection: Option<&ConnectionHandle>,
    ) -> Grant {
        self.grant(Lane::Reserve, bytes, connection.cloned())
    }

    /// Records memory that is already allocated, even if there is no room.
    pub(super) fn charge(&mut self, bytes: usize, connection: Option<&ConnectionHandle>) -> Grant {
        let mut grant = self.grant(lane_of(connection), bytes, connection.cloned());
        self.settle(&mut grant, bytes);
        grant
    }

    pub(super) fn enqueue(
        &mut self,
        bytes: usize,
        connection: Option<&ConnectionHandle>,
        notify: T,
    ) {
        self.waiting[lane_of(connection) as usize].push_back(Waiter {
            bytes,
            connection: connection.cloned(),
            since: Instant::now(),
            notify,
        });
    }

    /// Grants the next waiting request, if there is room for one. Requests that are not `is_wanted` are discarded.
    pub(super) fn grant_next(&mut self, is_wanted: impl Fn(&T) -> bool) -> Option<(T, Grant)> {
        loop {
            let lane = self.next_lane()?;
            let waiter = self.waiting[lane as usize].pop_front()?;
            if is_wanted(&waiter.notify) {
                let grant = self.grant(lane, waiter.bytes, waiter.connection);
                return Some((waiter.notify, grant));
            }
        }
    }

    /// Sets the actual size.
    pub(super) fn settle(&mut self, grant: &mut Grant, bytes: usize) {
        let was_estimate = std::mem::take(&mut grant.is_estimate);
        if was_estimate {
            self.estimated -= grant.bytes;
        }
        let used = &mut self.used[grant.lane as usize];
        *used = *used - grant.bytes + bytes;
        grant.bytes = bytes;
        if let Some(held) = self.held.get_mut(&grant.id) {
            held.bytes = bytes;
            if was_estimate {
                let now = Instant::now();
                (held.since, held.progress.0, held.is_detached) = (now, now, false);
            }
        }
    }

    /// The memory now waits for the node.
    pub(super) fn detach(&mut self, grant: &Grant) {
        if let Some(held) = self.held.get_mut(&grant.id) {
            let now = Instant::now();
            held.note_pace(held.bytes, now);
            (held.since, held.is_detached) = (now, true);
        }
    }

    pub(super) fn release(&mut self, grant: &mut Grant) {
        if let Some(held) = self.held.remove(&grant.id) {
            held.note_pace(held.bytes, Instant::now());
        }
        self.settle(grant, 0);
    }

    pub(super) fn retain_waiting(&mut self, is_wanted: impl Fn(&T) -> bool) {
        for lane in &mut self.waiting {
            lane.retain(|waiter| is_wanted(&waiter.notify));
        }
    }

    pub(super) fn usage(&self, now: Instant) -> Usage {
        let oldest = self.waiting.iter().filter_map(VecDeque::front);
        let waits = oldest.map(|waiter| now.saturating_duration_since(waiter.since));
        Usage {
            capacity_bytes: self.capacity,
            used_bytes: self.used_bytes(),
            waiting_count: self.waiting.iter().map(VecDeque::len).sum(),
            longest_wait: waits.max().unwrap_or_default(),
        }
    }

    /// The connections to close so that waiting requests can continue, each with the memory that it holds.
    pub(super) fn stalled(&mut self, now: Instant) -> Vec<(ConnectionHandle, usize)> {
        let usage = self.usage(now);
        if usage.waiting_count == 0 {
            return Vec::new();
        }
        let mut totals: HashMap<usize, usize> = HashMap::new();
        for held in self.held.values() {
            *totals.entry(held.connection.id()).or_default() += held.bytes;
        }
        let (mut stalled, mut freed) = (Vec::new(), 0);
        for held in self.held.values_mut() {
            let id = held.connection.id();
            let Some(total) = totals.get(&id).copied() else {
                continue;
            };
            let is_wanted = usage.longest_wait >= STARVED_AFTER && freed <= self.capacity / 4;
            if held.is_stalled(total, now) && is_wanted && !held.connection.is_closed() {
                totals.remove(&id);
                freed += total;
                stalled.push((held.connection.clone(), total));
            }
        }
        stalled
    }

    fn used_bytes(&self) -> usize {
        self.used.iter().sum()
    }

    fn has_room(&self, lane: Lane) -> bool {
        let [prompt, new, slow, reserve] = self.used;
        let is_any_left = prompt + new + slow < self.capacity;
        match lane {
            Lane::Prompt => is_any_left,
            Lane::New | Lane::Slow => is_any_left && new + slow < self.capacity / 4 * 3,
            Lane::Reserve => reserve < self.capacity / 8,
        }
    }

    /// Of new and slow clients, those that hold less are next, so that neither wait behind the others. They take turns with
    /// prompt clients in the order of arrival.
    fn next_lane(&self) -> Option<Lane> {
        let since = |lane: Lane| Some(self.waiting[lane as usize].front()?.since);
        let is_ready = |lane: &Lane| since(*lane).is_some() && self.has_room(*lane);
        let others = [Lane::New, Lane::Slow].into_iter().filter(is_ready);
        let other = others.min_by_key(|lane| self.used[*lane as usize]);
        let prompt = Some(Lane::Prompt).filter(is_ready);
        prompt
            .into_iter()
            .chain(other)
            .min_by_key(|lane| since(*lane))
    }

    fn grant(&mut self, lane: Lane, bytes: usize, connection: Option<ConnectionHandle>) -> Grant {
        self.last_id += 1;
        self.used[lane as usize] += bytes;
        self.estimated += bytes;
        if let Some(connection) = connection {
            let since = Instant::now();
            let held = Held {
                progress: (since, connection.transferred_bytes()),
                connection,
                lane,
                bytes,
                since,
                is_detached: true,
            };
            self.held.insert(self.last_id, held);
        }
        Grant {
            id: self.last_id,
            lane,
            bytes,
            is_estimate: true,
        }
    }
}

impl Held {
    /// `total` is all that the connection holds.
    fn is_stalled(&mut self, total: usize, now: Instant) -> bool {
        let transferred = self.connection.transferred_bytes();
        if transferred.saturating_sub(self.progress.1) >= (total / PROGRESS_DIVISOR) as u64 {
            self.progress = (now, transferred);
        }
        self.note_pace(total, now);
        let is_overdue = if self.is_detached {
            now >= self.since + DETACHED_TIMEOUT
        } else {
            // Other streams of a connection can hide one that is stalled, so the age counts too.
            let is_idle = self.lane != Lane::Reserve && now >= self.progress.0 + STALL_TIMEOUT;
            is_idle || now >= self.since + HOLD_TIMEOUT
        };
        is_overdue && total >= NOTABLE_BYTES
    }

    fn note_pace(&self, bytes: usize, now: Instant) {
        if bytes >= NOTABLE_BYTES && now > self.since + PROMPT_HOLD {
            self.connection.note_slow(now);
        }
    }
}

fn lane_of(connection: Option<&ConnectionHandle>) -> Lane {
    match connection.map(|connection| connection.pace(Instant::now())) {
        None | Some(Pace::Prompt) => Lane::Prompt,
        Some(Pace::New) => Lane::New,
        Some(Pace::Slow) => Lane::Slow,
    }
}
