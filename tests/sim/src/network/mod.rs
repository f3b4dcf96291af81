//! The simulated network. Data is sent in packets with an arrival time. Links can be interrupted in each direction.
//!
//! ```text
//!   stream, call ──► packet (from, to, due) ──► queue ──due──► inbox of the host
//!                                                │ link cut
//!                                                ▼
//!                                               held until the link is restored
//! ```
//!
//! The network behaves like TCP. If a link is interrupted, the data in transit arrives in order after the end of
//! the interruption, unless the connection was closed in the meantime. A host without power does not respond. A
//! host whose process has ended refuses connections.

mod connector;
mod stream;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use flotilla_types::TopicId;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

pub(crate) use self::connector::SimConnector;
use self::stream::{Ends, SimStream};
use crate::calls::{Call, Reply, Request, Response};
use crate::time::Time;
use crate::trace::Trace;

/// A machine: a node of the cluster, identified by its node ID, or the machine on which all clients run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Host(pub(crate) u64);

pub(crate) const CLIENTS: Host = Host(100);
/// Capacity of the inbox of a host. Further arrivals are refused.
const ARRIVALS_MAX: usize = 10_000;

/// An incoming connection or call.
pub(crate) enum Arrival {
    Connection(SimStream),
    Call(Box<Call>),
}

#[derive(Clone)]
pub(crate) struct Network {
    state: Arc<Mutex<State>>,
    time: Time,
    trace: Trace,
}

struct State {
    rng: StdRng,
    queue: BTreeMap<(u64, u64), Packet>,
    sent: u64,
    held: BTreeMap<(Host, Host), Vec<Packet>>,
    faults: BTreeMap<(Host, Host), LinkFault>,
    doors: BTreeMap<Host, Listener>,
    /// Usual maximum latency of a packet. Milliseconds.
    delay_ms_max: u64,
}

/// A fault of the link from one host to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkFault {
    Cut,
    /// A firewall blocks the connections that the sender opens, but not its responses.
    ClosedPort,
    /// Packets above this number of bytes are lost, and block their connection.
    LosesAbove(usize),
    /// Additional latency in milliseconds.
    Delay(u64),
}

enum Listener {
    /// No process listens. Connections are refused.
    Closed,
    /// The host has no power. It does not respond.
    Dark,
    Open(mpsc::Sender<Arrival>),
}

struct Packet {
    from: Host,
    to: Host,
    content: Content,
}

enum Content {
    Dial(oneshot::Sender<io::Result<SimStream>>),
    Dialled(
        oneshot::Sender<io::Result<SimStream>>,
        io::Result<SimStream>,
    ),
    Bytes(Ends, Vec<u8>),
    Close(Ends),
    Reset(Ends),
    Call(Box<Call>),
    Response(oneshot::Sender<Response>, Response),
}

impl LinkFault {
    fn holds(self, content: &Content) -> bool {
        match (self, content) {
            (Self::Cut, _) | (Self::ClosedPort, Content::Dial(_)) => true,
            (Self::ClosedPort, Content::Bytes(ends, _) | Content::Close(ends)) => {
                !ends.carries_responses()
            }
            (Self::LosesAbove(bytes_max), Content::Bytes(ends, bytes)) => {
                ends.set_blocked(ends.is_blocked() || bytes.len() > bytes_max);
                ends.is_blocked()
            }
            (Self::LosesAbove(_), Content::Close(ends)) => ends.is_blocked(),
            _ => false,
        }
    }
}

impl Content {
    fn name(&self) -> &'static str {
        match self {
            Self::Dial(_) => "dial",
            Self::Dialled(..) => "dialled",
            Self::Bytes(..) => "bytes",
            Self::Close(_) => "close",
            Self::Reset(_) => "reset",
            Self::Call(_) => "call",
            Self::Response(..) => "answer",
        }
    }
}

impl Network {
    pub(crate) fn new(seed: u64, time: Time, trace: Trace) -> Self {
        let state = State {
            rng: StdRng::seed_from_u64(seed),
            queue: BTreeMap::new(),
            sent: 0,
            held: BTreeMap::new(),
            faults: BTreeMap::new(),
            doors: BTreeMap::new(),
            delay_ms_max: 2,
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            time,
            trace,
        }
    }

    /// Starts to listen on a host.
    pub(crate) fn open(&self, host: Host) -> mpsc::Receiver<Arrival> {
        let (sender, receiver) = mpsc::channel(ARRIVALS_MAX);
        self.state.lock().doors.insert(host, Listener::Open(sender));
        receiver
    }

    /// Stops listening on a host. The machine still runs and refuses connections.
    pub(crate) fn close(&self, host: Host) {
        self.state.lock().doors.insert(host, Listener::Closed);
    }

    /// Powers a host off. It does not respond any more.
    pub(crate) fn power_off(&self, host: Host) {
        self.state.lock().doors.insert(host, Listener::Dark);
    }

    pub(crate) fn cut(&self, from: Host, to: Host) {
        self.disturb(from, to, LinkFault::Cut);
    }

    /// Replaces the fault of a link. Packets that the new one lets pass are sent again.
    pub(crate) fn disturb(&self, from: Host, to: Host, fault: LinkFault) {
        let released: Vec<_> = {
            let mut state = self.state.lock();
            state.faults.insert((from, to), fault);
            let held = state.held.entry((from, to)).or_default();
            held.extract_if(.., |parcel| !fault.holds(&parcel.content))
                .collect()
        };
        for parcel in released {
            self.send(parcel);
        }
    }

