//! Whether this node could run all subscriptions and connectors, and serve its clients, if other nodes stopped now.

use std::sync::OnceLock;
use std::time::Duration;

use flotilla_net::ClientCertificates;
use flotilla_protocol::internal::v1::{Protection, TrustedIssuer};
use flotilla_protocol::v1;
use futures::future::BoxFuture;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use crate::core::config::BrokerConfig;

/// The kinds of the conditions in which a node reports the results.
pub(crate) const CANNOT_TAKE_OVER: &str = "cannot-take-over";
pub(crate) const UNCHECKED: &str = "takeover-unchecked";
/// The subject if a node of a standby does not know that work.
pub(crate) const WORK_OF_PRIMARY: &str = "the work of the primary";
/// A report waits this long for a new check, and otherwise has the last one.
const WAIT_MAX: Duration = Duration::from_millis(500);

/// Tries the settings of this node on the given work, with the code that would run it. It sends nothing to endpoints or databases.
pub type TakeoverChecker =
    Box<dyn Fn(AllWork) -> BoxFuture<'static, Vec<TakeoverProblem>> + Send + Sync>;

/// With the secrets as they are stored.
#[derive(Debug, Default)]
pub struct AllWork {
    pub subscriptions: Vec<v1::PushSubscription>,
    pub connectors: Vec<v1::Connector>,
}

/// It has no secret, and nothing that is derived from one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TakeoverProblem {
    /// Such as `subscription billing`, `connector shop` or `address 10.0.0.3`.
    pub subject: String,
    pub reason: String,
    /// False if the check has no result, for example because a name cannot be resolved.
    pub is_certain: bool,
}

#[derive(Default)]
pub(crate) struct Takeover {
    pub(crate) checker: OnceLock<TakeoverChecker>,
    pub(crate) wanted: Notify,
    pub(crate) last: watch::Sender<Option<CheckResult>>,
}

pub(crate) struct CheckResult {
    pub(crate) begun_at: Instant,
    /// Before this time, no other check begins.
    pub(crate) fresh_until: Instant,
    pub(crate) conditions: Vec<v1::NodeCondition>,
}

impl Takeover {
    /// The result of a recent check.
    pub(crate) async fn conditions(&self) -> Vec<v1::NodeCondition> {
        let asked_at = Instant::now();
        let is_recent = |last: &Option<CheckResult>| {
            last.as_ref().is_some_and(|last| {
                last.begun_at >= asked_at || last.fresh_until > asked_at + WAIT_MAX
            })
        };
        let mut results = self.last.subscribe();
        self.wanted.notify_one();
        let _ = timeout(WAIT_MAX, results.wait_for(is_recent))
            .await
            .map(drop);
        match &*results.borrow() {
            Some(last) => last.conditions.clone(),
            None => vec![unchecked(
                "",
                "it has not checked yet whether it could take over".to_owned(),
            )],
        }
    }
}

pub(crate) fn unchecked(subject: &str, message: String) -> v1::NodeCondition {
    v1::NodeCondition {
        kind: UNCHECKED.to_owned(),
        subject: subject.to_owned(),
        message,
    }
}

pub(crate) fn protection_of(config: &BrokerConfig) -> Protection {
    let mut protection = Protection {
        has_tls: config.tls.is_some(),
        asks_for_certificates: config
            .tls
            .is_some_and(|clients| clients != ClientCertificates::Off),
        requires_certificates: config.tls == Some(ClientCertificates::Required),
        ..Protection::default()
    };
    if let Some(auth) = &config.auth {
        protection.authenticates = true;
        protection.accepts_anonymous = auth.anonymous;
        let issuers = auth.issuers.iter().map(|one| TrustedIssuer {
            name: one.issuer.clone(),
            audiences: one.audiences.clone(),
        });
        protection.issuers = issuers.collect();
        protection.administrators = auth
            .administrators
            .iter()
            .map(ToString::to_string)
            .collect();
        protection.bootstrap_key_id = auth.bootstrap_key.as_ref().map(|key| key.id().to_string());
        protection.publish_scope.clone_from(&auth.publish_scope);
    }
    protection
}
