//! The kinds of values of settings.

use std::collections::BTreeMap;
use std::path::PathBuf;

use flotilla_broker::Zone;
use flotilla_config::units::{read_bytes, read_millis, whole_number};
use flotilla_http::AllowedOrigins;
use flotilla_net::{AllowedNetworks, check_url};

use super::address::{HostPort, PartialAddress};
use super::written::Value;
use crate::telemetry::is_log_filter;

/// A kind of value, and how it is read.
pub(crate) trait Kind {
    type Value;

    /// `None` if the value is of another kind or out of range.
    fn read(&self, value: &Value) -> Option<Self::Value>;

    /// The allowed values as text that fits after "expected".
    fn takes(&self) -> String;

    /// The keys of its tables, if the value is a list of tables.
    fn columns(&self) -> &'static [&'static str] {
        &[]
    }
}

/// A whole number in a range.
pub(crate) struct Number {
    pub(crate) unit: &'static str,
    pub(crate) min: u64,
    pub(crate) max: u64,
}

/// A whole number in a range, or `"off"`.
pub(crate) struct NumberOrOff(pub(crate) Number);

/// Text that is not empty.
pub(crate) struct Text {
    pub(crate) what: &'static str,
}

/// The name of a file or a directory.
pub(crate) struct FilePath;

/// The name of a file, or `"off"` for none.
pub(crate) struct FilePathOrOff;

/// One of a few words.
pub(crate) struct Choice(pub(crate) &'static [&'static str]);

/// On or off.
pub(crate) struct Switch;

/// A filter for log messages.
pub(crate) struct LogFilter;

/// A port, a host or both.
pub(crate) struct Address;

/// A port that a node does not need: an address, `"auto"` or `"off"`.
pub(crate) struct OptionalPort;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PortChoice {
    Off,
    /// The usual port, unless it is in use.
    Auto,
    At(PartialAddress),
}

/// Hosts with optional ports, or `"off"` for none.
pub(crate) struct HostPortsOrOff;

/// Origins of web pages, or `"off"` for none.
pub(crate) struct OriginsOrOff;

/// Addresses and ranges of addresses, or `"off"` for none.
pub(crate) struct NetworksOrOff;

/// The URL of an HTTP endpoint, or `off`.
pub(crate) struct UrlOrOff;

/// The name of a zone, or `"off"` for none.
pub(crate) struct ZoneOrOff;

/// The nodes of a cluster.
pub(crate) struct Nodes;

/// One node as it is written in `cluster.nodes`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WrittenNode {
    pub(crate) id: u64,
    pub(crate) peer: PartialAddress,
    pub(crate) client: Option<PartialAddress>,
}

impl Number {
    const BYTES: &'static str = "bytes";
    const MILLISECONDS: &'static str = "milliseconds";

    pub(crate) const fn bytes(min: u64, max: u64) -> Self {
        Self {
            unit: Self::BYTES,
            min,
            max,
        }
    }

    pub(crate) const fn milliseconds(min: u64, max: u64) -> Self {
        Self {
            unit: Self::MILLISECONDS,
            min,
            max,
        }
    }

    pub(crate) const fn count(min: u64, max: u64) -> Self {
        Self {
            unit: "a number",
            min,
            max,
        }
    }
}

impl Kind for Number {
    type Value = u64;

    fn read(&self, value: &Value) -> Option<u64> {
        let number = match value {
            Value::Integer(number) => u64::try_from(*number).ok()?,
            Value::Text(text) => match self.unit {
                Self::BYTES => read_bytes(text)?,
                Self::MILLISECONDS => read_millis(text)?,
                _ => u64::try_from(whole_number(text)?).ok()?,
            },
            Value::Tables(_) | Value::Other(_) => return None,
        };
        (self.min..=self.max).contains(&number).then_some(number)
    }

    fn takes(&self) -> String {
        let Self { unit, min, max } = self;
        // TOML has no larger number, so the text needs no maximum.
        if *max >= i64::MAX.unsigned_abs() {
            format!("{unit} from {min}")
        } else {
            format!("{unit} from {min} to {max}")
        }
    }
}

impl Kind for NumberOrOff {
    type Value = Option<u64>;

    fn read(&self, value: &Value) -> Option<Option<u64>> {
        match value {
            Value::Text(text) if is_off(text) => Some(None),
            value => self.0.read(value).map(Some),
        }
    }

    fn takes(&self) -> String {
        format!("{}, or \"off\"", self.0.takes())
    }
}

impl Kind for Text {
    type Value = String;

