//! The host names under which the HTTP ports can be called.

use flotilla_http::AllowedHosts;

use super::address::{HostPort, PartialAddress};
use super::kind::Kind;
use super::to_toml::ToToml;
use super::written::Value;

const ALL: &str = "*";
const OFF: &str = "off";

/// Host names, `*` for all, or `"off"` for none.
pub(crate) struct HostsOrOff;

/// The value of `http.allowed_hosts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListedHosts(Vec<String>);

impl ListedHosts {
    /// The names of the port at `address`. `own` are the advertised addresses of the node.
    pub(super) fn for_port(
        &self,
        address: &HostPort,
        own: &[&HostPort],
        has_authentication: bool,
    ) -> AllowedHosts {
        // Only such a port relies on the machine to keep callers out.
        let is_private = address.is_loopback() && !has_authentication;
        if self.0 == [ALL] || (self.0.is_empty() && !is_private) {
            return AllowedHosts::All;
        }
        let own = own
            .iter()
            .chain([&address])
            .map(|address| address.host.clone());
        AllowedHosts::Listed(own.chain(self.0.iter().cloned()).collect())
    }
}

impl Kind for HostsOrOff {
    type Value = ListedHosts;

    fn read(&self, value: &Value) -> Option<ListedHosts> {
        let Value::Text(text) = value else {
            return None;
        };
        let names = match text.trim() {
            OFF => Some(Vec::new()),
            ALL => Some(vec![ALL.to_owned()]),
            // A port is ignored, as it is in requests.
            names => names
                .split(',')
                .map(|name| PartialAddress::parse(name.trim())?.host)
                .collect(),
        };
        names.map(ListedHosts)
    }

    fn takes(&self) -> String {
        "host names such as \"flotilla.example.com\", separated by commas, \"*\" for all, or \"off\"".to_owned()
    }
}

impl ToToml for ListedHosts {
    fn to_toml(&self) -> toml::Value {
        if self.0.is_empty() {
            OFF.into()
        } else {
            self.0.join(",").into()
        }
    }
}
