//! A small HTTP/1.1 client with persistent connections, chunked bodies and server-sent events. It sends exactly the
//! given bytes, and all waits have a timeout.

use std::io;
use std::time::Duration;

use flotilla_client::ClientTls;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use crate::stream::{Stream, connect};

/// Timeout for every read and write. It is longer than a node may take for a request.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(40);
/// Maximum length of a response body for [`ask_once`]. All responses that it is used for are shorter.
const SINGLE_BODY_BYTES_MAX: usize = 16 << 20;

/// An HTTP request.
#[derive(Clone, Debug)]
pub struct HttpRequest {
    method: &'static str,
    path: String,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
}

/// An HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpResponse {
    pub status: u16,
    /// Names are in lower case.
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

/// The reason why there is no response.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// The connection could not be opened: nothing was sent.
    #[error(transparent)]
    NotConnected(io::Error),
    /// The request may have arrived.
    #[error(transparent)]
    Broken(io::Error),
}

/// A persistent connection.
pub struct HttpConnection {
    address: String,
    stream: BufReader<Stream>,
    body_bytes_max: usize,
}

/// A response that consists of server-sent events.
pub struct EventStream {
    connection: HttpConnection,
    unread: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerEvent {
    pub kind: String,
    pub id: String,
    pub data: String,
}

/// Sends a GET request on a new connection.
pub async fn get(address: &str, path: &str) -> io::Result<HttpResponse> {
    ask(address, &HttpRequest::get(path)).await
}

/// Sends a request on a new connection, which is encrypted if `tls` is given.
pub async fn ask_with(
    address: &str,
    tls: Option<&ClientTls>,
    request: &HttpRequest,
) -> io::Result<HttpResponse> {
    let mut connection = HttpConnection::open_with(address, tls).await?;
    connection.ask(request).await
}

/// Sends a request on a new connection.
pub async fn ask(address: &str, request: &HttpRequest) -> io::Result<HttpResponse> {
    HttpConnection::open(address).await?.ask(request).await
}

/// Sends the only request of a new connection to a server that may fail. The error tells whether the request can have
/// arrived. `timeout` applies to the connection and to the response separately.
pub async fn ask_once(
    address: &str,
    tls: Option<&ClientTls>,
    request: HttpRequest,
    timeout: Duration,
) -> Result<HttpResponse, HttpError> {
    let opened = with_timeout(timeout, Box::pin(HttpConnection::open_with(address, tls))).await;
    let mut connection = opened.map_err(HttpError::NotConnected)?;
    connection.body_bytes_max = SINGLE_BODY_BYTES_MAX;
    let request = request.header("Connection", "close");
    let response = with_timeout(timeout, connection.ask(&request)).await;
    response.map_err(HttpError::Broken)
}

impl HttpRequest {
    pub fn new(method: &'static str, path: impl Into<String>) -> Self {
        Self {
            method,
            path: path.into(),
            headers: Vec::new(),
            body: Vec::new(),
        }
    }

    pub fn get(path: impl Into<String>) -> Self {
        Self::new("GET", path)
    }

    pub fn post(path: impl Into<String>, body: impl Into<Vec<u8>>) -> Self {
        Self::new("POST", path).body(body)
    }

    #[must_use]
    pub fn body(mut self, body: impl Into<Vec<u8>>) -> Self {
        self.body = body.into();
        self
    }

    #[must_use]
    pub fn header(mut self, name: &str, value: impl Into<String>) -> Self {
        self.headers.push((name.to_owned(), value.into()));
        self
    }

    fn to_bytes(&self, address: &str) -> Vec<u8> {
        let mut head = format!(
            "{} {} HTTP/1.1\r\nHost: {address}\r\n",
            self.method, self.path
        );
        for (name, value) in &self.headers {
            head.push_str(&format!("{name}: {value}\r\n"));
        }
        head.push_str(&format!("Content-Length: {}\r\n\r\n", self.body.len()));
        [head.as_bytes(), &self.body].concat()
    }
}

impl HttpResponse {
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.headers.iter();
        let found = headers.find(|(found, _)| found == name);
        found.map(|(_, value)| value.as_str())
    }

    /// The body as text. Invalid UTF-8 is replaced.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// # Panics
    ///
    /// If the body is not JSON.
    pub fn json(&self) -> Value {
        let parsed = serde_json::from_slice(&self.body);
        parsed.unwrap_or_else(|error| panic!("{error} in {} {}", self.status, self.text()))
    }
}

impl HttpConnection {
    pub async fn open(address: &str) -> io::Result<Self> {
        Self::open_with(address, None).await
    }

