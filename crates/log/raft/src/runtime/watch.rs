//! The watch channel of openraft, whose receivers stay registered until the next change.
//!
//! For each entry, a leader polls dozens of watches that have not changed, and cancels these waits again. With the channel of
//! tokio, each of them takes a lock twice. Here it reads one number. In return, a cancelled wait can cause one needless wake-up.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::task::{Context, Poll, Waker, ready};

use openraft_rt::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use openraft_rt::{OptionalSend, OptionalSync};
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use smallvec::SmallVec;
use tokio::task::coop::poll_proceed;

/// The lowest bit of a state. The other bits count the changes.
const CLOSED: u64 = 1;
const ONE_CHANGE: u64 = 2;

pub(crate) struct SmallWatch;

pub(crate) struct Sender<T>(Arc<Shared<T>>);

pub(crate) struct Receiver<T> {
    shared: Arc<Shared<T>>,
    /// A state without [`CLOSED`].
    seen_version: u64,
    registration: Option<Registration>,
}

/// Says that the waker is among the waiters for as long as the channel has this state.
struct Registration {
    state: u64,
    key: u64,
    waker: Waker,
}

struct Shared<T> {
    value: RwLock<T>,
    /// Changes only while `waiters` is locked and emptied. A change is counted only while `value` is locked for writing.
    state: AtomicU64,
    waiters: Mutex<Waiters>,
    sender_count: AtomicUsize,
    receiver_count: AtomicUsize,
}

/// A leader has one waiter for each follower.
type Wakers = SmallVec<[(u64, Waker); 2]>;

#[derive(Default)]
struct Waiters {
    wakers: Wakers,
    next_key: u64,
}

impl Watch for SmallWatch {
    type Sender<T: OptionalSend + OptionalSync> = Sender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = Receiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = RwLockReadGuard<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(init: T) -> (Self::Sender<T>, Self::Receiver<T>) {
        let shared = Arc::new(Shared {
            value: RwLock::new(init),
            state: AtomicU64::new(0),
            waiters: Mutex::default(),
            sender_count: AtomicUsize::new(1),
            receiver_count: AtomicUsize::new(0),
        });
        let receiver = Receiver::new(&shared, 0);
        (Sender(shared), receiver)
    }
}

impl<T> Shared<T> {
    fn version(&self) -> u64 {
        self.state.load(SeqCst) & !CLOSED
    }

    /// Returns the waiters. The caller wakes them when it holds no lock.
    fn advance(&self, step: u64) -> Wakers {
        let mut waiters = self.waiters.lock();
        self.state.fetch_add(step, SeqCst);
        std::mem::take(&mut waiters.wakers)
    }
}

fn wake(wakers: Wakers) {
    for (_, waker) in wakers {
        waker.wake();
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
            wake(self.0.advance(CLOSED));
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
        let wakers = self.0.advance(ONE_CHANGE);
        drop(value);
        wake(wakers);
        true
    }

    fn borrow_watched(&self) -> <SmallWatch as Watch>::Ref<'_, T> {
        self.0.value.read()
    }

    fn subscribe(&self) -> <SmallWatch as Watch>::Receiver<T> {
        Receiver::new(&self.0, self.0.version())
    }
}

impl<T> Receiver<T> {
    fn new(shared: &Arc<Shared<T>>, seen_version: u64) -> Self {
        shared.receiver_count.fetch_add(1, SeqCst);
        Self {
            shared: Arc::clone(shared),
            seen_version,
            registration: None,
        }
    }

    fn poll_changed(&mut self, context: &mut Context<'_>) -> Poll<Result<(), RecvError>> {
        loop {
            let state = self.shared.state.load(SeqCst);
            if state != self.seen_version {
                // A receiver that always finds a change must let other tasks run.
                ready!(poll_proceed(context)).made_progress();
                let seen_before = std::mem::replace(&mut self.seen_version, state & !CLOSED);
                let has_changed = self.seen_version != seen_before;
                return Poll::Ready(has_changed.then_some(()).ok_or(RecvError(())));
            }
            let is_registered = self.registration.as_ref().is_some_and(|registration| {
                registration.state == state && registration.waker.will_wake(context.waker())
            });
            if is_registered || self.register(state, context.waker()) {
                return Poll::Pending;
            }
        }
    }

    /// Returns false if the channel has left this state.
    fn register(&mut self, state: u64, waker: &Waker) -> bool {
        self.unregister();
        let mut waiters = self.shared.waiters.lock();
        if self.shared.state.load(SeqCst) != state {
            return false;
        }
        let key = waiters.next_key;
        waiters.next_key += 1;
        waiters.wakers.push((key, waker.clone()));
        let waker = waker.clone();
        self.registration = Some(Registration { state, key, waker });
        true
    }

    fn unregister(&mut self) {
        // The registration keeps the task alive, so none is dropped under the lock.
        if let Some(registration) = self.registration.take()
            && registration.state == self.shared.state.load(SeqCst)
        {
            let mut waiters = self.shared.waiters.lock();
            waiters.wakers.retain(|(key, _)| *key != registration.key);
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
        self.unregister();
        self.shared.receiver_count.fetch_sub(1, SeqCst);
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<SmallWatch, T> for Receiver<T> {
    fn changed(&mut self) -> impl Future<Output = Result<(), RecvError>> + Send {
        poll_fn(move |context| self.poll_changed(context))
    }

    fn borrow_watched(&self) -> <SmallWatch as Watch>::Ref<'_, T> {
        self.shared.value.read()
    }

    fn borrow_and_update(&mut self) -> <SmallWatch as Watch>::Ref<'_, T> {
        let value = self.shared.value.read();
        self.seen_version = self.shared.version();
        value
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

    #[test]
    fn receiver_has_at_most_one_waker_and_leaves_none() {
        let (sender, mut receiver) = SmallWatch::channel(0_u32);
        let waker_count = || sender.0.waiters.lock().wakers.len();
        for _ in 0..3 {
            let waker = futures::task::waker(Arc::new(Unheard));
            assert!(
                receiver
                    .poll_changed(&mut Context::from_waker(&waker))
                    .is_pending()
            );
            assert_eq!(waker_count(), 1);
        }
        drop(receiver);
        assert_eq!(waker_count(), 0);
    }

    struct Unheard;

    impl futures::task::ArcWake for Unheard {
        fn wake_by_ref(_: &Arc<Self>) {}
    }

    /// Each side waits for the other, so one lost wake-up stops both.
    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn threads_that_take_turns_lose_no_wake_up() {
        const ROUNDS: u32 = 20_000;
        let (asking, asked) = SmallWatch::channel(0_u32);
        let mut echoes = Vec::new();
        for _ in 0..3 {
            let (answering, answered) = SmallWatch::channel(0_u32);
            let mut asked = asked.clone();
            echoes.push(answered);
            tokio::spawn(async move {
                while asked.changed().await.is_ok() {
                    let round = *asked.borrow_and_update();
                    answering.send(round).unwrap();
                }
            });
        }
        let taking_turns = async {
            for round in 1..=ROUNDS {
                asking.send(round).unwrap();
                for echo in &mut echoes {
                    // Replaces the waker of the last round.
                    let _ = echo.changed().now_or_never();
                    echo.wait_until_ge(&round).await.unwrap();
                }
            }
        };
        let timeout = std::time::Duration::from_secs(60);
        assert!(tokio::time::timeout(timeout, taking_turns).await.is_ok());
    }
}
