//! A run of appends that a leader sends to one replica on this node.
//!
//! The task of the connection passes each append to the group. The task of the run wakes up only to respond.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, MaybeDone, maybe_done};
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::frame::{Frame, OutgoingFrame};
use super::message::{Reply, RequestError};
use super::queue::FrameSender;
use crate::group::Group;
use crate::machine::PartitionCell;
use crate::replica::{GroupTable, Replica};
use crate::type_config::TypeConfig;

/// Maximum number of appends of one group without a response. It is greater than the window of a sender.
const APPENDS_WAITING_MAX: usize = 64;
/// A replica expects a reader for this long after the last one. A consumer does not wait while it sends records.
const READER_MEMORY: Duration = Duration::from_secs(1);

type Request = AppendEntriesRequest<TypeConfig>;

/// When this is dropped, the run responds to the appends that it has, and ends.
pub(super) struct IncomingAppends {
    pub(super) id: u64,
    window: Arc<Mutex<Window>>,
}

/// The appends without a response, in order.
struct Window {
    appends: VecDeque<Append>,
    target: Target,
    /// That of the task of the run.
    waker: Waker,
    is_closed: bool,
}

enum Target {
    /// The requests wait until the replica of a new group is opened.
    Awaited(Vec<(Frame, Request)>),
    Open(Group),
}

struct Append {
    frame: Frame,
    reply: MaybeDone<BoxFuture<'static, Reply>>,
}

/// Decides whether the leader may hold back the commit position.
struct Readers<'a> {
    /// `None` for groups other than partitions. They always get the position at once.
    cell: Option<&'a PartitionCell>,
    seen_at: Option<Instant>,
    /// What the leader was told last.
    is_unhurried: bool,
}

impl IncomingAppends {
    /// Returns the run that begins with this frame, and the task that serves it. The caller must spawn the task.
    pub(super) fn start(
        first: &Frame,
        groups: Arc<GroupTable>,
        responses: FrameSender,
    ) -> (Self, impl Future<Output = ()> + Send + use<>) {
        let window = Arc::new(Mutex::new(Window {
            appends: VecDeque::new(),
            target: Target::Awaited(Vec::new()),
            waker: Waker::noop().clone(),
            is_closed: false,
        }));
        let run = Self {
            id: first.append_stream,
            window: window.clone(),
        };
        let group = first.group;
        let serving = async move {
            if let Some(replica) = groups.wait_for_new(group).await {
                window.lock().open(replica.group());
                respond_to_all(&replica, &window, &responses).await;
            }
            let rest = window.lock().end();
            for frame in rest {
                let reply = Reply::Refused(RequestError::StreamEnded);
                // If the connection is closed, the peer has already cancelled the request.
                let _ = responses.send(frame.reply_to(reply.encode())).await;
            }
        };
        (run, serving)
    }

    /// Returns false if the run has ended. The caller must then respond.
    pub(super) fn push(&self, frame: &Frame, request: Request) -> bool {
        let mut window = self.window.lock();
        let has_room = !window.is_closed && window.len() < APPENDS_WAITING_MAX;
        if has_room {
            window.submit(frame.address(), request);
        }
        has_room
    }

    /// Whether every append has its response.
    pub(super) fn is_drained(&self) -> bool {
        self.window.lock().len() == 0
    }
}

impl Drop for IncomingAppends {
    fn drop(&mut self) {
        let mut window = self.window.lock();
        window.is_closed = true;
        window.waker.wake_by_ref();
    }
}

impl Window {
    fn len(&self) -> usize {
        match &self.target {
            Target::Awaited(early) => early.len(),
            Target::Open(_) => self.appends.len(),
        }
    }

    fn open(&mut self, group: &Group) {
        let target = std::mem::replace(&mut self.target, Target::Open(group.clone()));
        if let Target::Awaited(early) = target {
            for (frame, request) in early {
                self.submit(frame, request);
            }
        }
    }

