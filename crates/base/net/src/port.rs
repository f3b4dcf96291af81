//! A listening socket, and the report when its connections are exhausted.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::TcpListener;

use crate::conditions::Conditions;

/// An operator may be able to connect only when the problem is over, so it is shown for this long after the last refusal.
const EXHAUSTION_MEMORY: Duration = Duration::from_secs(300);

/// A listening socket of a node.
pub struct Port {
    pub(crate) tcp: TcpListener,
    setting: &'static str,
    conditions: Conditions,
}

/// The number of open connections from each address.
#[derive(Default)]
pub(crate) struct Holders(Mutex<HashMap<IpAddr, usize>>);

impl Port {
    /// `setting` is the name of the port for operators, such as `listen.client`.
    pub fn new(tcp: TcpListener, setting: &'static str, conditions: Conditions) -> Self {
        Self {
            tcp,
            setting,
            conditions,
        }
    }

    pub(crate) fn report_exhaustion(&self, connections_max: usize, holders: &Holders) {
        let setting = self.setting;
        let mut message = format!(
            "the port {setting} has refused connections, because all {connections_max} were in use"
        );
        if let Some((address, count)) = holders.largest() {
            message += &format!("; {address} held {count} of them");
        }
        self.conditions
            .raise_for("connections-exhausted", setting, message, EXHAUSTION_MEMORY);
    }
}

/// A port whose conditions are only logged.
impl From<TcpListener> for Port {
    fn from(tcp: TcpListener) -> Self {
        Self::new(tcp, "of this server", Conditions::default())
    }
}

impl Holders {
    pub(crate) fn add(&self, address: IpAddr) {
        *self.0.lock().entry(address).or_default() += 1;
    }

    pub(crate) fn remove(&self, address: IpAddr) {
        let mut counts = self.0.lock();
        if let Some(count @ 2..) = counts.remove(&address) {
            counts.insert(address, count - 1);
        }
    }

    fn largest(&self) -> Option<(IpAddr, usize)> {
        let counts = self.0.lock();
        let (address, count) = counts.iter().max_by_key(|(_, count)| **count)?;
        Some((*address, *count))
    }
}
