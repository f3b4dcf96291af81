//! Requests to servers of the test: their connections, proxies and certificates.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use flotilla_dial::pem;
use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time;
use tokio_rustls::TlsAcceptor;
use tokio_util::task::AbortOnDropHandle;

use crate::{
    AllowedNetworks, FoundAddresses, HostLookup, NamedPem, OutboundCertificates, OutboundClient,
    OutboundError, OutboundProxy, OutboundRequest, ProxyAddress, ProxyExceptions, ProxyLogin,
};

const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
const TUNNEL: &str = "HTTP/1.1 200 Connection established\r\n\r\n";
const NO_LOGIN: &str = "HTTP/1.1 407 Login\r\ncontent-length: 0\r\n\r\n";
const CUT: &str = "HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\nhalf";

/// Gives the requests of each connection these responses. It closes the connection when it has read one more request.
struct Server {
    address: SocketAddr,
    /// In lower case.
    heads: Arc<Mutex<Vec<String>>>,
    _task: AbortOnDropHandle<()>,
}

impl Server {
    async fn start(responses: &'static [&'static str]) -> Self {
        Self::start_at("127.0.0.1:0", responses, None).await
    }

    async fn start_at(
        address: &str,
        responses: &'static [&'static str],
        tls: Option<TlsAcceptor>,
    ) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap();
        let heads = Arc::new(Mutex::new(Vec::new()));
        let noted = Arc::clone(&heads);
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let (heads, tls) = (Arc::clone(&noted), tls.clone());
                connections.spawn(async move {
                    match tls {
                        Some(tls) => serve(tls.accept(stream).await.ok()?, responses, &heads).await,
                        None => serve(stream, responses, &heads).await,
                    }
                });
            }
        });
        Self {
            address,
            heads,
            _task: AbortOnDropHandle::new(task),
        }
    }

    fn url(&self, host: &str) -> String {
        format!("http://{host}:{}/hook", self.address.port())
    }

    fn take_heads(&self) -> Vec<String> {
        std::mem::take(&mut *self.heads.lock())
    }

    fn as_proxy(&self) -> OutboundProxy {
        OutboundProxy {
            address: ProxyAddress::parse(&format!("http://{}", self.address)).unwrap(),
            login: ProxyLogin::parse("a:b"),
            exceptions: ProxyExceptions::parse("direct.test").unwrap(),
            resolves_names: false,
        }
    }
}

async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    responses: &[&str],
    heads: &Mutex<Vec<String>>,
) -> Option<()> {
    let mut stream = BufReader::new(stream);
    for number in 0..=responses.len() {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            stream
                .read_line(&mut head)
                .await
                .ok()
                .filter(|count| *count > 0)?;
        }
        heads.lock().push(head.to_lowercase());
        stream
            .write_all(responses.get(number)?.as_bytes())
            .await
            .ok()?;
        stream.flush().await.ok()?;
    }
    Some(())
}

/// Every name has this address, except for `unknown.test`.
struct Lookup(Mutex<IpAddr>);

impl HostLookup for Lookup {
    fn look_up(&self, host: &str) -> FoundAddresses {
        let found = (host != "unknown.test").then(|| vec![*self.0.lock()]);
        Box::pin(async move { found.ok_or_else(|| std::io::Error::other("no such name")) })
    }
}

fn client(allowed: AllowedNetworks) -> (OutboundClient, Arc<Lookup>) {
    let lookup = Arc::new(Lookup(Mutex::new([127, 0, 0, 1].into())));
    let client = OutboundClient::with_lookup(allowed, Arc::<Lookup>::clone(&lookup));
    (client.unwrap(), lookup)
}

async fn post(client: &OutboundClient, url: &str) -> Result<u16, OutboundError> {
    let request = OutboundRequest {
        url: url.to_owned(),
        headers: Vec::new(),
        body: bytes::Bytes::new(),
        time_limit: Duration::from_secs(10),
    };
    Ok(client.post_for_status(request).await?.status)
}

#[tokio::test]
async fn empty_body_has_a_length_and_status_needs_no_body() {
    let (client, _) = client(AllowedNetworks::loopback());
    let server = Server::start(&[CUT]).await;
    assert_eq!(post(&client, &server.url("127.0.0.1")).await, Ok(200));
    assert!(server.take_heads()[0].contains("content-length: 0\r\n"));
}

#[tokio::test]
async fn status_counts_despite_folded_and_malformed_headers() {
    let (client, _) = client(AllowedNetworks::loopback());
    let response = &["HTTP/1.1 204 OK\r\na: 1\r\n 2\r\nb : 3\r\nno colon\r\n\r\n"];
    let server = Server::start(response).await;
    assert_eq!(post(&client, &server.url("127.0.0.1")).await, Ok(204));
}

#[tokio::test]
async fn request_is_repeated_only_if_its_connection_was_stale() {
    let (client, _) = client(AllowedNetworks::loopback());
    let closing = Server::start(&[OK]).await;
    for _ in 0..4 {
        assert_eq!(post(&client, &closing.url("127.0.0.1")).await, Ok(200));
    }
    let crashing = Server::start(&[]).await;
    let error = post(&client, &crashing.url("127.0.0.1")).await.unwrap_err();
    assert!(error.may_have_arrived(), "{error}");
    assert_eq!(crashing.take_heads().len(), 1);
}

