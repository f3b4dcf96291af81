//! One connection through the proxy.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::watch;

use crate::counters::{add, subtract};
use crate::intake::Intake;
use crate::orders::{ConnectionFault, Orders};
use crate::pipe::{Pipe, PipeEnd};
use crate::plan::{Condition, Direction};
use crate::route::RouteState;

/// Receive buffer that is requested from the kernel for each connection. By default, the kernel buffers tens of
/// megabytes of a busy connection, and this data then seems to have passed a cut.
pub(crate) const KERNEL_BYTES: u32 = 256 << 10;

pub(crate) struct Connection {
    route: Arc<RouteState>,
    dialer: TcpStream,
    forth: Intake,
    back: Intake,
    faults: ConnectionFaults,
    _open: Open,
}

/// Faults of the whole connection, in order.
struct ConnectionFaults {
    orders: watch::Receiver<Orders>,
    seen: Orders,
}

/// How a connection ends.
enum Outcome {
    /// Both sides have closed it.
    Closed,
    /// One side is gone, and the other side is notified.
    Reset,
    /// A fault ends it.
    Faulted(ConnectionFault),
    /// The sender of this direction has ended it, and the other side is not notified.
    HalfOpen(Direction),
}

/// Counts a connection while it is open.
struct Open(Arc<RouteState>);

impl Connection {
    /// `orders` are those that were in force when the connection was accepted.
    pub(crate) fn new(route: Arc<RouteState>, dialer: TcpStream, orders: Orders) -> Self {
        let number = route.number_connection();
        let seed = |direction| route.connection_seed(number, direction);
        Self {
            forth: Intake::new(
                Arc::clone(route.lane(Direction::Forth)),
                seed(Direction::Forth),
            ),
            back: Intake::new(
                Arc::clone(route.lane(Direction::Back)),
                seed(Direction::Back),
            ),
            faults: ConnectionFaults {
                orders: route.orders(),
                seen: orders,
            },
            _open: Open::new(Arc::clone(&route)),
            route,
            dialer,
        }
    }

    /// Serves the connection until it ends. Cancellation closes both sockets.
    pub(crate) async fn run(mut self) {
        // If the dialer is already gone, the first read returns the error.
        let _ = self.dialer.set_nodelay(true);
        let fault = tokio::select! {
            biased;
            fault = self.faults.next() => Some(fault),
            is_wanted = wait_for_way(&self.route, &mut self.dialer, &mut self.forth) => {
                if !is_wanted {
                    return;
                }
                None
            }
        };
        match fault {
            // A fault that occurs during this call is applied when the connection is complete.
            None => match dial(self.route.upstream()).await {
                Ok(listener) => self.carry(listener).await,
                Err(error) => self.give_up(&error),
            },
            Some(fault) => {
                self.count_fault(fault);
                match fault {
                    ConnectionFault::HalfOpen(Direction::Back) => {
                        keep_half_open(self.dialer, self.forth, self.faults).await;
                    }
                    ConnectionFault::HalfOpen(Direction::Forth) | ConnectionFault::Reset => {
                        reset(self.dialer)
                    }
                }
            }
        }
    }

    fn give_up(self, error: &io::Error) {
        tracing::debug!(%error, to = self.route.to(), "nobody listens at the end of a route");
        add(&self.route.counters().unreachable, 1);
        reset(self.dialer);
    }

    async fn carry(mut self, mut listener: TcpStream) {
        let (dialer_gone, listener_gone) = (AtomicBool::new(false), AtomicBool::new(false));
        let (dialer_read, dialer_write) = self.dialer.split();
        let (listener_read, listener_write) = listener.split();
        let mut forth = Pipe {
            from: dialer_read,
            to: listener_write,
            intake: self.forth,
            orders: self.route.orders(),
            is_sender_gone: &dialer_gone,
            is_receiver_gone: &listener_gone,
            turn: None,
        };
        let mut back = Pipe {
            from: listener_read,
            to: dialer_write,
            intake: self.back,
            orders: self.route.orders(),
            is_sender_gone: &listener_gone,
            is_receiver_gone: &dialer_gone,
            turn: None,
        };
        let outcome = tokio::select! {
            biased;
            fault = self.faults.next() => Outcome::Faulted(fault),
            outcome = pass(&self.route, &mut forth, &mut back) => outcome,
        };
        (self.forth, self.back) = (forth.intake, back.intake);
        self.finish(listener, outcome).await;
    }

    async fn finish(mut self, listener: TcpStream, outcome: Outcome) {
        let lost = match outcome {
            Outcome::Closed => return,
            Outcome::Reset => None,
            Outcome::Faulted(fault) => {
                self.count_fault(fault);
                match fault {
                    ConnectionFault::Reset => None,
                    ConnectionFault::HalfOpen(direction) => Some(direction),
                }
            }
            Outcome::HalfOpen(direction) => Some(direction),
        };
        match lost {
            None => {
                reset(self.dialer);
                reset(listener);
            }
            Some(Direction::Forth) => {
                reset(self.dialer);
                keep_half_open(listener, self.back, self.faults).await;
            }
            Some(Direction::Back) => {
                reset(listener);
                keep_half_open(self.dialer, self.forth, self.faults).await;
            }
        }
    }