    fn read(&self, value: &Value) -> Option<String> {
        match value {
            Value::Text(text) if !text.trim().is_empty() => Some(text.clone()),
            _ => None,
        }
    }

    fn takes(&self) -> String {
        self.what.to_owned()
    }
}

impl Kind for FilePath {
    type Value = PathBuf;

    fn read(&self, value: &Value) -> Option<PathBuf> {
        match value {
            Value::Text(text) if !text.is_empty() => Some(PathBuf::from(text)),
            _ => None,
        }
    }

    fn takes(&self) -> String {
        "a path".to_owned()
    }
}

impl Kind for FilePathOrOff {
    type Value = Option<PathBuf>;

    fn read(&self, value: &Value) -> Option<Option<PathBuf>> {
        match value {
            Value::Text(text) if is_off(text) => Some(None),
            value => FilePath.read(value).map(Some),
        }
    }

    fn takes(&self) -> String {
        "a path, or \"off\"".to_owned()
    }
}

impl Kind for Choice {
    type Value = &'static str;

    fn read(&self, value: &Value) -> Option<&'static str> {
        match value {
            Value::Text(text) => {
                let mut choices = self.0.iter();
                choices
                    .find(|choice| choice.eq_ignore_ascii_case(text))
                    .copied()
            }
            _ => None,
        }
    }

    fn takes(&self) -> String {
        let quoted: Vec<_> = self.0.iter().map(|choice| format!("{choice:?}")).collect();
        quoted.join(" or ")
    }
}

impl Kind for Switch {
    type Value = bool;

    fn read(&self, value: &Value) -> Option<bool> {
        match value {
            Value::Text(text) | Value::Other(text) => match text.to_ascii_lowercase().as_str() {
                "on" | "true" | "yes" => Some(true),
                "off" | "false" | "no" => Some(false),
                _ => None,
            },
            Value::Integer(_) | Value::Tables(_) => None,
        }
    }

    fn takes(&self) -> String {
        "\"on\" or \"off\"".to_owned()
    }
}

impl Kind for LogFilter {
    type Value = String;

    fn read(&self, value: &Value) -> Option<String> {
        match value {
            Value::Text(text) if is_log_filter(text) => Some(text.clone()),
            _ => None,
        }
    }

    fn takes(&self) -> String {
        "error, warn, info, debug, trace or off, or directives like \"info,flotilla_raft=debug\""
            .to_owned()
    }
}

impl Kind for Address {
    type Value = PartialAddress;

    fn read(&self, value: &Value) -> Option<PartialAddress> {
        match value {
            Value::Text(text) => PartialAddress::parse(text.trim()),
            Value::Integer(port) => PartialAddress::parse(&port.to_string()),
            Value::Tables(_) | Value::Other(_) => None,
        }
    }

    fn takes(&self) -> String {
        "a port, \"host\" or \"host:port\"".to_owned()
    }
}

impl Kind for OptionalPort {
    type Value = PortChoice;

    fn read(&self, value: &Value) -> Option<PortChoice> {
        if Choice(&[AUTO]).read(value).is_some() {
            return Some(PortChoice::Auto);
        }
        match Switch.read(value) {
            Some(false) => Some(PortChoice::Off),
            Some(true) => Some(PortChoice::At(PartialAddress::default())),
            None => Address.read(value).map(PortChoice::At),
        }
    }

    fn takes(&self) -> String {
        format!("{}, \"{AUTO}\", or \"off\"", Address.takes())
    }
}

impl Kind for HostPortsOrOff {
    type Value = Vec<HostPort>;

    fn read(&self, value: &Value) -> Option<Vec<HostPort>> {
        let Value::Text(text) = value else {
            return None;
        };
        if is_off(text) {
            return Some(Vec::new());
        }
        let addresses = items(text).map(|address| {
            let PartialAddress { host, port } = PartialAddress::parse(address)?;
            Some(HostPort::new(host?, port.unwrap_or(PEER_PORT)))
        });
        let addresses: Option<Vec<_>> = addresses.collect();
        addresses.filter(|addresses| !addresses.is_empty())
    }

    fn takes(&self) -> String {
        "one or more of \"host:port\", separated by commas, or \"off\"; the default port is 7401"
            .to_owned()
    }
}

impl Kind for UrlOrOff {
    type Value = Option<String>;

    fn read(&self, value: &Value) -> Option<Option<String>> {
        match value {
            Value::Text(text) if is_off(text) => Some(None),
            // Settings are shown to operators, so they must not contain passwords.
            Value::Text(text) if !text.contains('@') => {
                check_url(text).ok().map(|()| Some(text.clone()))
            }
            _ => None,
        }
    }