    /// Like [`open`](Self::open), encrypted if `tls` is given.
    pub async fn open_with(address: &str, tls: Option<&ClientTls>) -> io::Result<Self> {
        Ok(Self {
            address: address.to_owned(),
            stream: BufReader::new(connect(address, tls).await?),
            body_bytes_max: usize::MAX,
        })
    }

    /// Sends a request and waits for the response.
    pub async fn ask(&mut self, request: &HttpRequest) -> io::Result<HttpResponse> {
        let bytes = request.to_bytes(&self.address);
        self.write(&bytes).await?;
        self.answer().await
    }

    /// Sends these bytes unchanged.
    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        within(self.stream.get_mut().write_all(bytes)).await
    }

    /// Closes the sending direction of the connection.
    pub async fn finish(&mut self) -> io::Result<()> {
        within(self.stream.get_mut().shutdown()).await
    }

    /// Reads lines until the text contains `words`, and returns the text without decoding it.
    pub async fn read_until(&mut self, words: &str) -> io::Result<String> {
        let mut said = String::new();
        while !said.contains(words) {
            if within(self.stream.read_line(&mut said)).await? == 0 {
                return Err(unreadable(&said));
            }
        }
        Ok(said)
    }

    /// Reads the next response.
    pub async fn answer(&mut self) -> io::Result<HttpResponse> {
        within(self.read_response()).await
    }

    /// Waits until the server has closed the connection, and returns the bytes that it sent before.
    pub async fn rest(&mut self) -> io::Result<Vec<u8>> {
        let mut rest = Vec::new();
        within(self.stream.read_to_end(&mut rest)).await?;
        Ok(rest)
    }

    async fn read_response(&mut self) -> io::Result<HttpResponse> {
        let mut response = self.read_head().await?;
        while (100..200).contains(&response.status) {
            response = self.read_head().await?;
        }
        let encoding = response.header("transfer-encoding");
        if encoding.is_some_and(|encoding| encoding.eq_ignore_ascii_case("chunked")) {
            loop {
                let chunk = self
                    .read_chunk(self.body_bytes_max - response.body.len())
                    .await?;
                if chunk.is_empty() {
                    return Ok(response);
                }
                response.body.extend(chunk);
            }
        }
        let length = response.header("content-length").unwrap_or("0");
        let length = length.parse().map_err(|_| unreadable(length))?;
        response.body = self.read_bytes(length, self.body_bytes_max).await?;
        Ok(response)
    }

    async fn read_head(&mut self) -> io::Result<HttpResponse> {
        let first = self.read_line().await?;
        let status = first.split(' ').nth(1).and_then(|word| word.parse().ok());
        let mut response = HttpResponse {
            status: status.ok_or_else(|| unreadable(&first))?,
            headers: Vec::new(),
            body: Vec::new(),
        };
        loop {
            let line = self.read_line().await?;
            if line.is_empty() {
                return Ok(response);
            }
            let (name, value) = line.split_once(':').ok_or_else(|| unreadable(&line))?;
            let name = name.to_ascii_lowercase();
            response.headers.push((name, value.trim().to_owned()));
        }
    }

    /// The next chunk of a body; the last one is empty.
    async fn read_chunk(&mut self, bytes_max: usize) -> io::Result<Vec<u8>> {
        let size = self.read_line().await?;
        let size = usize::from_str_radix(&size, 16).map_err(|_| unreadable(&size))?;
        let chunk = self.read_bytes(size, bytes_max).await?;
        self.read_line().await?;
        Ok(chunk)
    }

    async fn read_bytes(&mut self, count: usize, bytes_max: usize) -> io::Result<Vec<u8>> {
        if count > bytes_max {
            return Err(unreadable("a body that is too long"));
        }
        let mut bytes = vec![0; count];
        self.stream.read_exact(&mut bytes).await?;
        Ok(bytes)
    }

    async fn read_line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        if self.stream.read_line(&mut line).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        line.truncate(line.trim_end().len());
        Ok(line)
    }
}

impl EventStream {
    /// # Errors
    ///
    /// If the request fails, or if the status of the response is not 200.
    pub async fn open(address: &str, request: &HttpRequest) -> io::Result<Self> {
        let mut connection = HttpConnection::open(address).await?;
        connection.write(&request.to_bytes(address)).await?;
        let head = within(connection.read_head()).await?;
        if head.status != 200 {
            return Err(unreadable(&format!("{head:?}")));
        }
        Ok(Self {
            connection,
            unread: String::new(),
        })
    }

