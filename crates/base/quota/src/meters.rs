//! The metrics of a principal.

use std::sync::Arc;

use flotilla_config::{QuotaKind, QuotaLimits};
use flotilla_types::Principal;
use metrics::{Label, counter, describe_counter, describe_gauge, gauge};
use parking_lot::{Mutex, RwLock};

const WRITTEN: &str = "flotilla_principal_written_bytes_total";
const READ: &str = "flotilla_principal_read_bytes_total";
const REQUESTS: &str = "flotilla_principal_requests_total";
const CONNECTIONS: &str = "flotilla_principal_connections";
const LIMIT: &str = "flotilla_quota_limit";
const USED: &str = "flotilla_quota_used";
const DELAYED: &str = "flotilla_quota_delayed_requests_total";
const REFUSED: &str = "flotilla_quota_refused_requests_total";

pub(crate) const OTHER_PRINCIPALS: &str = "_other";

#[derive(Debug, Default)]
pub(crate) struct PrincipalMeters {
    /// `None` if the principal shares its series with others.
    name: RwLock<Option<Arc<str>>>,
    /// The principal's part of the gauge.
    connections: Mutex<f64>,
}

impl PrincipalMeters {
    /// Continues with the series of this principal, or with the shared ones.
    pub(crate) fn relabel(&self, principal: Option<&Principal>) {
        let connections = self.connections.lock();
        let before = self.principal();
        *self.name.write() = principal.map(|principal| principal.to_string().into());
        if *connections != 0.0 {
            gauge!(CONNECTIONS, vec![before]).decrement(*connections);
            gauge!(CONNECTIONS, vec![self.principal()]).increment(*connections);
        }
    }

    pub(crate) fn is_own(&self) -> bool {
        self.name.read().is_some()
    }

    pub(crate) fn on_used(&self, kind: QuotaKind, amount: u64) {
        let name = match kind {
            QuotaKind::WriteRate => WRITTEN,
            QuotaKind::ReadRate => READ,
            _ => REQUESTS,
        };
        if amount > 0 {
            counter!(name, vec![self.principal()]).increment(amount);
        }
    }

    pub(crate) fn on_connections(&self, change: f64) {
        let mut connections = self.connections.lock();
        *connections += change;
        gauge!(CONNECTIONS, vec![self.principal()]).increment(change);
    }

    pub(crate) fn on_delayed(&self, kind: QuotaKind) {
        counter!(DELAYED, self.labels(kind)).increment(1);
    }

    pub(crate) fn on_refused(&self, kind: QuotaKind) {
        counter!(REFUSED, self.labels(kind)).increment(1);
    }

    /// The series of a removed limit become 0.
    pub(crate) fn on_limits(&self, before: QuotaLimits, after: QuotaLimits) {
        for (kind, _) in before.or(after).iter().filter(|_| self.is_own()) {
            gauge!(LIMIT, self.labels(kind)).set(after.get(kind).unwrap_or_default() as f64);
            if after.get(kind).is_none() {
                self.set_used(kind, 0);
            }
        }
    }

    pub(crate) fn set_used(&self, kind: QuotaKind, used: u64) {
        if self.is_own() {
            gauge!(USED, self.labels(kind)).set(used as f64);
        }
    }

    fn principal(&self) -> Label {
        match &*self.name.read() {
            Some(name) => Label::new("principal", Arc::clone(name)),
            None => Label::new("principal", OTHER_PRINCIPALS),
        }
    }

    fn labels(&self, kind: QuotaKind) -> Vec<Label> {
        vec![self.principal(), Label::new("quota", kind.as_str())]
    }
}

pub(crate) fn describe() {
    describe_counter!(
        WRITTEN,
        "Bytes that a principal has sent to this node to be stored"
    );
    describe_counter!(
        READ,
        "Bytes of record batches that a principal has read through this node"
    );
    describe_counter!(
        REQUESTS,
        "Requests of a principal to this node that count against quotas"
    );
    describe_gauge!(CONNECTIONS, "Open connections of a principal to this node");
    describe_gauge!(LIMIT, "The quota of a principal; 0 if it was removed");
    describe_gauge!(USED, "How much of a quota a principal uses");
    describe_counter!(
        DELAYED,
        "Requests that this node has delayed because of a quota"
    );
    describe_counter!(
        REFUSED,
        "Requests that this node has refused because of a quota"
    );
}