    pub(crate) fn set_delay_ms_max(&self, delay_ms_max: u64) {
        self.state.lock().delay_ms_max = delay_ms_max;
    }

    /// Restores all links and the usual latency. Packets that were held are sent again.
    pub(crate) fn heal(&self) {
        let held = {
            let mut state = self.state.lock();
            state.faults.clear();
            state.delay_ms_max = 2;
            std::mem::take(&mut state.held)
        };
        for parcel in held.into_values().flatten() {
            if let Content::Bytes(ends, _) = &parcel.content {
                ends.set_blocked(false);
            }
            self.send(parcel);
        }
    }

    /// Delivers all packets that are due.
    pub(crate) fn deliver_due(&self) {
        let now = self.time.now_ms();
        loop {
            let parcel = {
                let mut state = self.state.lock();
                match state.queue.first_entry() {
                    Some(entry) if entry.key().0 <= now => entry.remove(),
                    _ => return,
                }
            };
            self.deliver(parcel);
        }
    }

    /// Sends a request to a node. The response may never arrive.
    pub(crate) async fn call(
        &self,
        from: Host,
        to: Host,
        topic: Option<TopicId>,
        request: Request,
    ) -> Response {
        let (reply, response) = oneshot::channel();
        let call = Call {
            topic,
            request,
            reply: Reply {
                at: to,
                caller: from,
                to: reply,
                network: self.clone(),
            },
        };
        self.send(Packet {
            from,
            to,
            content: Content::Call(Box::new(call)),
        });
        match response.await {
            Ok(response) => response,
            // The request or its response was lost. The caller is not notified.
            Err(_) => std::future::pending().await,
        }
    }

    pub(crate) fn respond(
        &self,
        from: Host,
        to: Host,
        reply: oneshot::Sender<Response>,
        response: Response,
    ) {
        self.send(Packet {
            from,
            to,
            content: Content::Response(reply, response),
        });
    }

    async fn dial(&self, from: Host, to: Host) -> io::Result<SimStream> {
        let (reply, response) = oneshot::channel();
        self.send(Packet {
            from,
            to,
            content: Content::Dial(reply),
        });
        match response.await {
            Ok(result) => result,
            Err(_) => std::future::pending().await,
        }
    }

    fn send(&self, parcel: Packet) {
        let now = self.time.now_ms();
        let mut state = self.state.lock();
        if matches!(state.doors.get(&parcel.from), Some(Listener::Dark)) {
            drop(state);
            return drop(parcel);
        }
        let delay = state.delay_ms_max;
        let mut due = now + 1 + state.rng.random_range(0..=delay);
        if let Some(LinkFault::Delay(delay_ms)) = state.faults.get(&(parcel.from, parcel.to)) {
            due += delay_ms;
        }
        // Bytes of one connection stay in order.
        if let Content::Bytes(ends, _) | Content::Close(ends) = &parcel.content {
            due = ends.in_order(due);
        }
        state.sent += 1;
        let number = state.sent;
        state.queue.insert((due, number), parcel);
    }

    fn deliver(&self, parcel: Packet) {
        let Packet { from, to, content } = parcel;
        self.trace.note(self.time.now_ms(), || match &content {
            Content::Bytes(_, bytes) => {
                format!("{} > {} {}", from.0, to.0, crate::trace::digest(bytes))
            }
            content => format!("{} > {} {}", from.0, to.0, content.name()),
        });
        let door = {
            let mut state = self.state.lock();
            let fault = state.faults.get(&(from, to));
            if fault.is_some_and(|fault| fault.holds(&content)) {
                let parcel = Packet { from, to, content };
                return state.held.entry((from, to)).or_default().push(parcel);
            }
            match state.doors.get(&to) {
                Some(Listener::Dark) => None,
                Some(Listener::Open(door)) => Some(Some(door.clone())),
                Some(Listener::Closed) | None => Some(None),
            }
        };
        let Some(process) = door else {
            return drop(content);
        };
        let back = |content| Packet {
            from: to,
            to: from,
            content,
        };
        match content {
            Content::Dial(reply) => {
                let result = match &process {
                    None => Err(io::ErrorKind::ConnectionRefused.into()),
                    Some(door) => {
                        let (near, far) = SimStream::pair(self, from, to);
                        match door.try_send(Arrival::Connection(far)) {
                            Ok(()) => Ok(near),
                            Err(_) => Err(io::ErrorKind::ConnectionRefused.into()),
                        }
                    }
                };
                self.send(back(Content::Dialled(reply, result)));
            }
            // If the dialling side is gone, the connection is dropped.
            Content::Dialled(reply, result) => drop(reply.send(result)),
            Content::Bytes(ends, bytes) => {
                if let Err(ends) = ends.arrive(bytes) {
                    self.send(back(Content::Reset(ends)));
                }
            }
            Content::Close(ends) => ends.close(),
            Content::Reset(ends) => ends.reset(),
            Content::Call(call) => match process {
                None => call.refuse(),
                Some(door) => {
                    if let Err(TrySendError::Full(arrival) | TrySendError::Closed(arrival)) =
                        door.try_send(Arrival::Call(call))
                        && let Arrival::Call(call) = arrival
                    {
                        call.refuse();
                    }
                }
            },
            Content::Response(reply, response) => drop(reply.send(response)),
        }
    }
}