#[tokio::test]
async fn busy_connection_follows_a_change_of_dns() {
    let (client, lookup) = client(AllowedNetworks::loopback());
    let old = Server::start(&[OK; 10]).await;
    let new = Server::start_at(
        &format!("127.0.0.2:{}", old.address.port()),
        &[OK; 10],
        None,
    )
    .await;
    for _ in 0..4 {
        assert_eq!(post(&client, &old.url("shop.test")).await, Ok(200));
        *lookup.0.lock() = new.address.ip();
        time::pause();
        time::advance(Duration::from_secs(20)).await;
        time::resume();
    }
    assert!(!new.take_heads().is_empty());
}

#[tokio::test]
async fn proxy_gets_checked_addresses_and_its_login() {
    let (direct, _) = client(AllowedNetworks::loopback());
    let (proxy, endpoint) = (
        Server::start(&[TUNNEL, OK]).await,
        Server::start(&[OK]).await,
    );
    let (client, port) = (direct.with_proxy(proxy.as_proxy()), endpoint.address.port());
    assert_eq!(post(&client, &endpoint.url("shop.test")).await, Ok(200));
    let heads = proxy.take_heads();
    assert!(
        heads[0].starts_with(&format!("connect 127.0.0.1:{port} ")),
        "{heads:?}"
    );
    assert!(heads[0].contains("proxy-authorization: basic"), "{heads:?}");
    assert!(
        heads[1].contains("host: shop.test") && !heads[1].contains("proxy-"),
        "{heads:?}"
    );

    assert_eq!(post(&client, &endpoint.url("a.direct.test")).await, Ok(200));
    assert!(!endpoint.take_heads()[0].contains("proxy-"));

    let proxy = Server::start(&[OK]).await;
    let client = direct.with_proxy(OutboundProxy {
        resolves_names: true,
        ..proxy.as_proxy()
    });
    let url = endpoint.url("unknown.test");
    assert_eq!(post(&client, &url).await, Ok(200));
    let head = proxy.take_heads().remove(0);
    assert!(
        head.starts_with(&format!("post {url} ")) && head.contains("proxy-authorization"),
        "{head}"
    );
}

#[tokio::test]
async fn nothing_is_sent_if_the_address_or_the_proxy_refuses() {
    let (proxy, endpoint) = (Server::start(&[NO_LOGIN]).await, Server::start(&[OK]).await);
    for resolves_names in [false, true] {
        let settings = OutboundProxy {
            resolves_names,
            ..proxy.as_proxy()
        };
        let guarded = client(AllowedNetworks::default())
            .0
            .with_proxy(settings.clone());
        let allowed = client(AllowedNetworks::loopback()).0.with_proxy(settings);
        for host in ["127.0.0.1", "shop.test"] {
            let refused = post(&guarded, &endpoint.url(host)).await;
            assert!(
                matches!(refused, Err(OutboundError::Refused { .. })),
                "{refused:?}"
            );
            assert!(proxy.take_heads().is_empty());

            let error = post(&allowed, &endpoint.url(host)).await.unwrap_err();
            assert!(!error.may_have_arrived(), "{error}");
            assert!(error.to_string().contains("proxy_login_file"), "{error}");
            assert_eq!(proxy.take_heads().len(), 1);
        }
    }
    assert!(endpoint.take_heads().is_empty());
}

/// A certificate as `openssl req -x509` makes it, which is its own authority.
fn self_signed() -> (OutboundCertificates, TlsAcceptor) {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::new(["shop.test".to_owned()]).unwrap();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let certificate = params.self_signed(&key).unwrap();
    let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(pem::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key);
    let (name, text) = ("tls_ca", certificate.pem());
    let trusted = OutboundCertificates {
        authorities: Some(NamedPem { name, text }),
        own: None,
    };
    (trusted, TlsAcceptor::from(Arc::new(config.unwrap())))
}

#[tokio::test]
async fn self_signed_certificate_is_trusted_only_if_pinned_and_for_its_name() {
    let (client, _) = client(AllowedNetworks::loopback());
    let ((pinned, tls), (other, _)) = (self_signed(), self_signed());
    let server = Server::start_at("127.0.0.1:0", &[OK], Some(tls)).await;
    let url = |host| server.url(host).replace("http:", "https:");
    let pinned = client.with_certificates(&pinned).unwrap();
    let other = client.with_certificates(&other).unwrap();
    assert_eq!(post(&pinned, &url("shop.test")).await, Ok(200));
    for (client, host) in [
        (&pinned, "bank.test"),
        (&other, "shop.test"),
        (&client, "shop.test"),
    ] {
        let error = post(client, &url(host)).await.unwrap_err();
        assert!(!error.may_have_arrived(), "{error}");
        assert!(
            error.to_string().contains("invalid peer certificate"),
            "{error}"
        );
    }
}
