//! The HTTP/1.1 server of an endpoint. It can respond late, incompletely or not at all.

use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use flotilla_net::Listener;
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader,
};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Chooses the responses of a server.
pub trait Handler: Send + Sync + 'static {
    /// The server closes the connection if the body of a request is longer.
    const BODY_BYTES_MAX: usize = usize::MAX;

    fn handle(&self, request: Request) -> Reaction;
}

/// A complete request.
#[derive(Clone, Debug)]
pub struct Request {
    pub path: String,
    /// Names are in lower case.
    pub headers: BTreeMap<String, String>,
    pub body: Vec<u8>,
    /// Name in the certificate of the client.
    pub client: Option<String>,
}

/// A reply, with an optional callback.
pub struct Reaction {
    reply: Reply,
    on_sent: Option<Box<dyn FnOnce() + Send>>,
}

/// The reply of an endpoint to a request.
#[derive(Clone, Debug)]
pub enum Reply {
    Status(u16),
    /// A status and an additional header.
    With(u16, &'static str, String),
    /// Status 200 and this body.
    Body(String),
    After(Duration, u16),
    /// No response. The connection stays open.
    Hang,
    /// An incomplete response. The connection is closed in the middle of its head.
    CloseHalfWay,
    /// No response. The connection is closed after this time, or when the client closes it.
    CloseAfter(Duration),
}

impl Reaction {
    pub fn new(reply: Reply) -> Self {
        Self {
            reply,
            on_sent: None,
        }
    }

    /// Calls `callback` after a complete response was written. Otherwise, it is dropped.
    #[must_use]
    pub fn on_sent(mut self, callback: impl FnOnce() + Send + 'static) -> Self {
        self.on_sent = Some(Box::new(callback));
        self
    }
}

impl Reply {
    /// `None` if there is no complete response.
    pub(super) fn status(&self) -> Option<u16> {
        match self {
            Self::Status(status) | Self::With(status, ..) | Self::After(_, status) => Some(*status),
            Self::Body(_) => Some(200),
            Self::Hang | Self::CloseHalfWay | Self::CloseAfter(_) => None,
        }
    }
}

/// Serves requests until the future is dropped.
pub async fn serve(listener: TcpListener, handler: Arc<impl Handler>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                if let Ok((stream, _)) = accepted {
                    let handler = Arc::clone(&handler);
                    // Without it, responses are only slower.
                    let _ = stream.set_nodelay(true);
                    // A client may disconnect at any time.
                    connections.spawn(async move { drop(serve_connection(stream, None, &*handler).await) });
                }
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

pub(super) async fn serve_encrypted(mut listener: Listener, handler: Arc<impl Handler>) {
    let mut connections = JoinSet::new();
    loop {
        let mut connection = listener.accept().await;
        let handler = Arc::clone(&handler);
        connections.spawn(async move {
            if connection.handshake().await.is_ok() {
                let client = connection.remote().identity();
                let client = client.and_then(|client| client.name.map(str::to_owned));
                drop(serve_connection(connection, client, &*handler).await);
            }
        });
    }
}

/// Responds to the requests of one connection until one side closes it.
async fn serve_connection<H: Handler>(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    client: Option<String>,
    handler: &H,
) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let request = read_request(&mut stream, client.clone(), H::BODY_BYTES_MAX).await?;
        let Reaction { reply, on_sent } = handler.handle(request);
        let mut body = None;
        let (status, header) = match reply {
            Reply::Status(status) => (status, String::new()),
            Reply::Body(text) => {
                body = Some(text);
                (200, String::new())
            }
            Reply::With(status, name, value) => (status, format!("{name}: {value}\r\n")),
            Reply::After(delay, status) => {
                // This endpoint is slow on purpose.
                sleep(delay).await;
                (status, String::new())
            }
            Reply::Hang => pending().await,
            Reply::CloseHalfWay => {
                let half = b"HTTP/1.1 200 OK\r\ncontent-le";
                return stream.get_mut().write_all(half).await;
            }
            Reply::CloseAfter(delay) => {
                // The read ends when the client closes the connection.
                let _ = timeout(delay, stream.read_u8()).await;
                return Ok(());
            }
        };
        let body = body.unwrap_or_else(|| format!("answer {status}"));
        let response = format!(
            "HTTP/1.1 {status} Told\r\n{header}content-length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.get_mut().write_all(response.as_bytes()).await?;
        if let Some(callback) = on_sent {
            callback();
        }
    }
}

/// Fails if the connection ends before the request is complete.
async fn read_request(
    stream: &mut (impl AsyncBufRead + Unpin),
    client: Option<String>,
    body_bytes_max: usize,
) -> io::Result<Request> {
    let first = read_line(stream).await?;
    let path = first.split(' ').nth(1).unwrap_or_default().to_owned();
    let mut headers = BTreeMap::new();
    while let Some((name, value)) = read_line(stream).await?.split_once(':') {
        headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
    }
    let length = headers.get("content-length");
    let length = length.and_then(|length| length.parse().ok()).unwrap_or(0);
    if length > body_bytes_max {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    Ok(Request {
        path,
        headers,
        body,
        client,
    })
}

async fn read_line(stream: &mut (impl AsyncBufRead + Unpin)) -> io::Result<String> {
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    if !line.ends_with('\n') {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(line)
}
