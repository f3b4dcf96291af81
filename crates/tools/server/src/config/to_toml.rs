//! How each type of value is printed.

use std::path::PathBuf;
use std::time::Duration;

use flotilla_broker::Zone;
use flotilla_http::AllowedOrigins;
use flotilla_net::AllowedNetworks;

use super::address::HostPort;
use super::resolved::ClusterNode;

const OFF: &str = "off";

/// The value of a setting.
pub(super) trait ToToml {
    /// The value as it is written in a file.
    fn to_toml(&self) -> toml::Value;
}

impl ToToml for u64 {
    fn to_toml(&self) -> toml::Value {
        toml::Value::Integer(i64::try_from(*self).unwrap_or(i64::MAX))
    }
}

impl ToToml for usize {
    fn to_toml(&self) -> toml::Value {
        (*self as u64).to_toml()
    }
}

/// In milliseconds.
impl ToToml for Duration {
    fn to_toml(&self) -> toml::Value {
        u64::try_from(self.as_millis())
            .unwrap_or(u64::MAX)
            .to_toml()
    }
}

impl ToToml for bool {
    fn to_toml(&self) -> toml::Value {
        if *self { "on" } else { OFF }.into()
    }
}

impl ToToml for str {
    fn to_toml(&self) -> toml::Value {
        self.into()
    }
}

impl ToToml for String {
    fn to_toml(&self) -> toml::Value {
        self.as_str().into()
    }
}

impl ToToml for PathBuf {
    fn to_toml(&self) -> toml::Value {
        self.display().to_string().into()
    }
}

impl ToToml for Zone {
    fn to_toml(&self) -> toml::Value {
        self.as_str().into()
    }
}

impl ToToml for HostPort {
    fn to_toml(&self) -> toml::Value {
        self.to_string().into()
    }
}

impl<T: ToToml> ToToml for Option<T> {
    fn to_toml(&self) -> toml::Value {
        self.as_ref().map_or_else(|| OFF.into(), T::to_toml)
    }
}

impl ToToml for Vec<HostPort> {
    fn to_toml(&self) -> toml::Value {
        let addresses: Vec<_> = self.iter().map(HostPort::to_string).collect();
        or_off(addresses.join(","))
    }
}

impl ToToml for AllowedOrigins {
    fn to_toml(&self) -> toml::Value {
        or_off(self.as_slice().join(","))
    }
}

impl ToToml for AllowedNetworks {
    fn to_toml(&self) -> toml::Value {
        or_off(self.to_string())
    }
}

impl ToToml for Vec<ClusterNode> {
    fn to_toml(&self) -> toml::Value {
        let node = |node: &ClusterNode| {
            let mut table = toml::Table::new();
            table.insert("id".to_owned(), node.id.get().to_toml());
            table.insert("peer".to_owned(), node.peer.to_toml());
            table.insert("client".to_owned(), node.client.to_toml());
            toml::Value::Table(table)
        };
        toml::Value::Array(self.iter().map(node).collect())
    }
}

/// An empty list is written as "off".
fn or_off(list: String) -> toml::Value {
    if list.is_empty() {
        OFF.into()
    } else {
        list.into()
    }
}