    fn takes(&self) -> String {
        "a URL with http or https and without a password, or \"off\"".to_owned()
    }
}

impl Kind for ZoneOrOff {
    type Value = Option<Zone>;

    fn read(&self, value: &Value) -> Option<Option<Zone>> {
        match value {
            Value::Text(text) if is_off(text) => Some(None),
            Value::Text(text) => Zone::parse(text).map(Some),
            Value::Integer(number) => Zone::parse(&number.to_string()).map(Some),
            Value::Tables(_) | Value::Other(_) => None,
        }
    }

    fn takes(&self) -> String {
        format!("{}, or \"off\"", Zone::SYNTAX)
    }
}

impl Kind for NetworksOrOff {
    type Value = AllowedNetworks;

    fn read(&self, value: &Value) -> Option<AllowedNetworks> {
        match value {
            Value::Text(text) if is_off(text) => Some(AllowedNetworks::default()),
            Value::Text(text) => AllowedNetworks::parse(text).ok(),
            Value::Integer(_) | Value::Tables(_) | Value::Other(_) => None,
        }
    }

    fn takes(&self) -> String {
        "addresses and ranges as in \"10.0.0.0/8\", separated by commas, or \"off\"".to_owned()
    }
}

impl Kind for OriginsOrOff {
    type Value = AllowedOrigins;

    fn read(&self, value: &Value) -> Option<AllowedOrigins> {
        match value {
            Value::Text(text) if text == "off" => Some(AllowedOrigins::none()),
            Value::Text(text) => AllowedOrigins::parse(text),
            Value::Integer(_) | Value::Tables(_) | Value::Other(_) => None,
        }
    }

    fn takes(&self) -> String {
        "one or more origins such as \"https://host\" or \"http://host:port\", where the port can be *, separated by commas, \
         \"*\" for all, or \"off\""
            .to_owned()
    }
}

impl Kind for Nodes {
    type Value = Vec<WrittenNode>;

    fn read(&self, value: &Value) -> Option<Vec<WrittenNode>> {
        let nodes = match value {
            Value::Tables(tables) => tables.iter().map(WrittenNode::from_table).collect(),
            Value::Text(text) => items(text).map(WrittenNode::parse).collect(),
            Value::Integer(_) | Value::Other(_) => None,
        };
        nodes.filter(|nodes: &Vec<_>| !nodes.is_empty())
    }

    fn takes(&self) -> String {
        "a list of {id = 1, peer = \"host:port\", client = \"host:port\"} where client is optional; \
         or text such as 1=host:port/host:port,2=host:port"
            .to_owned()
    }

    fn columns(&self) -> &'static [&'static str] {
        &["id", "peer", "client"]
    }
}

impl WrittenNode {
    fn from_table(table: &BTreeMap<String, Value>) -> Option<Self> {
        let client = match table.get("client") {
            Some(client) => Some(Address.read(client)?),
            None => None,
        };
        Self::checked(
            NODE_ID.read(table.get("id")?)?,
            Address.read(table.get("peer")?)?,
            client,
        )
    }

    /// Reads `1=host:port/host:port`.
    fn parse(text: &str) -> Option<Self> {
        let (id, addresses) = text.split_once('=')?;
        let id = NODE_ID.read(&Value::Text(id.trim().to_owned()))?;
        let (peer, client) = match addresses.split_once('/') {
            Some((peer, client)) => (peer, Some(PartialAddress::parse(client.trim())?)),
            None => (addresses, None),
        };
        Self::checked(id, PartialAddress::parse(peer.trim())?, client)
    }

    fn checked(id: u64, peer: PartialAddress, client: Option<PartialAddress>) -> Option<Self> {
        // Other nodes need the host.
        peer.host.is_some().then_some(Self { id, peer, client })
    }
}

pub(super) const AUTO: &str = "auto";

/// The default of `listen.peer`.
const PEER_PORT: u16 = 7_401;

pub(super) fn is_off(text: &str) -> bool {
    text.eq_ignore_ascii_case("off")
}

/// Splits a list at commas. Empty items are ignored.
fn items(text: &str) -> impl Iterator<Item = &str> {
    let items = text.split(',').map(str::trim);
    items.filter(|item| !item.is_empty())
}

/// The range of node IDs.
pub(crate) const NODE_ID: Number = Number::count(1, i64::MAX.unsigned_abs());
