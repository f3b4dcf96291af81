//! Authenticates the callers of the interfaces. Each caller gets a client that acts on its behalf.

use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flotilla_client::{ApiError, CallerCredentials, Client, ClientError, ErrorCode, Principal};
use flotilla_identity::ScramKey;
use flotilla_net::{ConnectionHandle, RemoteCertificate, Role};
use flotilla_quota::Account;
use flotilla_types::kafka_acl::CallContext;
use futures::future::BoxFuture;
use lru::LruCache;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::allowance::Allowance;
use crate::publisher::Publisher;

/// Maximum number of callers whose clients are kept. The least recently used client is dropped; its requests in
/// progress continue.
const CALLERS_MAX: NonZeroUsize = NonZeroUsize::new(1_024).expect("invariant: it is not zero");

/// How long a record is tried if the disk of its leader is full, and a request if a quota refuses it. Its
/// sender gets the response within 5 s.
const FULL_DISK_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a request is tried after the node has found that it reaches no majority.
const NO_MAJORITY_TIMEOUT: Duration = Duration::from_secs(2);

/// Authenticates callers.
pub trait Authenticator: Send + Sync + 'static {
    /// The principal of these credentials, which can be empty. The error names the failed check and the reason.
    fn identify<'a>(
        &'a self,
        credentials: CallerCredentials<'a>,
    ) -> BoxFuture<'a, Result<Principal, ClientError>>;

    /// What SCRAM needs to check the API key with this name, and the principal of this key.
    fn scram_key(&self, name: &str) -> Result<(Principal, ScramKey), ClientError>;

    /// The time until a token expires. `None` if it does not, or if it is not valid.
    fn time_left<'a>(&'a self, _token: &'a str) -> BoxFuture<'a, Option<Duration>> {
        Box::pin(std::future::ready(None))
    }

    /// Whether the rights of a caller at this address can differ from those at others.
    fn has_rules_for(&self, _caller: &Principal, _address: IpAddr) -> bool {
        false
    }

    /// Whether the caller may use the reserves of connections and memory.
    fn role_of(&self, _caller: &Principal) -> Role {
        Role::Unknown
    }

    /// What the principal uses on this node, with its quotas. `None` if nothing is counted.
    fn account_of(&self, _principal: &Principal) -> Option<Arc<Account>> {
        None
    }
}

/// The clients of all callers. Cheap to clone. All callers are refused until [`Self::open`].
#[derive(Clone)]
pub struct Callers {
    shared: Arc<Shared>,
}

struct Shared {
    authenticator: Arc<dyn Authenticator>,
    /// Timeout for publishing a record, including retries.
    publish_timeout: Duration,
    client: OnceLock<Client>,
    /// Cancelled when requests must no longer wait for new records.
    closing: CancellationToken,
    open: Mutex<LruCache<(Principal, CallContext), Arc<CallerClient>>>,
}

/// The clients of one caller.
pub struct CallerClient {
    pub principal: Principal,
    pub client: Client,
    /// Acts on behalf of the node itself, which has full access. Data that it reads must not be returned to the caller.
    pub node: Client,
    pub publisher: Publisher,
}

/// Credentials that are kept, to authenticate a caller repeatedly.
#[derive(Clone)]
pub struct OwnedCredentials {
    pub token: Option<Arc<str>>,
    pub certificate: RemoteCertificate,
}

/// The credentials of one request.
#[derive(Clone, Copy)]
pub struct BorrowedCredentials<'a> {
    pub token: Option<&'a str>,
    pub certificate: Option<&'a RemoteCertificate>,
}

impl CallerClient {
    /// A client for this context alone. Unlike the shared one, it obeys rules for its address that are added later.
    pub fn client_in(&self, context: CallContext) -> Client {
        self.node.on_behalf_of(self.principal.in_context(context))
    }
}

impl OwnedCredentials {
    pub fn borrowed(&self) -> BorrowedCredentials<'_> {
        BorrowedCredentials {
            token: self.token.as_deref(),
            certificate: Some(&self.certificate),
        }
    }
}

/// The reason why a caller is refused.
pub enum AuthenticationError {
    /// The node is starting.
    Starting,
    Refused(ClientError),
}

