//! The state of one connection: who the client is, and its access to the node.

mod caller;
pub(crate) mod departures;
pub(crate) mod fetches;
mod login;
pub(crate) mod member_ids;
pub(crate) mod produce_order;
pub(crate) mod recoveries;
pub(crate) mod sasl;
pub(crate) mod share;
pub(crate) mod share_drain;
pub(crate) mod throttle;
pub(crate) mod topic_ids;
mod transaction;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flotilla_client::internal::kafka_transactions::{CheckSupportRequest, KafkaTransactions};
use flotilla_client::{ApiError, Client, ClientError, ErrorCode, Principal};
use flotilla_ingress::{Allowance, AuthenticationError, Callers, OwnedCredentials, ScramKey};
use flotilla_local::{AclDecision, AclTarget, KafkaAddresses, LocalBroker};
use flotilla_net::{Conditions, RemoteCertificate};
use flotilla_types::Timestamp;
use flotilla_types::kafka_acl::{AclOperation, AclPurpose};
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::KafkaConfig;
use crate::session::caller::Caller;
use crate::session::departures::{DEPARTURE_INTERVAL, Departures};
use crate::session::fetches::Fetches;
use crate::session::login::Login;
use crate::session::member_ids::MemberIds;
use crate::session::produce_order::ProduceOrder;
use crate::session::recoveries::KnownRecoveries;
use crate::session::sasl::{Expected, Mechanism};
use crate::session::share::Shares;
use crate::session::throttle::Throttle;
use crate::session::topic_ids::TopicNames;
use crate::session::transaction::KnownTransaction;

/// After this time, the credentials are checked again: a token may have expired.
const REAUTHENTICATION_INTERVAL: Duration = Duration::from_secs(1);
/// How often a client that waits at the end of a copy is sent to look for a leader, which other nodes may have.
const REDIRECT_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct Session {
    pub(crate) config: Arc<KafkaConfig>,
    pub(crate) local: Arc<dyn LocalBroker>,
    pub(crate) topic_names: TopicNames,
    /// The names of all topics, which the connections of a port share.
    pub(crate) all_topic_names: Arc<TopicNames>,
    pub(crate) recoveries: KnownRecoveries,
    pub(crate) fetches: Fetches,
    pub(crate) shares: Shares,
    pub(crate) transaction: KnownTransaction,
    pub(crate) member_ids: Arc<MemberIds>,
    pub(crate) departures: Arc<Departures>,
    pub(crate) conditions: Conditions,
    pub(crate) produce_order: Mutex<ProduceOrder>,
    pub(crate) throttle: Throttle,
    pub(crate) connected_at: Timestamp,
    /// The address of the client.
    pub(crate) address: SocketAddr,
    /// The connection has no TLS, so pages of files can be sent as they are.
    pub(crate) is_plain: bool,
    /// After version 0 of SaslHandshake, the messages of SASL come without a header.
    pub(crate) expects_bare_token: AtomicBool,
    callers: Callers,
    state: Mutex<State>,
    redirected_at: Mutex<Instant>,
    opened_at: Instant,
    is_turned_away: AtomicBool,
}

/// The credentials of the client.
#[derive(Clone)]
pub(crate) enum Credentials {
    Presented(OwnedCredentials),
    /// The name of an API key or a user, and the part of its key that the client has proved with SCRAM or a password.
    Proven(Arc<str>, ScramKey),
}

struct State {
    credentials: Credentials,
    expected: Expected,
    caller: Option<(Instant, Arc<Caller>)>,
    login: Option<Login>,
}

impl Credentials {
    pub(crate) fn token(token: &str) -> Self {
        Self::Presented(OwnedCredentials {
            token: Some(token.into()),
            certificate: RemoteCertificate::default(),
        })
    }
}

impl Session {
    /// Whether it is time to tell the client again that this node is not the leader.
    pub(crate) fn take_redirect(&self) -> bool {
        let mut redirected_at = self.redirected_at.lock();
        let is_due = redirected_at.elapsed() >= REDIRECT_INTERVAL;
        if is_due {
            *redirected_at = Instant::now();
        }
        is_due
    }