    fn count_fault(&mut self, fault: ConnectionFault) {
        match fault {
            ConnectionFault::Reset => {
                add(&self.route.counters().resets, 1);
                self.forth.count_hit();
                self.back.count_hit();
            }
            ConnectionFault::HalfOpen(Direction::Forth) => self.forth.count_hit(),
            ConnectionFault::HalfOpen(Direction::Back) => self.back.count_hit(),
        }
    }
}

/// Waits until the plan allows a new connection. Returns `false` if the dialer gave up in the meantime; the other side
/// then never sees the connection.
async fn wait_for_way(route: &RouteState, dialer: &mut TcpStream, forth: &mut Intake) -> bool {
    if !route.orders().borrow().plan.has(Condition::Cut) {
        return true;
    }
    forth.set_condition(Condition::Cut);
    forth.count_hit();
    let (read, _) = dialer.split();
    tokio::select! {
        biased;
        _ = route.wait_for_plan(Orders::allows_connections) => return true,
        () = forth.fill(&read) => {}
    }
    if forth.end().is_some() {
        return false;
    }
    route.wait_for_plan(Orders::allows_connections).await;
    true
}

async fn dial(upstream: SocketAddr) -> io::Result<TcpStream> {
    let socket = match upstream {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_recv_buffer_size(KERNEL_BYTES)?;
    let stream = socket.connect(upstream).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Forwards data in both directions until the connection ends by itself.
async fn pass(route: &RouteState, forth: &mut Pipe<'_>, back: &mut Pipe<'_>) -> Outcome {
    let (mut forth_end, mut back_end) = (None, None);
    while forth_end.is_none() || back_end.is_none() {
        // The order is random, because the direction that is polled first may use up the budget of the task.
        let (direction, end) = tokio::select! {
            end = forth.run(), if forth_end.is_none() => (Direction::Forth, end),
            end = back.run(), if back_end.is_none() => (Direction::Back, end),
        };
        match (end, direction) {
            (PipeEnd::Reset, _) => return Outcome::Reset,
            (PipeEnd::Untold, direction) => return Outcome::HalfOpen(direction),
            (_, Direction::Forth) => forth_end = Some(end),
            (_, Direction::Back) => back_end = Some(end),
        }
    }
    match (forth_end, back_end) {
        (Some(PipeEnd::ReceiverGone), Some(PipeEnd::Closed)) => {
            wait_until_end_is_visible(route, Direction::Back).await
        }
        (Some(PipeEnd::Closed), Some(PipeEnd::ReceiverGone)) => {
            wait_until_end_is_visible(route, Direction::Forth).await
        }
        _ => Outcome::Closed,
    }
}

/// Waits until the plan lets the receiver of this direction learn that the sender is gone.
async fn wait_until_end_is_visible(route: &RouteState, direction: Direction) -> Outcome {
    let passes = |orders: &Orders| orders.plan.condition(direction) != Condition::Cut;
    let condition = route.wait_for_plan(passes).await.condition(direction);
    match condition {
        Condition::HalfOpen => Outcome::HalfOpen(direction),
        _ => Outcome::Reset,
    }
}

/// Keeps one side of a connection open after the other side is gone, and does not notify it. Data that it sends is not
/// forwarded.
async fn keep_half_open(mut stream: TcpStream, mut intake: Intake, mut faults: ConnectionFaults) {
    intake.set_condition(Condition::Cut);
    let ends_by_itself = async {
        let (read, _) = stream.split();
        intake.fill(&read).await;
        if intake.end().is_none() {
            pending::<()>().await;
        }
    };
    let is_reset = tokio::select! {
        biased;
        () = faults.reset() => true,
        () = ends_by_itself => false,
    };
    if is_reset {
        reset(stream);
    }
}

fn reset(stream: TcpStream) {
    // If the socket cannot be reset, it is closed instead.
    let _ = stream.set_zero_linger();
}

impl ConnectionFaults {
    /// The next fault of the connection. Cancel safe.
    async fn next(&mut self) -> ConnectionFault {
        loop {
            let now = *self.orders.borrow_and_update();
            if let Some(fault) = now.fault_since(&self.seen) {
                self.seen = now;
                return fault;
            }
            if self.orders.changed().await.is_err() {
                pending::<()>().await;
            }
        }
    }

    async fn reset(&mut self) {
        while self.next().await != ConnectionFault::Reset {}
    }
}

impl Open {
    fn new(route: Arc<RouteState>) -> Self {
        add(&route.counters().connections, 1);
        add(&route.counters().connections_open, 1);
        Self(route)
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        subtract(&self.0.counters().connections_open, 1);
    }
}
