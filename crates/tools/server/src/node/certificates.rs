//! Shows when the certificates that the node has loaded expire.

use flotilla_broker::NodeCondition;
use flotilla_net::expiry::{self, Bundle, Expiry, ExpiryWatch, Purpose};
use flotilla_types::ErrorChain;
use metrics::{describe_gauge, gauge};

use crate::config::ServerConfig;

const EXPIRY: &str = "flotilla_tls_certificate_expires_timestamp_seconds";
const DAY_MS: i64 = 86_400_000;
const WARNING_MS: i64 = 14 * DAY_MS;
/// Limits the size of the node's report. The metrics have all certificates.
const WARNINGS_MAX: usize = 32;

pub(super) fn watch_issuers(config: &ServerConfig) -> Vec<ExpiryWatch> {
    let issuers = config.auth.iter().flat_map(|auth| &auth.issuers);
    let mut watches = Vec::new();
    for issuer in issuers.filter(|issuer| !issuer.extra_roots_pem.is_empty()) {
        let purpose = Purpose::Issuer(issuer.issuer.clone());
        match Bundle::parse("ca_file", &issuer.extra_roots_pem) {
            Ok(roots) => watches.push(ExpiryWatch::of_client(purpose, &Bundle::default(), &roots)),
            Err(error) => {
                tracing::warn!(issuer = issuer.issuer, error = %ErrorChain(&error), "cannot read the expiry of a certificate")
            }
        }
    }
    watches
}

pub(super) fn record() {
    describe_gauge!(
        EXPIRY,
        "Expiry time of the earliest certificate of a chain or a bundle, in seconds since 1970"
    );
    for (purpose, expiry) in expiry::current() {
        let (kind, name) = kind_and_name(&purpose);
        let mut labels = vec![("certificate", kind.to_owned())];
        labels.extend(name.map(|name| (kind, name.to_owned())));
        gauge!(EXPIRY, &labels).set(expiry.at.as_millis() as f64 / 1_000.0);
    }
}

/// The earliest certificate of the chains that the node presents. `None` without TLS.
pub(super) fn own_expiry() -> Option<Expiry> {
    let own = expiry::current()
        .into_iter()
        .filter(|(purpose, _)| is_own(purpose));
    own.map(|(_, expiry)| expiry).min()
}

/// Names the certificates that expire soon: those of the node first, and then the earliest. They do not degrade `/health`,
/// because short-lived certificates always expire soon.
pub(super) fn warnings() -> Vec<NodeCondition> {
    let now_ms = expiry::now().as_millis();
    let mut all = expiry::current();
    all.retain(|(_, expiry)| expiry.at.as_millis() < now_ms + WARNING_MS);
    all.sort_by_key(|(purpose, expiry)| (!is_own(purpose), expiry.at));
    all.truncate(WARNINGS_MAX);
    all.iter()
        .map(|(purpose, expiry)| warning(purpose, expiry, now_ms))
        .collect()
}

fn warning(purpose: &Purpose, expiry: &Expiry, now_ms: i64) -> NodeCondition {
    let (subject, owner) = match kind_and_name(purpose) {
        (kind, None) => (kind.to_owned(), String::new()),
        (kind, Some(name)) => (format!("{kind} {name}"), format!(" of {kind} {name}")),
    };
    let when = match expiry.at.as_millis() - now_ms {
        ..0 => "has expired".to_owned(),
        0..=DAY_MS => "expires within a day".to_owned(),
        left_ms => format!("expires within {} days", (left_ms - 1) / DAY_MS + 1),
    };
    NodeCondition {
        kind: "certificate-expires".to_owned(),
        subject,
        message: format!("the certificate {}{owner} {when}", expiry.certificate),
    }
}

fn is_own(purpose: &Purpose) -> bool {
    matches!(purpose, Purpose::Node | Purpose::Public)
}

fn kind_and_name(purpose: &Purpose) -> (&'static str, Option<&str>) {
    match purpose {
        Purpose::Node => ("node", None),
        Purpose::Public => ("public", None),
        Purpose::Authority => ("authority", None),
        Purpose::Issuer(name) => ("issuer", Some(name)),
        Purpose::Subscription(name) => ("subscription", Some(name)),
        Purpose::Connector(name) => ("connector", Some(name)),
    }
}