    /// For a client that cannot go on. If the cluster is superseded, the client is [sent to look](departures) for its successor.
    pub(crate) fn turn_away(&self, client_id: &str) {
        if self.local.is_superseded() {
            self.departures
                .note(self.address.ip(), client_id, Instant::now());
            self.is_turned_away.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn must_depart(&self) -> bool {
        self.is_turned_away.load(Ordering::Relaxed)
            && self.opened_at.elapsed() >= DEPARTURE_INTERVAL
    }

    /// The nodes of the successor, for a client that does not leave by itself. Otherwise none.
    pub(crate) async fn successor_for(&self, client_id: &str) -> Vec<KafkaAddresses> {
        if !self
            .departures
            .is_staying(self.address.ip(), client_id, Instant::now())
        {
            return Vec::new();
        }
        self.local.successor_addresses().await
    }

    pub(crate) fn must_bootstrap_again(&self, client_id: &str) -> bool {
        self.local.is_superseded()
            && self
                .departures
                .take(self.address.ip(), client_id, Instant::now())
    }

    pub(crate) fn new(
        config: Arc<KafkaConfig>,
        callers: Callers,
        local: Arc<dyn LocalBroker>,
        member_ids: Arc<MemberIds>,
        address: SocketAddr,
        certificate: RemoteCertificate,
    ) -> Self {
        let credentials = Credentials::Presented(OwnedCredentials {
            token: None,
            certificate,
        });
        Self {
            config,
            connected_at: local.now(),
            opened_at: Instant::now(),
            is_turned_away: AtomicBool::new(false),
            departures: Arc::default(),
            conditions: Conditions::default(),
            local,
            topic_names: TopicNames::default(),
            all_topic_names: Arc::default(),
            recoveries: KnownRecoveries::default(),
            fetches: Fetches::default(),
            shares: Shares::default(),
            transaction: KnownTransaction::new(),
            redirected_at: Mutex::new(Instant::now()),
            member_ids,
            produce_order: Mutex::default(),
            throttle: Throttle::default(),
            address,
            is_plain: false,
            expects_bare_token: AtomicBool::new(false),
            callers,
            state: Mutex::new(State {
                credentials,
                expected: Expected::default(),
                caller: None,
                login: None,
            }),
        }
    }

    /// Cancelled when requests must no longer wait, because the node stops.
    pub(crate) fn closing(&self) -> &CancellationToken {
        self.callers.closing()
    }

    /// The client that acts on behalf of the caller.
    pub(crate) async fn client(&self, purpose: AclPurpose) -> Result<Client, ClientError> {
        Ok(self.client_of(&*self.caller().await?, purpose))
    }

    pub(crate) fn client_of(&self, caller: &Caller, purpose: AclPurpose) -> Client {
        if self.local.uses_acls() {
            caller.client_for(purpose)
        } else {
            caller.shared_client()
        }
    }

    /// For the caller that [`Self::client`] has last authenticated.
    pub(crate) fn check_acls(&self, operation: AclOperation, target: AclTarget<'_>) -> AclDecision {
        let caller = self.state.lock().caller.clone();
        match caller {
            Some((_, caller)) => self.local.check_acls(&caller.principal, operation, target),
            None => AclDecision::LeftToRules,
        }
    }

    /// The client with full access. It is only for facts that a request needs after the caller's right to that request was checked.
    pub(crate) fn node_client(&self) -> Result<&Client, ClientError> {
        let client = self.callers.node();
        client.ok_or_else(|| to_client_error(AuthenticationError::Starting))
    }

    /// The caller, whose credentials were checked a moment ago.
    pub(crate) async fn caller(&self) -> Result<Arc<Caller>, ClientError> {
        let credentials = {
            let state = self.state.lock();
            if let Some((checked_at, caller)) = &state.caller
                && checked_at.elapsed() < REAUTHENTICATION_INTERVAL
            {
                return Ok(Arc::clone(caller));
            }
            state.credentials.clone()
        };
        let caller = self.identify(&credentials).await?;
        self.state.lock().caller = Some((Instant::now(), Arc::clone(&caller)));
        Ok(caller)
    }

    /// Whether all nodes support transactions. Clients ask before they authenticate.
    pub(crate) async fn has_transactions(&self) -> bool {
        let Some(node) = self.callers.node() else {
            return false;
        };
        let transactions = KafkaTransactions::new(node);
        let checked = transactions.call(&CheckSupportRequest {}).await;
        checked.is_ok()
    }

    /// Whether credentials of this connection have been accepted.
    pub(crate) fn has_entered(&self) -> bool {
        self.state.lock().caller.is_some()
    }

    /// Whether requests would be refused: until the client has used SASL, or while the node starts.
    pub(crate) async fn is_unauthenticated(&self) -> bool {
        let credentials = self.state.lock().credentials.clone();
        match credentials {
            Credentials::Presented(presented) if !self.has_entered() => {
                self.callers.enter(presented.borrowed()).await.is_err()
            }
            _ => false,
        }
    }

    /// The quotas of the caller that [`Self::client`] has last authenticated. Fails if it has too many connections.
    pub(crate) fn allowance(&self) -> Result<Allowance<'_>, ClientError> {
        let caller = self.state.lock().caller.clone();
        let principal =
            caller.map_or_else(Principal::anonymous, |(_, caller)| caller.principal.clone());
        self.callers.allowance(&principal).seat(&self.throttle.seat)
    }

    /// Sets the next step of SASL, and returns the one before.
    pub(crate) fn wait_for(&self, next: Expected) -> Expected {
        std::mem::replace(&mut self.state.lock().expected, next)
    }

    /// Whether SCRAM has begun and is not complete.
    pub(crate) fn expects_proof(&self) -> bool {
        matches!(self.state.lock().expected, Expected::Proof(_))
    }

    pub(crate) fn scram_key(&self, name: &str) -> Result<ScramKey, ClientError> {
        self.callers.scram_key(name).map_err(to_client_error)
    }

    /// Uses these credentials from now on, if they are valid and belong to the principal of any earlier ones from SASL.
    pub(crate) async fn log_in(
        &self,
        mechanism: Mechanism,
        credentials: Credentials,
    ) -> Result<(), ClientError> {
        let caller = self.identify(&credentials).await?;
        // With other mechanisms, clients cannot get a new token.
        let token_left = match (&credentials, mechanism) {
            (
                Credentials::Presented(OwnedCredentials {
                    token: Some(token), ..
                }),
                Mechanism::OAuthBearer,
            ) => self.callers.time_left(token).await,
            _ => None,
        };
        let (principal, lifetime_max) = (caller.principal.clone(), self.config.login_lifetime);
        let login = Login::new(mechanism.name(), principal, lifetime_max, token_left);
        let mut state = self.state.lock();
        if state
            .login
            .as_ref()
            .is_some_and(|before| !before.may_be_followed_by(&login))
        {
            let message =
                "a connection cannot change its principal or its mechanism: open another one";
            return Err(ApiError::new(ErrorCode::Unauthenticated, message).into());
        }
        state.credentials = credentials;
        state.caller = Some((Instant::now(), caller));
        state.login = Some(login);
        Ok(())
    }

    /// The time after the last successful exchange of SASL in which the client should repeat it.
    pub(crate) fn login_lifetime(&self) -> Option<Duration> {
        self.state.lock().login.as_ref()?.lifetime
    }

    /// Whether the client must authenticate again before any other request.
    pub(crate) fn has_login_ended(&self) -> bool {
        self.config.login_lifetime.is_some()
            && self
                .state
                .lock()
                .login
                .as_ref()
                .is_some_and(Login::has_ended)
    }

    async fn identify(&self, credentials: &Credentials) -> Result<Arc<Caller>, ClientError> {
        let entered = match credentials {
            Credentials::Presented(presented) => self.callers.enter(presented.borrowed()).await,
            Credentials::Proven(name, key) => self.callers.enter_proven(name, key),
        };
        let entered = entered.map_err(to_client_error)?;
        Ok(match &self.state.lock().caller {
            Some((_, known)) if known.principal == entered.principal => Arc::clone(known),
            _ => Arc::new(Caller::new(entered, self.address.ip())),
        })
    }
}

fn to_client_error(error: AuthenticationError) -> ClientError {
    match error {
        AuthenticationError::Starting => {
            let message = "the node is starting: try again in a moment";
            ApiError::new(ErrorCode::LeaderNotAvailable, message).into()
        }
        AuthenticationError::Refused(error) => error,
    }
}
