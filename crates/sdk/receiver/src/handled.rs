//! Remembers which messages were handled.

use std::collections::{HashSet, VecDeque};
use std::num::NonZeroUsize;
use std::pin::Pin;

use aws_lc_rs::digest::{SHA256, digest};
use axum::BoxError;
use parking_lot::Mutex;

/// Remembers which messages were handled with success, for example in the database of the service. So repeated messages
/// are also recognised after a restart and by other instances.
///
/// The identity of a message consists of the path of the request and the signed `webhook-id`. Two instances can handle
/// a message at the same time. To prevent this, insert the message id in the transaction of the handler itself.
pub trait HandledMessages: Send + Sync + 'static {
    /// Whether the message was handled. After an error, the message is delivered again later.
    fn contains(&self, identity: &str) -> impl Future<Output = Result<bool, BoxError>> + Send;

    /// Remembers a message. An error is logged, and the message is acknowledged.
    fn insert(&self, identity: &str) -> impl Future<Output = Result<(), BoxError>> + Send;
}

type StoreFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, BoxError>> + Send + 'a>>;

/// [`HandledMessages`] as a trait object.
pub(crate) trait Store: Send + Sync {
    fn contains<'a>(&'a self, identity: &'a str) -> StoreFuture<'a, bool>;
    fn insert<'a>(&'a self, identity: &'a str) -> StoreFuture<'a, ()>;
}

impl<T: HandledMessages> Store for T {
    fn contains<'a>(&'a self, identity: &'a str) -> StoreFuture<'a, bool> {
        Box::pin(HandledMessages::contains(self, identity))
    }

    fn insert<'a>(&'a self, identity: &'a str) -> StoreFuture<'a, ()> {
        Box::pin(HandledMessages::insert(self, identity))
    }
}

/// Remembers the last messages until the process ends.
pub(crate) struct LastMessages {
    messages_max: NonZeroUsize,
    messages: Mutex<Messages>,
}

/// Hashes of identities, whose length has no limit.
type Hash = [u8; 32];

#[derive(Default)]
struct Messages {
    known: HashSet<Hash>,
    /// The oldest first.
    order: VecDeque<Hash>,
}

impl LastMessages {
    pub(crate) fn new(messages_max: NonZeroUsize) -> Self {
        Self {
            messages_max,
            messages: Mutex::default(),
        }
    }
}

impl HandledMessages for LastMessages {
    async fn contains(&self, identity: &str) -> Result<bool, BoxError> {
        Ok(self.messages.lock().known.contains(&hash(identity)))
    }

    async fn insert(&self, identity: &str) -> Result<(), BoxError> {
        let hash = hash(identity);
        let mut messages = self.messages.lock();
        if !messages.known.insert(hash) {
            return Ok(());
        }
        messages.order.push_back(hash);
        if messages.order.len() > self.messages_max.get()
            && let Some(oldest) = messages.order.pop_front()
        {
            messages.known.remove(&oldest);
        }
        Ok(())
    }
}

fn hash(identity: &str) -> Hash {
    let hash = digest(&SHA256, identity.as_bytes());
    hash.as_ref()
        .try_into()
        .expect("invariant: SHA-256 has 32 bytes")
}
