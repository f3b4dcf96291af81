//! A run of appends that a leader sends to one replica on this node.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::StreamExt;
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::frame::Frame;
use super::message::{Reply, RequestError};
use super::queue::FrameSender;
use crate::group::Group;
use crate::replica::GroupTable;
use crate::type_config::TypeConfig;

/// Maximum number of waiting appends of one group. It is greater than the window of a sender, so the queue is never
/// full.
const APPENDS_WAITING_MAX: usize = 64;

/// Boxed, because a channel always has room for many, and the run of an idle group stays open.
type Request = Box<AppendEntriesRequest<TypeConfig>>;
/// The frames that the group has not responded to yet, in order.
type Pending = Mutex<VecDeque<Frame>>;

/// The run ends when this is dropped.
pub(super) struct IncomingAppends {
    pub(super) id: u64,
    requests: mpsc::Sender<Request>,
    pending: Arc<Pending>,
}

impl IncomingAppends {
    /// Returns the run that begins with this frame, and the task that serves it. The caller must spawn the task.
    pub(super) fn start(
        first: &Frame,
        groups: Arc<GroupTable>,
        responses: FrameSender,
    ) -> (Self, impl Future<Output = ()> + Send + use<>) {
        let (requests, input) = mpsc::channel(APPENDS_WAITING_MAX);
        let pending = Arc::<Pending>::default();
        let run = Self {
            id: first.append_stream,
            requests,
            pending: pending.clone(),
        };
        let group = first.group;
        let serving = async move {
            let replica = groups.wait_for_new(group).await;
            match replica.map(|replica| replica.group().clone()) {
                Some(group) => append_all(&group, input, &pending, &responses).await,
                None => drop(input),
            }
            let rest = std::mem::take(&mut *pending.lock());
            for frame in rest {
                let reply = Reply::Refused(RequestError::StreamEnded);
                // If the connection is closed, the peer has already cancelled the request.
                let _ = responses.send(frame.reply_to(reply.encode())).await;
            }
        };
        (run, serving)
    }

    /// Returns false if the run has ended. The caller must then respond.
    pub(super) fn push(&self, frame: &Frame, request: AppendEntriesRequest<TypeConfig>) -> bool {
        let mut pending = self.pending.lock();
        let is_taken = self.requests.try_send(Box::new(request)).is_ok();
        if is_taken {
            pending.push_back(frame.address());
        }
        is_taken
    }

    pub(super) fn has_ended(&self) -> bool {
        self.requests.is_closed()
    }
}

async fn append_all(
    group: &Group,
    input: mpsc::Receiver<Request>,
    pending: &Pending,
    responses: &FrameSender,
) {
    let input = ReceiverStream::new(input).map(|request| *request);
    let results = group.raft.stream_append(input);
    let mut results = std::pin::pin!(results.take_until(group.stopped()));
    while let Some(result) = results.next().await {
        let reply = match result {
            Ok(result) => Reply::from(result),
            Err(_) => Reply::Refused(RequestError::Stopped),
        };
        note_leader(group, &reply);
        group.wake();
        let Some(frame) = pending.lock().pop_front() else {
            return;
        };
        if responses
            .send(frame.reply_to(reply.encode()))
            .await
            .is_err()
        {
            return;
        }
    }
}

/// Records that the replica has heard its leader, if it has accepted the sender of an append or a heartbeat as such.
pub(super) fn note_leader(group: &Group, reply: &Reply) {
    if matches!(reply, Reply::Matched(_) | Reply::Conflict(_)) {
        group.activity.note_heard();
    }
}
