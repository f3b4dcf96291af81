//! Requests with the same message take turns.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Mutex as Baton, OwnedMutexGuard};

/// The messages that are being handled.
#[derive(Default)]
pub(crate) struct Turns {
    messages: Mutex<HashMap<String, Handling>>,
}

#[derive(Default)]
struct Handling {
    baton: Arc<Baton<()>>,
    /// The request that handles the message, and those that wait for it.
    requests: usize,
}

/// The place of a request among those with the same message. It ends when this is dropped, also by a panic or because the
/// sender has closed the connection.
pub(crate) struct Turn<'a> {
    turns: &'a Turns,
    identity: &'a str,
    _held: Option<OwnedMutexGuard<()>>,
}

impl Turns {
    /// Waits until no other request handles the message.
    pub(crate) async fn wait<'a>(&'a self, identity: &'a str) -> Turn<'a> {
        let baton = {
            let mut messages = self.messages.lock();
            let handling = messages.entry(identity.to_owned()).or_default();
            handling.requests += 1;
            Arc::clone(&handling.baton)
        };
        // Counted before the wait, which may be cancelled.
        let mut turn = Turn {
            turns: self,
            identity,
            _held: None,
        };
        turn._held = Some(baton.lock_owned().await);
        turn
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut messages = self.turns.messages.lock();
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
    async fn waits(turns: &Turns, identity: &str) -> bool {
        let mut turn = pin!(turns.wait(identity));
        poll_fn(|context| Poll::Ready(turn.as_mut().poll(context).is_pending())).await
    }

    #[tokio::test]
    async fn requests_with_the_same_message_take_turns() {
        let turns = Turns::default();
        let first = turns.wait("a").await;
        assert!(waits(&turns, "a").await);
        assert!(!waits(&turns, "b").await);
        drop(first);
        assert!(!waits(&turns, "a").await);
        assert!(
            turns.messages.lock().is_empty(),
            "also after cancelled waits"
        );
    }
}