    /// Returns the next event. Events without data are skipped, as in a browser: a lone ID, or lines that keep the
    /// connection alive.
    pub async fn next(&mut self) -> io::Result<ServerEvent> {
        loop {
            if let Some((event, rest)) = self.unread.split_once("\n\n") {
                let (event, rest) = (parse_event(event), rest.to_owned());
                self.unread = rest;
                if !event.data.is_empty() {
                    return Ok(event);
                }
                continue;
            }
            let chunk = within(self.connection.read_chunk(usize::MAX)).await?;
            if chunk.is_empty() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            // The server does not split events between chunks, so that no chunk ends within a character.
            self.unread.push_str(&String::from_utf8_lossy(&chunk));
        }
    }
}

fn parse_event(text: &str) -> ServerEvent {
    let mut event = ServerEvent::default();
    for line in text.lines() {
        let (name, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value).to_owned();
        match name {
            "event" => event.kind = value,
            "id" => event.id = value,
            "data" => event.data = value,
            _ => {}
        }
    }
    event
}

async fn within<T>(work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    with_timeout(RESPONSE_TIMEOUT, work).await
}

async fn with_timeout<T>(
    timeout: Duration,
    work: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let done = tokio::time::timeout(timeout, work).await;
    done.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

fn unreadable(text: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text.to_owned())
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    async fn server_that_sends(words: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(words.as_bytes()).await.unwrap();
            stream.shutdown().await.unwrap();
            // If the connection were closed before the request is read, the client could lose the response.
            let _ = stream.read_to_end(&mut Vec::new()).await;
        });
        address
    }

    #[tokio::test]
    async fn plain_and_chunked_responses_are_read() {
        let address = server_that_sends(
            "HTTP/1.1 100 Continue\r\n\r\n\
             HTTP/1.1 503 Not yet\r\nRetry-After: 1\r\ncontent-length: 3\r\n\r\nno\n\
             HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n3\r\nyes\r\nA\r\n0123456789\r\n0\r\n\r\n",
        )
        .await;
        let mut connection = HttpConnection::open(&address).await.unwrap();
        let response = connection.ask(&HttpRequest::get("/")).await.unwrap();
        assert_eq!((response.status, response.text().as_str()), (503, "no\n"));
        assert_eq!(response.header("retry-after"), Some("1"));
        let response = connection.answer().await.unwrap();
        assert_eq!(
            (response.status, response.text().as_str()),
            (200, "yes0123456789")
        );
    }

    async fn post(address: &str) -> Result<HttpResponse, HttpError> {
        let request = HttpRequest::post("/publish/orders", "x");
        ask_once(address, None, request, Duration::from_secs(10)).await
    }

    #[tokio::test]
    async fn single_request_reads_plain_and_chunked_bodies() {
        let plain =
            server_that_sends("HTTP/1.1 503 Not yet\r\ncontent-length: 3\r\n\r\nno\n").await;
        let response = post(&plain).await.unwrap();
        assert_eq!((response.status, response.text().as_str()), (503, "no\n"));
        let chunked = server_that_sends(
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nyes\r\nA\r\n0123456789\r\n0\r\n\r\n",
        );
        assert_eq!(post(&chunked.await).await.unwrap().body, b"yes0123456789");
    }

    #[tokio::test]
    async fn truncated_response_leaves_the_outcome_unknown() {
        for response in [
            "",
            "HTTP/1.1 200",
            "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nshort",
        ] {
            let error = post(&server_that_sends(response).await).await.unwrap_err();
            assert!(matches!(error, HttpError::Broken(_)), "{response:?}");
        }
    }

    #[tokio::test]
    async fn refused_connection_means_that_nothing_was_sent() {
        // The socket reserves the port, but does not listen.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let error = post(&socket.local_addr().unwrap().to_string())
            .await
            .unwrap_err();
        assert!(matches!(error, HttpError::NotConnected(_)));
    }

    #[tokio::test]
    async fn event_stream_skips_keep_alive_lines() {
        let address = server_that_sends(
            "HTTP/1.1 200 OK\r\n\r\n3\r\n:\n\n\r\n1d\r\nevent: record\nid: 0-1\ndata: {\r\n3\r\n}\n\n\r\n0\r\n\r\n",
        )
        .await;
        let mut events = EventStream::open(&address, &HttpRequest::get("/"))
            .await
            .unwrap();
        let event = events.next().await.unwrap();
        assert_eq!(
            (&*event.kind, &*event.id, &*event.data),
            ("record", "0-1", "{}")
        );
        assert!(events.next().await.is_err());
    }
}
