//! A lock per message, so that requests with the same message are handled one at a time.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

/// The messages that are being handled.
#[derive(Default)]
pub(crate) struct KeyedLock {
    messages: Mutex<HashMap<String, Handling>>,
}

#[derive(Default)]
struct Handling {
    mutex: Arc<AsyncMutex<()>>,
    /// The request that handles the message, and those that wait for it.
    requests: usize,
}

/// Holds the lock of a message, or waits for it. It is released when this is dropped, including by a panic or because the
/// sender has closed the connection.
pub(crate) struct KeyGuard<'a> {
    lock: &'a KeyedLock,
    identity: &'a str,
    _held: Option<OwnedMutexGuard<()>>,
}

impl KeyedLock {
    /// Waits until no other request handles the message.
    pub(crate) async fn wait<'a>(&'a self, identity: &'a str) -> KeyGuard<'a> {
        let mutex = {
            let mut messages = self.messages.lock();
            let handling = messages.entry(identity.to_owned()).or_default();
            handling.requests += 1;
            Arc::clone(&handling.mutex)
        };
        // Counted before the wait, which may be cancelled.
        let mut guard = KeyGuard {
            lock: self,
            identity,
            _held: None,
        };
        guard._held = Some(mutex.lock_owned().await);
        guard
    }
}

impl Drop for KeyGuard<'_> {
    fn drop(&mut self) {
        let mut messages = self.lock.messages.lock();
        if let Some(handling) = messages.get_mut(self.identity) {
            handling.requests -= 1;
            if handling.requests == 0 {
                messages.remove(self.identity);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::pin;
    use std::task::Poll;

    use super::*;

    /// Whether a request has to wait at the moment.
    async fn waits(lock: &KeyedLock, identity: &str) -> bool {
        let mut guard = pin!(lock.wait(identity));
        poll_fn(|context| Poll::Ready(guard.as_mut().poll(context).is_pending())).await
    }

    #[tokio::test]
    async fn requests_with_the_same_message_are_serialised() {
        let lock = KeyedLock::default();
        let first = lock.wait("a").await;
        assert!(waits(&lock, "a").await);
        assert!(!waits(&lock, "b").await);
        drop(first);
        assert!(!waits(&lock, "a").await);
        assert!(
            lock.messages.lock().is_empty(),
            "even after cancelled waits"
        );
    }
}