impl Callers {
    /// Refuses all callers until [`Self::open`]. `publish_timeout` applies to publishing a record.
    pub fn new(authenticator: Arc<dyn Authenticator>, publish_timeout: Duration) -> Self {
        let shared = Shared {
            authenticator,
            publish_timeout,
            client: OnceLock::new(),
            closing: CancellationToken::new(),
            open: Mutex::new(LruCache::new(CALLERS_MAX)),
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    /// Accepts callers from now on. The client must be connected to the node in this process, which trusts the caller
    /// identity that the client sends.
    pub fn open(&self, client: Client) {
        let client = client.with_full_disk_limit(FULL_DISK_TIMEOUT);
        let client = client.with_no_majority_limit(NO_MAJORITY_TIMEOUT);
        // A second call has the same client.
        let _ = self.shared.client.set(client);
    }

    /// Ends all requests that wait for new records, because the node is stopping. Other requests continue.
    pub fn close(&self) {
        self.shared.closing.cancel();
    }

    /// Cancelled when the node is stopping.
    pub fn closing(&self) -> &CancellationToken {
        &self.shared.closing
    }

    /// Authenticates a caller and returns its clients.
    pub async fn enter(
        &self,
        credentials: BorrowedCredentials<'_>,
    ) -> Result<Arc<CallerClient>, AuthenticationError> {
        let client = self
            .shared
            .client
            .get()
            .ok_or(AuthenticationError::Starting)?;
        let presented = CallerCredentials {
            token: credentials.token,
            certificate: credentials
                .certificate
                .and_then(RemoteCertificate::identity),
        };
        let identified = self.shared.authenticator.identify(presented).await;
        let mut principal = identified.map_err(AuthenticationError::Refused)?;
        if let Some(certificate) = credentials.certificate {
            principal = certificate.add_subject(principal);
        }
        // All other addresses share one client, so that their records share batches.
        let address = credentials.certificate.and_then(RemoteCertificate::address);
        let address = address.filter(|address| {
            self.shared
                .authenticator
                .has_rules_for(&principal, *address)
        });
        self.caller(client, &principal, address)
    }

    /// The client of the node itself, which has full access. `None` until [`Self::open`].
    pub fn node(&self) -> Option<&Client> {
        self.shared.client.get()
    }

    /// The time until a token expires. `None` if it does not, or if it is not valid.
    pub async fn time_left(&self, token: &str) -> Option<Duration> {
        self.shared.authenticator.time_left(token).await
    }

    /// The quotas of a caller.
    pub fn allowance(&self, principal: &Principal) -> Allowance<'_> {
        Allowance {
            account: self.shared.authenticator.account_of(principal),
            closing: &self.shared.closing,
        }
    }

    /// What SCRAM needs to check the API key with this name.
    pub fn scram_key(&self, name: &str) -> Result<ScramKey, AuthenticationError> {
        self.shared
            .client
            .get()
            .ok_or(AuthenticationError::Starting)?;
        let found = self.shared.authenticator.scram_key(name);
        found
            .map(|(_, key)| key)
            .map_err(AuthenticationError::Refused)
    }

    /// Returns the clients of a caller that has proved with SCRAM that it has this key, if the key still exists.
    pub fn enter_proven(
        &self,
        name: &str,
        proven: &ScramKey,
    ) -> Result<Arc<CallerClient>, AuthenticationError> {
        let client = self
            .shared
            .client
            .get()
            .ok_or(AuthenticationError::Starting)?;
        let found = self.shared.authenticator.scram_key(name);
        let (principal, key) = found.map_err(AuthenticationError::Refused)?;
        if !key.includes(proven) {
            let message = format!("{name} has another API key or password now");
            let error = ApiError::new(ErrorCode::Unauthenticated, message);
            return Err(AuthenticationError::Refused(error.into()));
        }
        self.caller(client, &principal, None)
    }

    fn caller(
        &self,
        client: &Client,
        principal: &Principal,
        address: Option<IpAddr>,
    ) -> Result<Arc<CallerClient>, AuthenticationError> {
        if let Some(connection) = ConnectionHandle::current()
            && let Err(error) =
                connection.check_caller(self.shared.authenticator.role_of(principal))
        {
            let error = ApiError::new(ErrorCode::Overloaded, error.to_string());
            return Err(AuthenticationError::Refused(error.into()));
        }
        let context = CallContext::of_other_interface(address);
        let key = (principal.clone(), context);
        let mut open = self.shared.open.lock();
        if let Some(caller) = open.get(&key) {
            return Ok(Arc::clone(caller));
        }
        let principal = principal.in_context(context);
        let node = client.clone();
        let client = client.on_behalf_of(principal.clone());
        let publisher = Publisher::new(client.clone(), self.shared.publish_timeout);
        let caller = Arc::new(CallerClient {
            principal,
            publisher: publisher.map_err(AuthenticationError::Refused)?,
            client,
            node,
        });
        open.put(key, Arc::clone(&caller));
        Ok(caller)
    }
}
