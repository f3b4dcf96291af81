//! A connection through a proxy, with both of its ends.

use std::future::Future;
use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};

use crate::{Network, Plan, Route, RouteCounts, RouteOptions};

const TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A listener, and a route to it.
pub(crate) struct Line {
    pub(crate) network: Network,
    pub(crate) route: Route,
    pub(crate) upstream: TcpListener,
}

/// One connection through the route of a [`Line`], with both of its ends.
pub(crate) struct Link {
    pub(crate) line: Line,
    pub(crate) dialer: TcpStream,
    pub(crate) listener: TcpStream,
}

impl Line {
    pub(crate) async fn open() -> Self {
        let network = Network::new(1);
        let upstream = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let options = RouteOptions::new("client", "node 1", upstream.local_addr().unwrap());
        let route = network.open(options).unwrap();
        Self {
            network,
            route,
            upstream,
        }
    }

    pub(crate) async fn dial(&self) -> io::Result<TcpStream> {
        in_time(TcpStream::connect(self.route.address())).await
    }

    pub(crate) async fn accept(&self) -> TcpStream {
        in_time(self.upstream.accept()).await.unwrap().0
    }

    /// Connects, and transfers one byte in each direction to verify that the connection is complete.
    pub(crate) async fn connect(&self) -> (TcpStream, TcpStream) {
        let mut dialer = self.dial().await.unwrap();
        let mut listener = self.accept().await;
        send(&mut dialer, "?").await;
        receive(&mut listener, "?").await;
        send(&mut listener, "!").await;
        receive(&mut dialer, "!").await;
        (dialer, listener)
    }

    pub(crate) fn plan(&self, plan: Plan) {
        self.route.set_plan(plan);
    }

    /// Waits until the counters satisfy a condition.
    pub(crate) async fn until(&self, what: &str, fits: impl Fn(&RouteCounts) -> bool) {
        until(what, async || fits(&self.route.counts()).then_some(())).await;
    }

    pub(crate) async fn until_refused(&self) {
        until("whoever dials is refused", async || {
            let error = self.dial().await.err()?;
            (error.kind() == io::ErrorKind::ConnectionRefused).then_some(())
        })
        .await;
    }
}

impl Link {
    pub(crate) async fn open() -> Self {
        let line = Line::open().await;
        let (dialer, listener) = line.connect().await;
        Self {
            line,
            dialer,
            listener,
        }
    }
}

pub(crate) async fn until<T>(what: &str, mut ask: impl AsyncFnMut() -> Option<T>) -> T {
    let end = Instant::now() + TIMEOUT;
    loop {
        if let Some(response) = ask().await {
            return response;
        }
        assert!(Instant::now() < end, "waited in vain until {what}");
        // Counters and kernel buffers send no notifications, so they are polled.
        sleep(POLL_INTERVAL).await;
    }
}

pub(crate) async fn in_time<T>(future: impl Future<Output = T>) -> T {
    timeout(TIMEOUT, future).await.expect("it takes too long")
}

pub(crate) async fn send(stream: &mut TcpStream, text: &str) {
    in_time(stream.write_all(text.as_bytes())).await.unwrap();
}

/// Reads as many bytes as `text` has, and checks that they are equal.
pub(crate) async fn receive(stream: &mut TcpStream, text: &str) {
    let mut bytes = vec![0; text.len()];
    in_time(stream.read_exact(&mut bytes)).await.unwrap();
    assert_eq!(String::from_utf8_lossy(&bytes), text);
}

/// Result of the next read: the number of bytes, or an error.
pub(crate) async fn read_once(stream: &mut TcpStream) -> Result<usize, io::ErrorKind> {
    let read = in_time(stream.read(&mut [0; 1_024])).await;
    read.map_err(|error| error.kind())
}

/// Asserts that there is nothing to read, not even an end of the stream.
pub(crate) fn assert_silent(stream: &TcpStream) {
    match stream.try_read(&mut [0; 1_024]) {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
        other => panic!("it is not silent: {other:?}"),
    }
}
