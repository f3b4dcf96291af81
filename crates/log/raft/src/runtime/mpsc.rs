//! The bounded channel of openraft, as one queue under one lock.
//!
//! A channel of tokio is built for many threads that send at once: it spreads over several cache lines, and allocates room for
//! 32 messages. A replica has four channels that are almost always empty, and are cold when a message comes.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use openraft_rt::{
    Mpsc, MpscReceiver, MpscSender, MpscWeakSender, OptionalSend, SendError, TryRecvError,
};
use parking_lot::{Mutex, MutexGuard};
use tokio::task::coop::poll_proceed;

/// An empty queue keeps room for at most this many messages.
const KEPT_SLOTS_MAX: usize = 32;

pub(crate) struct SmallMpsc;
pub(crate) struct Sender<T>(Arc<Mutex<Channel<T>>>);
pub(crate) struct WeakSender<T>(Arc<Mutex<Channel<T>>>);
pub(crate) struct Receiver<T>(Arc<Mutex<Channel<T>>>);

struct Channel<T> {
    /// Boxed, because openraft's messages are large.
    messages: VecDeque<Box<T>>,
    capacity: usize,
    sender_count: usize,
    has_receiver: bool,
    waiting_receiver: Option<Waker>,
    /// All are woken when the queue has room again, because some may have been cancelled.
    waiting_senders: Vec<Waker>,
}

impl Mpsc for SmallMpsc {
    type Sender<T: OptionalSend> = Sender<T>;
    type Receiver<T: OptionalSend> = Receiver<T>;
    type WeakSender<T: OptionalSend> = WeakSender<T>;

    fn channel<T: OptionalSend>(capacity: usize) -> (Sender<T>, Receiver<T>) {
        let channel = Arc::new(Mutex::new(Channel {
            messages: VecDeque::new(),
            capacity,
            sender_count: 1,
            has_receiver: true,
            waiting_receiver: None,
            waiting_senders: Vec::new(),
        }));
        (Sender(Arc::clone(&channel)), Receiver(channel))
    }
}

impl<T> Sender<T> {
    /// Takes the message, unless the queue is full.
    fn poll_send(
        &self,
        context: &Context<'_>,
        message: &mut Option<Box<T>>,
    ) -> Poll<Result<(), SendError<T>>> {
        let mut channel = self.0.lock();
        if channel.has_receiver && channel.messages.len() >= channel.capacity {
            let waiting = &mut channel.waiting_senders;
            if !waiting.iter().any(|waker| waker.will_wake(context.waker())) {
                waiting.push(context.waker().clone());
            }
            return Poll::Pending;
        }
        let message = message
            .take()
            .expect("invariant: a future is not polled after its end");
        if !channel.has_receiver {
            return Poll::Ready(Err(SendError(*message)));
        }
        channel.messages.push_back(message);
        wake_receiver(channel);
        Poll::Ready(Ok(()))
    }
}

impl<T: OptionalSend> MpscSender<SmallMpsc, T> for Sender<T> {
    /// Only a full queue makes it wait, so messages whose futures are polled in order arrive in order.
    fn send(&self, message: T) -> impl Future<Output = Result<(), SendError<T>>> + OptionalSend {
        let mut message = Some(Box::new(message));
        poll_fn(move |context| self.poll_send(context, &mut message))
    }

    fn downgrade(&self) -> WeakSender<T> {
        WeakSender(Arc::clone(&self.0))
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        self.0.lock().sender_count += 1;
        Self(Arc::clone(&self.0))
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        let mut channel = self.0.lock();
        channel.sender_count -= 1;
        if channel.sender_count == 0 {
            wake_receiver(channel);
        }
    }
}

impl<T: OptionalSend> MpscWeakSender<SmallMpsc, T> for WeakSender<T> {
    fn upgrade(&self) -> Option<Sender<T>> {
        let mut channel = self.0.lock();
        if channel.sender_count == 0 {
            return None;
        }
        channel.sender_count += 1;
        Some(Sender(Arc::clone(&self.0)))
    }
}

