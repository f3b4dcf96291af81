//! A limited amount of memory that many tasks share.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::ledger::{Grant, Ledger, Usage};
use crate::connection::ConnectionHandle;

type Notify = oneshot::Sender<Lease>;

tokio::task_local! {
    static HAS_PRIORITY: ();
}

/// Cheap to clone; clones share all state.
///
/// Methods with a `connection` take memory whose release depends on that client. If it stalls while others wait, its
/// connection is closed.
#[derive(Clone)]
pub struct Pool {
    name: &'static str,
    ledger: Arc<Mutex<Ledger<Notify>>>,
}

/// Memory of a pool. It is given back when this is dropped.
#[must_use]
pub struct Lease {
    pool: Pool,
    grant: Grant,
}

/// A place in the queue of a pool. It is given up when this is dropped.
#[must_use]
pub struct Reservation(Outcome);

enum Outcome {
    Granted(Option<Lease>),
    Waiting(oneshot::Receiver<Lease>),
}

struct Leased {
    bytes: Bytes,
    _lease: Lease,
}

/// Runs work whose reservations never wait. Only a few of them may run at a time, each with one reservation at a time.
pub fn with_priority<F: Future>(work: F) -> impl Future<Output = F::Output> + use<F> {
    HAS_PRIORITY.scope((), work)
}

impl Pool {
    /// A pool without a limit.
    pub(super) fn new(name: &'static str) -> Self {
        Self {
            name,
            ledger: Arc::new(Mutex::new(Ledger::new(usize::MAX))),
        }
    }

    pub const fn name(&self) -> &'static str {
        self.name
    }

    pub fn capacity(&self) -> usize {
        self.ledger.lock().capacity()
    }

    /// Whether more than half is in use. Callers then take only what they need to make progress, and a caller that holds
    /// memory of this pool must not wait for more.
    pub fn is_short(&self) -> bool {
        self.ledger.lock().is_short()
    }

    /// Waits for the most memory that may be needed. [`Lease::settle`] sets the actual size.
    pub fn reserve(&self, bytes: usize, connection: Option<&ConnectionHandle>) -> Reservation {
        let mut ledger = self.ledger.lock();
        if let Some(grant) = ledger.try_grant(bytes, connection) {
            return Reservation(Outcome::Granted(Some(self.lease(grant))));
        }
        if HAS_PRIORITY.try_with(|()| ()).is_ok() {
            let grant = ledger.grant_reserve(bytes, connection);
            return Reservation(Outcome::Granted(Some(self.lease(grant))));
        }
        let (notify, granted) = oneshot::channel();
        ledger.enqueue(bytes, connection, notify);
        Reservation(Outcome::Waiting(granted))
    }

    /// Like [`Self::reserve`], for work that can be left out. `None` if memory is short.
    pub fn reserve_spare(
        &self,
        bytes: usize,
        connection: Option<&ConnectionHandle>,
    ) -> Option<Lease> {
        let mut ledger = self.ledger.lock();
        if ledger.is_short() {
            return None;
        }
        let grant = ledger.try_grant(bytes, connection)?;
        Some(self.lease(grant))
    }

    /// Records memory that is already allocated. It never waits, but later reservations do.
    pub fn charge(&self, bytes: usize, connection: Option<&ConnectionHandle>) -> Lease {
        self.lease(self.ledger.lock().charge(bytes, connection))
    }

    pub fn usage(&self) -> Usage {
        self.ledger.lock().usage(Instant::now())
    }

    /// Closes the connections of stalled clients if requests wait for their memory, and returns them with that memory. It
    /// must be called several times a second.
    pub fn close_stalled(&self) -> Vec<(ConnectionHandle, usize)> {
        let stalled = {
            let mut ledger = self.ledger.lock();
            ledger.retain_waiting(is_wanted);
            ledger.stalled(Instant::now())
        };
        for (connection, _) in &stalled {
            connection.close();
        }
        stalled
    }

    pub(super) fn set_capacity(&self, bytes: usize) {
        self.update(|ledger| ledger.set_capacity(bytes));
    }

    /// Applies a change, and grants the requests that it makes room for.
    fn update(&self, change: impl FnOnce(&mut Ledger<Notify>)) {
        let mut ledger = self.ledger.lock();
        change(&mut ledger);
        let granted: Vec<_> = std::iter::from_fn(|| ledger.grant_next(is_wanted)).collect();
        // A lease whose request was given up meanwhile is dropped, which takes the lock.
        drop(ledger);
        for (notify, grant) in granted {
            drop(notify.send(self.lease(grant)));
        }
    }

    fn lease(&self, grant: Grant) -> Lease {
        Lease {
            pool: self.clone(),
            grant,
        }
    }
}

fn is_wanted(notify: &Notify) -> bool {
    !notify.is_closed()
}

impl Lease {
    pub const fn bytes(&self) -> usize {
        self.grant.bytes()
    }

    /// Sets the size that is in use. It never waits, even if the size grows.
    pub fn settle(&mut self, bytes: usize) {
        let grant = &mut self.grant;
        self.pool.update(|ledger| ledger.settle(grant, bytes));
    }

    /// The client has done its part, and the memory now waits for the node. Silence of the client is no stall then.
    pub fn detach(&self) {
        self.pool.ledger.lock().detach(&self.grant);
    }

    /// Keeps the lease until the returned bytes, and all clones and slices of them, are dropped.
    pub fn attach(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(Leased {
            bytes,
            _lease: self,
        })
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let grant = &mut self.grant;
        self.pool.update(|ledger| ledger.release(grant));
    }
}

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Lease({} bytes of {})", self.bytes(), self.pool.name)
    }
}

impl Reservation {
    /// Whether the pool had no room when the reservation was made.
    pub const fn is_queued(&self) -> bool {
        matches!(self.0, Outcome::Waiting(_))
    }
}

impl Future for Reservation {
    type Output = Lease;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Lease> {
        let lease = match &mut self.0 {
            Outcome::Granted(lease) => Poll::Ready(lease.take()),
            Outcome::Waiting(granted) => Pin::new(granted).poll(context).map(Result::ok),
        };
        lease.map(|lease| lease.expect("invariant: a pool grants each reservation once"))
    }
}

impl AsRef<[u8]> for Leased {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
