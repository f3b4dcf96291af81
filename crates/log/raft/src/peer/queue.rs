//! The frames that wait to be written to a connection. Pings, claims about idle groups and the frames of the metadata
//! group overtake all others, so that a node with thousands of busy groups does not appear to be down.

use std::future::poll_fn;
use std::task::Poll;

use flotilla_types::RaftGroupId;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::{SendError, TryRecvError, TrySendError};

use super::frame::OutgoingFrame;

/// Maximum number of frames of each priority. Further senders wait.
const FRAMES_MAX: usize = 4_096;

#[derive(Clone)]
pub(super) struct FrameSender {
    first: mpsc::Sender<OutgoingFrame>,
    others: mpsc::Sender<OutgoingFrame>,
}

pub(crate) struct FrameQueue {
    first: mpsc::Receiver<OutgoingFrame>,
    others: mpsc::Receiver<OutgoingFrame>,
}

pub(super) fn channel() -> (FrameSender, FrameQueue) {
    let (first, others) = (mpsc::channel(FRAMES_MAX), mpsc::channel(FRAMES_MAX));
    let sender = FrameSender {
        first: first.0,
        others: others.0,
    };
    let queue = FrameQueue {
        first: first.1,
        others: others.1,
    };
    (sender, queue)
}

/// Frames that belong to no group have the ID of the metadata group.
pub(super) fn has_priority(group: RaftGroupId) -> bool {
    group == RaftGroupId::METADATA
}

impl FrameSender {
    pub(super) async fn send(&self, frame: OutgoingFrame) -> Result<(), SendError<OutgoingFrame>> {
        self.lane(&frame).send(frame).await
    }

    pub(super) fn try_send(&self, frame: OutgoingFrame) -> Result<(), TrySendError<OutgoingFrame>> {
        self.lane(&frame).try_send(frame)
    }

    fn lane(&self, frame: &OutgoingFrame) -> &mpsc::Sender<OutgoingFrame> {
        if has_priority(frame.group) {
            &self.first
        } else {
            &self.others
        }
    }
}

impl FrameQueue {
    /// `None` when all senders are dropped. It is safe to cancel this call.
    pub(super) async fn recv(&mut self) -> Option<OutgoingFrame> {
        poll_fn(|context| match self.first.poll_recv(context) {
            Poll::Ready(Some(frame)) => Poll::Ready(Some(frame)),
            Poll::Ready(None) | Poll::Pending => self.others.poll_recv(context),
        })
        .await
    }

    pub(super) fn try_recv(&mut self) -> Result<OutgoingFrame, TryRecvError> {
        self.first.try_recv().or_else(|_| self.others.try_recv())
    }

    pub(super) fn is_closed(&self) -> bool {
        self.others.is_closed()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::peer::frame::FrameKind;

    #[tokio::test]
    async fn ping_overtakes_a_full_queue() {
        let (sender, mut queue) = channel();
        let vote = || OutgoingFrame {
            group: RaftGroupId::new(7),
            ..OutgoingFrame::notice(FrameKind::Vote, Bytes::new())
        };
        while sender.try_send(vote()).is_ok() {}
        let ping = OutgoingFrame::notice(FrameKind::Ping, Bytes::new());
        assert!(sender.try_send(ping).is_ok());
        assert_eq!(queue.recv().await.unwrap().kind, FrameKind::Ping);
        assert_eq!(queue.recv().await.unwrap().kind, FrameKind::Vote);
    }
}
