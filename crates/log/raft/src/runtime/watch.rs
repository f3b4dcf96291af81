//! The watch channel of openraft, with one list of waiting receivers.
//!
//! The channel of tokio spreads its receivers over eight lists, and locks each of them for each value. openraft sends
//! several values for each entry, to channels that have one or two receivers.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use openraft_rt::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use openraft_rt::{OptionalSend, OptionalSync};
use parking_lot::{RwLock, RwLockReadGuard};
use tokio::sync::Notify;
use tokio::task::coop::cooperative;

pub(crate) struct SmallWatch;

pub(crate) struct Sender<T>(Arc<Shared<T>>);

pub(crate) struct Receiver<T> {
    shared: Arc<Shared<T>>,
    seen_version: u64,
}

struct Shared<T> {
    value: RwLock<T>,
    /// Increases only while `value` is locked for writing.
    version: AtomicU64,
    sender_count: AtomicUsize,
    receiver_count: AtomicUsize,
    changed: Notify,
}

impl Watch for SmallWatch {
    type Sender<T: OptionalSend + OptionalSync> = Sender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = Receiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = RwLockReadGuard<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(init: T) -> (Self::Sender<T>, Self::Receiver<T>) {
        let shared = Arc::new(Shared {
            value: RwLock::new(init),
            version: AtomicU64::new(0),
            sender_count: AtomicUsize::new(1),
            receiver_count: AtomicUsize::new(0),
            changed: Notify::new(),
        });
        let receiver = Receiver::new(&shared, 0);
        (Sender(shared), receiver)
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        self.0.sender_count.fetch_add(1, SeqCst);
        Self(Arc::clone(&self.0))
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        if self.0.sender_count.fetch_sub(1, SeqCst) == 1 {
            self.0.changed.notify_waiters();
        }
    }
}

impl<T: OptionalSend + OptionalSync> WatchSender<SmallWatch, T> for Sender<T> {
    fn send(&self, mut value: T) -> Result<(), SendError<T>> {
        if self.0.receiver_count.load(SeqCst) == 0 {
            return Err(SendError(value));
        }
        // The old value is dropped after the lock is released.
        self.send_if_modified(|current| {
            std::mem::swap(current, &mut value);
            true
        });
        Ok(())
    }

    fn send_if_modified<F>(&self, modify: F) -> bool
    where
        F: FnOnce(&mut T) -> bool,
    {
        let mut value = self.0.value.write();
        if !modify(&mut value) {
            return false;
        }
        self.0.version.fetch_add(1, SeqCst);
        drop(value);
        self.0.changed.notify_waiters();
        true
    }

    fn borrow_watched(&self) -> <SmallWatch as Watch>::Ref<'_, T> {
        self.0.value.read()
    }

    fn subscribe(&self) -> <SmallWatch as Watch>::Receiver<T> {
        Receiver::new(&self.0, self.0.version.load(SeqCst))
    }
}

impl<T> Receiver<T> {
    fn new(shared: &Arc<Shared<T>>, seen_version: u64) -> Self {
        shared.receiver_count.fetch_add(1, SeqCst);
        Self {
            shared: Arc::clone(shared),
            seen_version,
        }
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self::new(&self.shared, self.seen_version)
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.shared.receiver_count.fetch_sub(1, SeqCst);
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<SmallWatch, T> for Receiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        let waiting = self.shared.wait_for_newer(self.seen_version);
        self.seen_version = cooperative(waiting).await?;
        Ok(())
    }

    fn borrow_watched(&self) -> <SmallWatch as Watch>::Ref<'_, T> {
        self.shared.value.read()
    }

    fn borrow_and_update(&mut self) -> <SmallWatch as Watch>::Ref<'_, T> {
        let value = self.shared.value.read();
        self.seen_version = self.shared.version.load(SeqCst);
        value
    }
}

impl<T> Shared<T> {
    /// Returns the new version. It is safe to cancel this call.
    async fn wait_for_newer(&self, seen_version: u64) -> Result<u64, RecvError> {
        loop {
            // It receives all notifications from now on, also before it is polled.
            let notified = self.changed.notified();
            // Read before the version, so that the last value of the last sender is not missed.
            let is_closed = self.sender_count.load(SeqCst) == 0;
            let version = self.version.load(SeqCst);
            if version != seen_version {
                return Ok(version);
            }
            if is_closed {
                return Err(RecvError(()));
            }
            notified.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn each_receiver_sees_a_change_once() {
        let (sender, mut first) = SmallWatch::channel(0_u32);
        assert!(!sender.send_if_different(0));
        assert_eq!(first.changed().now_or_never(), None);
        sender.send(1).unwrap();
        let (mut copy, mut late) = (first.clone(), sender.subscribe());
        assert_eq!(first.changed().now_or_never(), Some(Ok(())));
        assert_eq!(*copy.borrow_and_update(), 1);
        for receiver in [&mut first, &mut copy, &mut late] {
            assert_eq!(receiver.changed().now_or_never(), None);
        }
        drop((first, copy, late));
        assert_eq!(sender.send(2), Err(SendError(2)));
    }

    #[tokio::test]
    async fn waiting_receiver_gets_the_last_value_and_then_the_end() {
        let (sender, mut receiver) = SmallWatch::channel(0_u32);
        let receiving = tokio::spawn(async move {
            let mut last = 0;
            while receiver.changed().await.is_ok() {
                last = *receiver.borrow_watched();
            }
            last
        });
        let other = sender.clone();
        drop(sender);
        tokio::task::yield_now().await;
        other.send(7).unwrap();
        drop(other);
        assert_eq!(receiving.await.unwrap(), 7);
    }
}
