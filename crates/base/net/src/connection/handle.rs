//! A handle with which other parts of the node observe a connection, and close it.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use super::slots::Slots;

/// For this long, it is not known whether a client reads its responses promptly.
const NEW_PERIOD: Duration = Duration::from_secs(10);
/// How long a client counts as slow after it was slow once.
const SLOW_PERIOD: Duration = Duration::from_secs(30);

tokio::task_local! {
    static CURRENT: ConnectionHandle;
}

/// Cheap to clone. Handles are equal if they belong to the same connection.
#[derive(Clone)]
pub struct ConnectionHandle(Arc<Shared>);

/// What a caller is, for the reserves of connections and memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    Client,
    /// Authentication is off, so an administrator cannot be told from other callers.
    Unknown,
    Administrator,
}

/// The connection is one of the reserve, and its caller may not use it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this node has {0} connections, which is the limit, and keeps further ones for administrators: try another node, or \
     try again later"
)]
pub struct PortFullError(usize);

/// How quickly a client gives memory back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pace {
    Prompt,
    New,
    Slow,
}

struct Shared {
    address: SocketAddr,
    opened_at: Instant,
    slots: Arc<Slots>,
    /// Changes only under the lock of `slots`.
    is_reserved: AtomicBool,
    transferred_bytes: AtomicU64,
    conduct: Mutex<Conduct>,
    closing: CancellationToken,
}

struct Conduct {
    /// That of the latest caller.
    role: Role,
    slow_until: Option<Instant>,
}

impl ConnectionHandle {
    pub(super) fn new(address: SocketAddr, slots: Arc<Slots>) -> Self {
        Self(Arc::new(Shared {
            address,
            opened_at: Instant::now(),
            slots,
            is_reserved: AtomicBool::new(false),
            transferred_bytes: AtomicU64::new(0),
            conduct: Mutex::new(Conduct {
                role: Role::Client,
                slow_until: None,
            }),
            closing: CancellationToken::new(),
        }))
    }

    /// The connection whose request is being handled. `None` for the node's own work.
    pub fn current() -> Option<Self> {
        CURRENT.try_with(Self::clone).ok()
    }

    /// Makes this connection the [current](Self::current) one while `work` runs. Tasks that it spawns do not inherit it.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self, work)
    }

    /// Completes when the node has decided to close the connection.
    pub fn closed(&self) -> WaitForCancellationFutureOwned {
        self.0.closing.clone().cancelled_owned()
    }

    pub fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// Records who calls. Fails if the connection is one of the reserve, the port is still full, and the caller is known not
    /// to be an administrator.
    pub fn check_caller(&self, role: Role) -> Result<(), PortFullError> {
        self.0.conduct.lock().role = role;
        let slots = &self.0.slots;
        if !self.is_reserved() || slots.promote(self) || role != Role::Client {
            Ok(())
        } else {
            Err(PortFullError(slots.connections_max()))
        }
    }

    /// All reads and writes that would wait fail from now on.
    pub(crate) fn close(&self) {
        self.0.closing.cancel();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.0.closing.is_cancelled()
    }

    /// Gives the slot of the connection back to its port.
    pub(crate) fn release_slot(&self) {
        self.0.slots.release(self);
    }

    pub(crate) fn role(&self) -> Role {
        self.0.conduct.lock().role
    }

    pub(crate) fn note_transferred(&self, bytes: usize) {
        (self.0.transferred_bytes).fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// The bytes that were sent and received.
    pub(crate) fn transferred_bytes(&self) -> u64 {
        self.0.transferred_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn note_slow(&self, now: Instant) {
        self.0.conduct.lock().slow_until = Some(now + SLOW_PERIOD);
    }

    pub(crate) fn pace(&self, now: Instant) -> Pace {
        let slow_until = self.0.conduct.lock().slow_until;
        if slow_until.is_some_and(|end| now < end) {
            Pace::Slow
        } else if now < self.0.opened_at + NEW_PERIOD {
            Pace::New
        } else {
            Pace::Prompt
        }
    }

    /// Unique among the connections that have a handle.
    pub(crate) fn id(&self) -> usize {
        Arc::as_ptr(&self.0).addr()
    }

    pub(super) fn is_reserved(&self) -> bool {
        self.0.is_reserved.load(Ordering::Relaxed)
    }

    pub(super) fn set_reserved(&self, is_reserved: bool) {
        self.0.is_reserved.store(is_reserved, Ordering::Relaxed);
    }
}

impl PartialEq for ConnectionHandle {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for ConnectionHandle {}

impl fmt::Debug for ConnectionHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ConnectionHandle({})", self.0.address)
    }
}
