//! The hosts of the nodes.

use std::fmt;
use std::net::IpAddr;

use flotilla_net::NodeDomain;

use crate::error::CommandError;

/// A host that other machines can connect to, and that a certificate can name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Host {
    Address(IpAddr),
    Name(String),
}

#[derive(Clone, Debug)]
pub(super) struct Machine {
    pub(super) host: Host,
    pub(super) zone: Option<String>,
}

impl Host {
    pub(super) fn parse(text: &str) -> Result<Self, &'static str> {
        let in_brackets = text
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'));
        if let Ok(address) = in_brackets.unwrap_or(text).parse::<IpAddr>() {
            if address.is_unspecified() || address.is_multicast() {
                return Err("expected the address by which other machines reach this one");
            }
            return Ok(Self::Address(address));
        }
        if text.contains([':', '/', '@']) {
            return Err("expected only a host, without a scheme, a user or a port");
        }
        if text.ends_with('.') {
            return Err("expected a name without a dot at its end");
        }
        let name = text.to_ascii_lowercase();
        if NodeDomain::new(&name).is_none() {
            return Err("expected an IP address, or a name of letters, digits, dots and hyphens");
        }
        let last_label = name.rsplit('.').next().unwrap_or_default();
        if last_label.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err("this is not a valid IP address");
        }
        Ok(Self::Name(name))
    }

    pub(super) fn with_port(&self, port: u16) -> String {
        match self {
            Self::Address(IpAddr::V6(address)) => format!("[{address}]:{port}"),
            _ => format!("{self}:{port}"),
        }
    }

    /// A node with a name listens on all interfaces, because Debian resolves a machine's own name to 127.0.1.1.
    pub(super) fn interface(&self) -> String {
        match self {
            Self::Name(_) if !self.is_loopback() => "0.0.0.0".to_owned(),
            _ => self.to_string(),
        }
    }

    fn is_loopback(&self) -> bool {
        match self {
            Self::Address(address) => address.is_loopback(),
            Self::Name(name) => name == "localhost",
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => write!(f, "{address}"),
            Self::Name(name) => f.write_str(name),
        }
    }
}

impl Machine {
    pub(super) fn parse(text: &str) -> Result<Self, &'static str> {
        let (host, zone) = match text.split_once('=') {
            Some((_, "")) => return Err("expected a zone after ="),
            Some((host, zone)) => (host, Some(zone.to_owned())),
            None => (text, None),
        };
        Ok(Self {
            host: Host::parse(host)?,
            zone,
        })
    }
}

/// Checks that these machines can form one cluster.
pub(super) fn check_together(machines: &[Machine]) -> Result<(), CommandError> {
    let has_zones = machines.iter().any(|machine| machine.zone.is_some());
    let is_local = machines.iter().all(|machine| machine.host.is_loopback());
    for (index, Machine { host, zone }) in machines.iter().enumerate() {
        let problem = if machines[..index]
            .iter()
            .any(|earlier| earlier.host == *host)
        {
            "would have two nodes: give each node its own host"
        } else if host.is_loopback() && !is_local {
            "cannot be reached by the other nodes: give its address in their network"
        } else if has_zones && zone.is_none() {
            "has no zone, unlike others: give all hosts as HOST=ZONE, or none"
        } else {
            continue;
        };
        return Err(CommandError::usage(format!("the host {host} {problem}")));
    }
    Ok(())
}
