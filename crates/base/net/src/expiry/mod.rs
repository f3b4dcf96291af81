//! When the certificates that this process has loaded expire.
//!
//! A component keeps an [`ExpiryWatch`] while it uses its certificates. The server shows [`current`] in the metrics and in the
//! report of the node.

mod bundle;
#[cfg(test)]
mod bundle_test;

use std::sync::{Arc, Weak};

use flotilla_types::Timestamp;
use parking_lot::Mutex;
use rustls::pki_types::UnixTime;

pub use self::bundle::Bundle;
pub(crate) use self::bundle::Expiries;

static WATCHED: Mutex<Vec<Weak<Watched>>> = Mutex::new(Vec::new());

/// What certificates are used for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The chain of the node, up to its root.
    Node,
    /// The separate chain for clients.
    Public,
    /// The certificates in the files of the node that are in neither chain.
    Authority,
    /// An issuer of tokens.
    Issuer(String),
    Subscription(String),
    Connector(String),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Expiry {
    pub at: Timestamp,
    /// The subject, and the setting that it comes from.
    pub certificate: String,
}

/// The certificates are watched until the last clone is dropped.
#[derive(Clone)]
#[must_use = "the watch ends when it is dropped"]
pub struct ExpiryWatch {
    _watched: Arc<Watched>,
}

struct Watched {
    purpose: Purpose,
    expiries: Expiries,
}

impl ExpiryWatch {
    /// For connections to a server, with the chain of the client and the authorities of the server.
    pub fn of_client(purpose: Purpose, chain: &Bundle, authorities: &Bundle) -> Self {
        Self::new(purpose, Expiries::of_client(chain, authorities))
    }

    pub(crate) fn new(purpose: Purpose, expiries: Expiries) -> Self {
        let watched = Arc::new(Watched { purpose, expiries });
        let mut all = WATCHED.lock();
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&watched));
        Self { _watched: watched }
    }
}

/// The time with which TLS compares the dates of certificates.
pub fn now() -> Timestamp {
    Timestamp::from_millis(UnixTime::now().as_secs() as i64 * 1_000)
}

/// The certificate that expires first, for each watch.
pub fn current() -> Vec<(Purpose, Expiry)> {
    let now = now();
    let all = WATCHED.lock();
    all.iter()
        .filter_map(Weak::upgrade)
        .filter_map(|watched| {
            Some((
                watched.purpose.clone(),
                watched.expiries.first(now)?.clone(),
            ))
        })
        .collect()
}
