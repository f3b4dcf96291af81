//! An HTTP endpoint on this machine that receives the messages of subscriptions. It records each request, and the test
//! chooses the responses. A long run that cannot keep all requests uses [`serve`] with its own [`Handler`].

mod server;

use std::collections::BTreeMap;
use std::ops::RangeBounds;
use std::sync::Arc;
use std::time::Duration;

use flotilla_net::ClientCertificates;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::Instant;

use server::serve_encrypted;
pub use server::{Handler, Reaction, Reply, Request, serve};

use crate::cluster::Certificates;
use crate::tls_port;

/// An endpoint that runs until it is dropped.
pub struct Endpoint {
    url: String,
    state: Arc<State>,
    _serving: JoinSet<()>,
}

/// A received request.
#[derive(Clone, Debug)]
pub struct Received {
    /// Number of the request, starting with 0.
    pub number: usize,
    /// Names are in lower case.
    pub headers: BTreeMap<String, String>,
    pub body: Vec<u8>,
    /// Name in the certificate of the client.
    pub client: Option<String>,
    pub at: Instant,
    /// Status of the response. `None` if there was no response.
    pub status: Option<u16>,
}

type Decide = Box<dyn Fn(&Received) -> Reply + Send + Sync>;

struct State {
    received: Mutex<Vec<Received>>,
    decide: Mutex<Decide>,
}

impl Endpoint {
    /// Starts an endpoint that responds to each request with the reply of `decide`.
    ///
    /// # Panics
    ///
    /// If no port is free.
    pub async fn start(decide: impl Fn(&Received) -> Reply + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("the port is open");
        let state = State::new(decide);
        let mut serving = JoinSet::new();
        serving.spawn(serve(listener, Arc::clone(&state)));
        Self {
            url: format!("http://{address}/hook"),
            state,
            _serving: serving,
        }
    }

    /// Starts an endpoint with HTTPS that accepts every request. Clients need a certificate of the same authority.
    pub async fn with_certificates(certificates: &Certificates) -> Self {
        let clients = ClientCertificates::Required;
        let (listener, port) = tls_port::listen(certificates, clients).await;
        let state = State::new(|_| Reply::Status(200));
        let mut serving = JoinSet::new();
        serving.spawn(serve_encrypted(listener, Arc::clone(&state)));
        Self {
            url: format!("https://127.0.0.1:{port}/hook"),
            state,
            _serving: serving,
        }
    }

    /// Starts an endpoint that accepts every request.
    pub async fn accepting() -> Self {
        Self::start(|_| Reply::Status(200)).await
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// Replaces the function that chooses the responses.
    pub fn decide(&self, decide: impl Fn(&Received) -> Reply + Send + Sync + 'static) {
        *self.state.decide.lock() = Box::new(decide);
    }

    /// All requests so far.
    pub fn received(&self) -> Vec<Received> {
        self.state.received.lock().clone()
    }

    pub fn received_count(&self) -> usize {
        self.state.received.lock().len()
    }

    /// Accepted requests per second, in the busiest part of this length.
    pub fn highest_rate(&self, within: impl RangeBounds<Instant>, part: Duration) -> f64 {
        let received = self.state.received.lock();
        let accepted = received.iter().filter(|request| request.is_accepted());
        let times = accepted
            .map(|request| request.at)
            .filter(|at| within.contains(at));
        let times: Vec<_> = times.collect();
        let counts = times.iter().enumerate().map(|(index, start)| {
            let end = times.partition_point(|at| *at < *start + part);
            end - index
        });
        counts.max().unwrap_or_default() as f64 / part.as_secs_f64()
    }

    /// How often each body was accepted.
    pub fn accepted(&self) -> BTreeMap<String, usize> {
        let mut accepted = BTreeMap::new();
        for request in self.state.received.lock().iter() {
            if request.is_accepted() {
                *accepted.entry(request.text()).or_default() += 1;
            }
        }
        accepted
    }
}

impl Received {
    /// # Panics
    ///
    /// If the request has no such header.
    pub fn header(&self, name: &str) -> &str {
        let value = self.headers.get(name);
        value.unwrap_or_else(|| panic!("no {name} in {:?}", self.headers))
    }

    /// The body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub fn is_accepted(&self) -> bool {
        self.status.is_some_and(|status| status / 100 == 2)
    }
}

impl State {
    fn new(decide: impl Fn(&Received) -> Reply + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self {
            received: Mutex::default(),
            decide: Mutex::new(Box::new(decide)),
        })
    }
}

impl Handler for State {
    fn handle(&self, request: Request) -> Reaction {
        let mut received = self.received.lock();
        let mut request = Received {
            number: received.len(),
            headers: request.headers,
            body: request.body,
            client: request.client,
            at: Instant::now(),
            status: None,
        };
        let reply = (self.decide.lock())(&request);
        request.status = reply.status();
        received.push(request);
        Reaction::new(reply)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::{HttpConnection, HttpRequest};

    #[tokio::test]
    async fn requests_are_recorded_and_get_the_chosen_replies() {
        let endpoint = Endpoint::start(|request| match request.number {
            0 => Reply::With(429, "retry-after", "1".to_owned()),
            1 => Reply::Status(200),
            _ => Reply::CloseHalfWay,
        })
        .await;
        let address = endpoint.url().trim_start_matches("http://");
        let address = address.trim_end_matches("/hook");
        let mut connection = HttpConnection::open(address).await.unwrap();
        let request = HttpRequest::post("/hook", "x").header("X-Id", "7");
        let refused = connection.ask(&request).await.unwrap();
        assert_eq!(refused.header("retry-after"), Some("1"));
        assert_eq!(connection.ask(&request).await.unwrap().status, 200);
        assert!(connection.ask(&request).await.is_err());
        let received = endpoint.received();
        assert_eq!(received[0].header("x-id"), "7");
        let statuses: Vec<_> = received.iter().map(|request| request.status).collect();
        assert_eq!(statuses, [Some(429), Some(200), None]);
        assert_eq!(endpoint.accepted(), [("x".to_owned(), 1)].into());
    }
}
