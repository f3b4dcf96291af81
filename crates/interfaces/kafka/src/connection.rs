//! One connection. Requests are handled one after the other, so that an offset commit never overtakes an earlier one.
//! Only a record batch does not wait until the one before it is stored. One task reads, appends and writes.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_ingress::Rate;
use flotilla_local::{Appender, Appending};
use flotilla_net::limits::UNAUTHENTICATED_MS_MAX;
use flotilla_net::memory::budget;
use flotilla_net::{ConnectionHandle, when_woken};
use tokio::io::{AsyncRead, AsyncWriteExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::codec::frame::{FrameError, Frames};
use crate::handlers::{self, Outcome, PendingResponse};
use crate::limits::KAFKA_REQUEST_BYTES_MAX;
use crate::repoll::repoll;
use crate::response_queue::ResponseQueue;
use crate::session::Session;
use crate::socket::{Socket, Stream};

/// Maximum number of requests without a response. Further ones are read later. Kafka's producers have 5.
const IN_FLIGHT_MAX: usize = 32;

/// Smaller responses are not counted against the memory of the node.
const COUNTED_BYTES_MIN: usize = 16 << 10;

/// While the node reaches no majority, it closes each connection after this time. A client asks the nodes to which it is connected,
/// and tries the others only after it has lost a connection.
const MINORITY_CONNECTION_AGE_MAX: Duration = Duration::from_secs(5);

const UNREAD_REQUESTS: &str = "a Kafka producer with acks=0 has gone before the node had read all of its requests: \
                               records can be missing, use acks=all";

/// A request without a response, its share of the memory of the connection, and its bytes, which hold that of the node.
type Queued = (PendingResponse, OwnedSemaphorePermit, Bytes);

/// Serves until the client closes the connection or breaks the protocol, or until `stop` is cancelled.
pub(crate) async fn serve(stream: impl Stream, session: Arc<Session>, stop: &CancellationToken) {
    let Appending { appender, work } = session.local.appending();
    let socket = Box::new(Socket::new(stream));
    let serving = pin!(async {
        let work = pin!(work);
        tokio::select! {
            biased;
            () = when_woken(work) => {}
            () = exchange(&socket, &session, appender, stop) => {}
        }
    });
    repoll(serving).await;
    handlers::share::on_closed(&session).await;
    if let owed @ 1.. = session.throttle.take_owed_bytes()
        && let Ok(allowance) = session.allowance()
    {
        allowance.take_ahead(Rate::Write, owed);
    }
}

async fn exchange(
    socket: &Socket<impl Stream>,
    session: &Arc<Session>,
    appender: Box<dyn Appender>,
    stop: &CancellationToken,
) {
    let (queue, pending) = mpsc::channel(IN_FLIGHT_MAX);
    // Each poll of a token takes its lock, so connections do not share one.
    let stop = stop.child_token();
    let reading = async {
        let mut queue = ResponseQueue::new(queue, &session.throttle);
        read(socket, session, appender, &mut queue, &stop).await;
        session.shares.ended.cancel();
        queue.release().await;
    };
    let writing = write(socket, session, pending);
    let refusal = stays_unauthenticated(session);
    tokio::pin!(reading, writing, refusal);
    tokio::select! {
        biased;
        () = when_woken(refusal) => {}
        // The requests before the end still get their responses.
        () = &mut reading => writing.await,
        () = &mut writing => {}
    }
}

/// Ready if the client has not authenticated in time.
async fn stays_unauthenticated(session: &Session) {
    sleep(Duration::from_millis(UNAUTHENTICATED_MS_MAX)).await;
    if !session.is_unauthenticated().await {
        return std::future::pending().await;
    }
    let seconds = UNAUTHENTICATED_MS_MAX / 1_000;
    tracing::warn!(client = %session.address, "closed the connection of a Kafka client that has not authenticated within {seconds} s");
}

async fn read(
    input: &Socket<impl Stream>,
    session: &Arc<Session>,
    mut appender: Box<dyn Appender>,
    queue: &mut ResponseQueue<'_, Queued>,
    stop: &CancellationToken,
) {
    let mut frames = Frames::new(input, session.config.unfinished_timeout);
    let memory = Arc::new(Semaphore::new(KAFKA_REQUEST_BYTES_MAX));
    frames.is_unauthenticated = true;
    frames.on_incomplete = |socket| socket.acknowledge_now();
    // Extending a timer is cheaper than a new one for each request.
    let mut idle = pin!(sleep(session.config.idle_limit));
    let stopped = pin!(stop.cancelled());
    let mut stopped = when_woken(stopped);
    let mut majority_check_at = Instant::now() + MINORITY_CONNECTION_AGE_MAX;
    loop {
        if frames.is_unauthenticated {
            // One request at a time. The previous one may have been the last step of SASL.
            drop(memory.acquire_many(KAFKA_REQUEST_BYTES_MAX as u32).await);
            frames.is_unauthenticated = session.is_unauthenticated().await;
        }
        if session.produce_order.lock().must_close() {
            tracing::warn!(client = %session.address, "closed the connection of a Kafka producer to keep its records in order: it does not pause after an error, raise its retry.backoff.ms");
            return;
        }
        if session.must_depart() {
            tracing::debug!(client = %session.address, "closed the connection of a Kafka client, so that it looks for the successor of this cluster");
            return;
        }
        if !reads_ahead(&mut frames, queue).await {
            stop.run_until_cancelled(session.throttle.pause()).await;
        }
        let now = Instant::now();
        if now >= majority_check_at {
            if session.local.lacks_majority() {
                tracing::debug!(client = %session.address, "closed the connection of a Kafka client, so that it looks for a majority");
                return;
            }
            majority_check_at = now + MINORITY_CONNECTION_AGE_MAX / 5;
        }
        session.produce_order.lock().on_wait_started(now);
        idle.as_mut().reset(now + session.config.idle_limit);
        let next = tokio::select! {
            biased;
            () = &mut stopped => Ok(None),
            next = frames.next() => next,
            () = &mut idle => Ok(None),
        };
        session.produce_order.lock().on_wait_ended(Instant::now());
        let request = match next {
            Ok(Some(request)) => request,
            Err(FrameError::Io(error)) if session.throttle.delays_unacknowledged() => {
                tracing::warn!(client = %session.address, %error, "{UNREAD_REQUESTS}");
                return;
            }
            Err(error) if !matches!(error, FrameError::Io(_)) => {
                tracing::warn!(client = %session.address, %error, "closed the connection of a client at the port for Kafka's clients");
                return;
            }
            _ => return,
        };
        if memory.available_permits() < request.len() {
            // Responses that are held back have a share of the memory.
            queue.release().await;
        }
        let Ok(share) = Arc::clone(&memory)
            .acquire_many_owned(request.len() as u32)
            .await
        else {
            return;
        };
        match handlers::begin(session, &mut *appender, request.clone()).await {
            Ok(begun) => {
                let bytes = request.len();
                let queued = (begun.response, share, request);
                let pushed = if begun.is_unacknowledged {
                    queue.push_unacknowledged(queued, bytes).await
                } else {
                    queue.push(queued).await
                };
                if pushed.is_err() {
                    return;
                }
            }
            Err(error) => {
                tracing::warn!(client = %session.address, %error, "closed the connection of a Kafka client");
                return;
            }
        }
    }
}

/// Whether responses are held back for a further request that has arrived. Otherwise they are released.
async fn reads_ahead(
    frames: &mut Frames<impl AsyncRead + Unpin>,
    queue: &mut ResponseQueue<'_, Queued>,
) -> bool {
    let Some(patience) = queue.patience() else {
        return false;
    };
    let started_at = Instant::now();
    if patience.is_zero() || !matches!(timeout(patience, frames.arrival()).await, Ok(Ok(()))) {
        queue.release().await;
        return false;
    }
    queue.on_waited(started_at.elapsed());
    true
}

/// Stores what a producer with `acks=0` has sent before it closed the connection.
async fn finish_without_client(session: &Session, mut queue: mpsc::Receiver<Queued>) {
    if !queue.is_closed() {
        tracing::warn!(client = %session.address, "{UNREAD_REQUESTS}");
    }
    while let Some((pending, _share, _request)) = queue.recv().await {
        if matches!(pending.await, Outcome::Close) {
            return;
        }
    }
}

async fn write(
    mut output: &Socket<impl Stream>,
    session: &Session,
    mut queue: mpsc::Receiver<Queued>,
) {
    while let Some((pending, share, request)) = queue.recv().await {
        let frame = match pending.await {
            Outcome::Response(frame) => frame,
            Outcome::Nothing => continue,
            Outcome::Close if session.throttle.is_unacknowledged() => {
                tracing::warn!(client = %session.address, "closed the connection of a Kafka producer with acks=0 after an error, such as a full quota: its records are lost, use acks=all");
                return;
            }
            Outcome::Close => return,
        };
        drop(request);
        let _memory = Some(frame.size())
            .filter(|bytes| *bytes >= COUNTED_BYTES_MIN)
            .map(|bytes| {
                budget()
                    .responses
                    .charge(bytes, ConnectionHandle::current().as_ref())
            });
        match timeout(session.config.write_stall_timeout, output.send(frame)).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) if session.throttle.is_unacknowledged() => {
                drop(share);
                return finish_without_client(session, queue).await;
            }
            Ok(Err(_)) => return,
            Err(_) => {
                tracing::warn!(client = %session.address, "closed the connection of a Kafka client that does not read its responses");
                return;
            }
        }
    }
    let _ = output.shutdown().await;
}