    /// The first poll of an append puts it into the queue of the group, so they keep their order. If that queue is full, a later
    /// one can get there first. The group then reports a conflict, and the leader sends both again.
    fn submit(&mut self, frame: Frame, request: Request) {
        let group = match &mut self.target {
            Target::Awaited(early) => return early.push((frame, request)),
            Target::Open(group) => group.clone(),
        };
        let appending = async move {
            let result = group.raft.append_entries(request).await;
            result.map_or(Reply::Refused(RequestError::Stopped), Reply::from)
        };
        let mut reply = maybe_done(appending.boxed());
        let mut context = Context::from_waker(&self.waker);
        if reply.poll_unpin(&mut context).is_ready() {
            self.waker.wake_by_ref();
        }
        self.appends.push_back(Append { frame, reply });
    }

    /// `None` after the last append.
    fn poll_reply(&mut self, context: &mut Context<'_>) -> Poll<Option<(Frame, Reply)>> {
        self.waker.clone_from(context.waker());
        let is_done = |append: &mut Append| append.reply.poll_unpin(context).is_ready();
        match self.appends.pop_front_if(is_done) {
            Some(Append {
                frame,
                reply: MaybeDone::Done(reply),
            }) => Poll::Ready(Some((frame, reply))),
            _ if self.is_closed && self.appends.is_empty() => Poll::Ready(None),
            _ => Poll::Pending,
        }
    }

    /// Returns the frames that have no response.
    fn end(&mut self) -> Vec<Frame> {
        self.is_closed = true;
        // The connection keeps an ended run for a while, which must not keep the group.
        match std::mem::replace(&mut self.target, Target::Awaited(Vec::new())) {
            Target::Awaited(early) => early.into_iter().map(|(frame, _)| frame).collect(),
            Target::Open(_) => self.appends.drain(..).map(|append| append.frame).collect(),
        }
    }
}

impl<'a> Readers<'a> {
    fn of(replica: &'a Replica) -> Self {
        let cell = match replica {
            Replica::Partition(partition) => {
                let cell: &PartitionCell = partition.cell();
                Some(cell)
            }
            Replica::Metadata(_) | Replica::Coordinator(_) => None,
        };
        Self {
            cell,
            seen_at: None,
            is_unhurried: false,
        }
    }

    fn mark(&mut self, response: &mut OutgoingFrame) {
        let Some(cell) = self.cell else { return };
        if cell.is_watched() {
            (self.seen_at, self.is_unhurried) = (Some(Instant::now()), false);
        } else if !self.is_unhurried {
            self.is_unhurried = self.seen_at.is_none_or(|at| at.elapsed() > READER_MEMORY);
        }
        if self.is_unhurried {
            response.set_unhurried();
        }
    }

    /// Waits for a reader of which the leader does not know. It is safe to cancel this call.
    async fn wait_for_new(&mut self) {
        match self.cell {
            Some(cell) if self.is_unhurried => cell.wait_watched().await,
            _ => std::future::pending().await,
        }
        (self.seen_at, self.is_unhurried) = (Some(Instant::now()), false);
    }
}

/// Ends with the first append that fails.
async fn respond_to_all(replica: &Replica, window: &Mutex<Window>, responses: &FrameSender) {
    let group = replica.group();
    let mut readers = Readers::of(replica);
    let mut has_failed = false;
    while !has_failed {
        let response = tokio::select! {
            biased;
            next = poll_fn(|context| window.lock().poll_reply(context)) => {
                let Some((frame, reply)) = next else { return };
                if reply.accepts_leader() {
                    group.election.note_append();
                }
                group.wake();
                has_failed = !matches!(reply, Reply::Matched(_));
                let mut response = frame.reply_to(reply.encode());
                readers.mark(&mut response);
                response
            }
            () = readers.wait_for_new() => OutgoingFrame::reader_announcement(group.id),
        };
        if responses.send(response).await.is_err() {
            return;
        }
    }
}
