//! The servers of a database, and which of them is used.

use crate::limits::CONNECTOR_HOSTS_MAX;
use crate::reader::Reader;
use crate::{DatabaseHost, TargetServer};

const HOSTNAME: &str = "database.hostname";
const PORT: &str = "database.port";
const DEFAULT_PORT: u16 = 5432;
/// Debezium passes properties with either beginning to its driver.
const TARGETS: [&str; 2] = ["database.targetServerType", "driver.targetServerType"];

/// Each host can have its own port, as in `db1:5432,db2:5433`. Otherwise `database.port` has one port for all, or one for each.
pub(super) fn read(reader: &mut Reader) -> Vec<DatabaseHost> {
    let list = reader.required_text(HOSTNAME);
    let ports = read_ports(reader);
    if reader.known(HOSTNAME).is_none() {
        let port = ports.first().copied().unwrap_or(DEFAULT_PORT);
        return vec![DatabaseHost { name: list, port }];
    }
    let count = list.split(',').count();
    if count > CONNECTOR_HOSTS_MAX {
        let message = format!("has {count} hosts, and the limit is {CONNECTOR_HOSTS_MAX}");
        reader.error(HOSTNAME, message);
    } else if ports.len() > 1 && ports.len() != count {
        let message = format!(
            "has {} ports for {count} hosts: give one for all, or one for each",
            ports.len()
        );
        reader.error(PORT, message);
    }
    let entries = list.split(',').take(CONNECTOR_HOSTS_MAX).enumerate();
    let hosts = entries.map(|(index, entry)| {
        let (name, own_port) = split_port(entry.trim());
        let listed = ports.get(index).or_else(|| ports.first());
        let port = match own_port {
            "" => Some(listed.copied().unwrap_or(DEFAULT_PORT)),
            port => parse_port(port),
        };
        if name.is_empty() || port.is_none() {
            // A password may have ended up here, so the message does not have the value.
            let message = format!(
                "host {} must have the form `host`, `host:5432` or `[::1]:5432`",
                index + 1
            );
            reader.error(HOSTNAME, message);
        }
        DatabaseHost {
            name: name.to_owned(),
            port: port.unwrap_or(DEFAULT_PORT),
        }
    });
    hosts.collect()
}

fn read_ports(reader: &mut Reader) -> Vec<u16> {
    let Some(list) = reader.known(PORT).filter(|list| list.contains(',')) else {
        return reader.number(PORT, 1).into_iter().collect();
    };
    let ports = list.split(',').map(|port| match port.trim() {
        "" => Some(DEFAULT_PORT),
        port => parse_port(port),
    });
    let ports: Option<Vec<_>> = ports.collect();
    if ports.is_none() {
        let message = format!("`{list}` is not a list of numbers from 1 to 65535");
        reader.error(PORT, message);
    }
    ports.unwrap_or_default()
}

fn parse_port(text: &str) -> Option<u16> {
    text.parse().ok().filter(|port| *port > 0)
}

/// The port is empty if there is none. An IPv6 address needs brackets only before a port.
fn split_port(entry: &str) -> (&str, &str) {
    if let Some((address, rest)) = entry
        .strip_prefix('[')
        .and_then(|rest| rest.split_once(']'))
    {
        return (address, rest.strip_prefix(':').unwrap_or(rest));
    }
    let split = entry.split_once(':');
    split
        .filter(|(_, port)| !port.contains(':'))
        .unwrap_or((entry, ""))
}

/// Takes the values of both pgjdbc and libpq.
pub(super) fn read_target(reader: &mut Reader, host_count: usize) -> TargetServer {
    let given = TARGETS.into_iter().find_map(|name| {
        let value = reader.known(name)?;
        Some((name, value.to_owned()))
    });
    let Some((name, value)) = given else {
        // A slot that is created on a standby by chance would be lost at the next failover.
        return match host_count {
            1 => TargetServer::Any,
            _ => TargetServer::Primary,
        };
    };
    match value.to_lowercase().replace('-', "").as_str() {
        "any" | "preferprimary" => TargetServer::Any,
        "primary" | "master" | "readwrite" => TargetServer::Primary,
        "secondary" | "slave" | "standby" => TargetServer::Standby,
        "prefersecondary" | "preferslave" | "preferstandby" => TargetServer::PreferStandby,
        "readonly" => TargetServer::ReadOnly,
        // The earlier release has ignored the property.
        _ if reader.is_lenient() => TargetServer::Any,
        _ => {
            let known = "any, primary, read-write, standby, secondary, read-only, prefer-standby, preferSecondary, preferPrimary";
            reader.error(name, format!("`{value}` is none of {known}"));
            TargetServer::Any
        }
    }
}