impl<T> Clone for WeakSender<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Receiver<T> {
    fn poll_recv(&self, context: &mut Context<'_>) -> Poll<Option<T>> {
        // A receiver whose queue is never empty must let other tasks run.
        let turn = ready!(poll_proceed(context));
        let mut channel = self.0.lock();
        if channel.messages.is_empty() && channel.sender_count > 0 {
            let waiting = channel.waiting_receiver.as_ref();
            if !waiting.is_some_and(|waker| waker.will_wake(context.waker())) {
                let replaced = channel.waiting_receiver.replace(context.waker().clone());
                drop(channel);
                drop(replaced);
            }
            return Poll::Pending;
        }
        turn.made_progress();
        Poll::Ready(take_message(channel).ok())
    }
}

impl<T: OptionalSend> MpscReceiver<T> for Receiver<T> {
    fn recv(&mut self) -> impl Future<Output = Option<T>> + OptionalSend {
        poll_fn(move |context| self.poll_recv(context))
    }

    fn try_recv(&mut self) -> Result<T, TryRecvError> {
        take_message(self.0.lock())
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        let mut channel = self.0.lock();
        channel.has_receiver = false;
        // A message can hold a sender of its own channel, so it is dropped without the lock.
        let unread = std::mem::take(&mut channel.messages);
        let own_waker = channel.waiting_receiver.take();
        wake_senders(channel);
        drop((unread, own_waker));
    }
}

fn take_message<T>(mut channel: MutexGuard<'_, Channel<T>>) -> Result<T, TryRecvError> {
    let Some(message) = channel.messages.pop_front() else {
        return Err(if channel.sender_count == 0 {
            TryRecvError::Disconnected
        } else {
            TryRecvError::Empty
        });
    };
    if channel.messages.is_empty() {
        channel.messages.shrink_to(KEPT_SLOTS_MAX);
    }
    wake_senders(channel);
    Ok(*message)
}

/// Releases the lock first, because waking or dropping a waker can run any code.
fn wake_receiver<T>(mut channel: MutexGuard<'_, Channel<T>>) {
    let waiting = channel.waiting_receiver.take();
    drop(channel);
    if let Some(waker) = waiting {
        waker.wake();
    }
}

fn wake_senders<T>(mut channel: MutexGuard<'_, Channel<T>>) {
    let waiting = std::mem::take(&mut channel.waiting_senders);
    drop(channel);
    waiting.into_iter().for_each(Waker::wake);
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt;
    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn senders_of_a_full_queue_deliver_everything_in_their_order() {
        const COUNT: usize = 5_000;
        let (sender, mut receiver) = SmallMpsc::channel(2);
        let mut senders = JoinSet::new();
        for name in 0..4_usize {
            let sender = sender.clone();
            senders.spawn(async move {
                for number in 0..COUNT {
                    // A cancelled send must not use up the wake-up of another sender.
                    if sender.send((name, number)).now_or_never().is_none() {
                        sender.send((name, number)).await.unwrap();
                    }
                }
            });
        }
        drop(sender);
        let receiving = async {
            let mut next = [0; 4];
            while let Some((name, number)) = receiver.recv().await {
                assert_eq!(number, next[name]);
                next[name] += 1;
            }
            next
        };
        let received = tokio::time::timeout(Duration::from_secs(60), receiving).await;
        assert_eq!(received, Ok([COUNT; 4]));
    }

    #[tokio::test]
    async fn dropped_receiver_drops_its_messages_and_fails_waiting_senders() {
        struct Looped(#[expect(dead_code, reason = "only dropped")] Sender<Looped>);
        let (sender, receiver) = SmallMpsc::channel(1);
        assert!(sender.send(Looped(sender.clone())).await.is_ok());
        let weak = sender.downgrade();
        let waiting =
            tokio::spawn(async move { sender.send(Looped(sender.clone())).await.is_err() });
        tokio::task::yield_now().await;
        drop(receiver);
        assert!(waiting.await.unwrap());
        assert!(weak.upgrade().is_none());
    }
}
