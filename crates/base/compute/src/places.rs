//! A semaphore of which one share cannot take all permits.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::Share;

/// Places that are given in the order of arrival. Only `per_share` requests of a share are in that queue or have a place, so
/// a share with many requests delays the others no more than one with few.
#[derive(Debug)]
pub struct Places {
    all: Arc<Semaphore>,
    per_share: usize,
    shares: Mutex<HashMap<Share, Weak<Semaphore>>>,
}

/// It is free again when it is dropped.
#[derive(Debug)]
#[must_use]
pub struct Place {
    _of_all: OwnedSemaphorePermit,
    _of_share: OwnedSemaphorePermit,
}

impl Places {
    pub fn new(total: usize, per_share: usize) -> Self {
        Self {
            all: Arc::new(Semaphore::new(total)),
            per_share,
            shares: Mutex::default(),
        }
    }

    /// Waits for a place. Cancel safe.
    pub async fn take(&self, share: &Share) -> Place {
        let invariant = "invariant: the semaphores are never closed";
        let of_share = self.semaphore_of(share).acquire_owned().await;
        let of_all = Arc::clone(&self.all).acquire_owned().await;
        Place {
            _of_all: of_all.expect(invariant),
            _of_share: of_share.expect(invariant),
        }
    }

    fn semaphore_of(&self, share: &Share) -> Arc<Semaphore> {
        let mut shares = self.shares.lock();
        if let Some(semaphore) = shares.get(share).and_then(Weak::upgrade) {
            return semaphore;
        }
        // Idle shares are removed before the map would grow.
        if shares.len() == shares.capacity() {
            shares.retain(|_, semaphore| semaphore.strong_count() > 0);
        }
        let semaphore = Arc::new(Semaphore::new(self.per_share));
        shares.insert(share.clone(), Arc::downgrade(&semaphore));
        semaphore
    }
}

#[cfg(test)]
mod tests {
    use flotilla_types::{Principal, PrincipalKind};
    use futures::FutureExt;

    use super::*;

    fn token(name: &str, scope: &str) -> Share {
        let principal = Principal::named(PrincipalKind::Token, name).unwrap();
        Share::of(&principal.with_facts([scope.to_owned()], []))
    }

    #[test]
    fn one_principal_cannot_take_all_places() {
        let places = Places::new(2, 1);
        let take = |name, scope| places.take(&token(name, scope)).now_or_never();
        let first = take("a", "read").unwrap();
        assert!(take("a", "write").is_none());
        let _second = take("b", "read").unwrap();
        assert!(take("c", "read").is_none());
        drop(first);
        assert!(take("c", "read").is_some());
    }

    #[test]
    fn a_long_queue_of_one_share_does_not_delay_another() {
        let (places, busy, other) = (Places::new(1, 1), token("a", "x"), token("b", "x"));
        let running = places.take(&busy).now_or_never().unwrap();
        let mut queue: Vec<_> = (0..10).map(|_| places.take(&busy).boxed()).collect();
        assert!(queue.iter_mut().all(|next| next.now_or_never().is_none()));
        let mut late = places.take(&other).boxed();
        assert!((&mut late).now_or_never().is_none());
        drop(running);
        assert!(late.now_or_never().is_some());
    }
}
