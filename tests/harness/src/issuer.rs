//! A token issuer for tests. It signs tokens and publishes its key over HTTPS.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flotilla_net::{ClientCertificates, Connection};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::task::JoinSet;

use crate::cluster::Certificates;
use crate::tls_port;

const KEY_ID: &str = "key-1";
/// Longer than any test takes.
const TOKEN_LIFETIME: Duration = Duration::from_secs(600);

/// A token issuer that runs until it is dropped.
pub struct Issuer {
    address: String,
    key: Arc<EcdsaKeyPair>,
    _serving: JoinSet<()>,
}

impl Issuer {
    /// Starts an issuer. It uses the certificate of node 1, which is also valid for this machine.
    ///
    /// # Panics
    ///
    /// If the certificate does not exist, or if no port is free.
    pub async fn start(certificates: &Certificates) -> Self {
        let (mut listener, port) = tls_port::listen(certificates, ClientCertificates::Off).await;
        let key = EcdsaKeyPair::generate(&ECDSA_P384_SHA384_FIXED_SIGNING);
        let key = Arc::new(key.expect("chance"));
        let address = format!("https://localhost:{port}/oidc");
        let documents = Arc::new(Documents::new(&address, &key));
        let mut serving = JoinSet::new();
        serving.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let connection = listener.accept().await;
                let documents = Arc::clone(&documents);
                connections.spawn(async move { drop(documents.serve(connection).await) });
            }
        });
        Self {
            address,
            key,
            _serving: serving,
        }
    }

    /// The address of the issuer, as in tokens and settings.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// A token for the client of this name, with this scope.
    pub fn token(&self, client: &str, scope: &str) -> String {
        let now = now();
        let header = json!({ "alg": "ES384", "kid": KEY_ID, "typ": "at+jwt" });
        let claims = json!({
            "iss": self.address,
            "aud": "kbroker-inbox",
            "sub": client,
            "client_id": client,
            "scope": scope,
            "iat": now.as_secs(),
            "exp": (now + TOKEN_LIFETIME).as_secs(),
        });
        let encode = |part: &Value| URL_SAFE_NO_PAD.encode(part.to_string());
        let signed = format!("{}.{}", encode(&header), encode(&claims));
        let signature = self
            .key
            .sign(&SystemRandom::new(), signed.as_bytes())
            .expect("the key signs");
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature.as_ref()))
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "issuers and nodes go by the same clock, that of the machine"
)]
fn now() -> Duration {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("it is after 1970")
}

/// The documents that an issuer publishes (OpenID Connect Discovery 1.0, section 4; RFC 7517).
struct Documents {
    discovery: String,
    keys: String,
}

impl Documents {
    fn new(address: &str, key: &EcdsaKeyPair) -> Self {
        // The first byte means that both coordinates follow (SEC 1, section 2.3.3).
        let (x, y) = key.public_key().as_ref()[1..].split_at(48);
        let encode = |part: &[u8]| URL_SAFE_NO_PAD.encode(part);
        let discovery = json!({ "issuer": address, "jwks_uri": format!("{address}/jwks") });
        let keys = json!({ "keys": [{
            "kty": "EC", "crv": "P-384", "alg": "ES384", "use": "sig", "kid": KEY_ID,
            "x": encode(x), "y": encode(y),
        }] });
        Self {
            discovery: discovery.to_string(),
            keys: keys.to_string(),
        }
    }

    async fn serve(&self, connection: Connection) -> io::Result<()> {
        let mut stream = BufReader::new(connection);
        let mut first = String::new();
        stream.read_line(&mut first).await?;
        let mut line = first.clone();
        while !line.trim().is_empty() {
            line.clear();
            stream.read_line(&mut line).await?;
        }
        let (status, body) = match first.split(' ').nth(1) {
            Some("/oidc/.well-known/openid-configuration") => ("200 OK", self.discovery.as_str()),
            Some("/oidc/jwks") => ("200 OK", self.keys.as_str()),
            _ => ("404 Not Found", "{}"),
        };
        let response = format!(
            "HTTP/1.1 {status}\r\ncontent-type: application/json\r\nconnection: close\r\n\
             content-length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.get_mut().write_all(response.as_bytes()).await?;
        stream.get_mut().shutdown().await
    }
}
