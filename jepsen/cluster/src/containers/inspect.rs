//! Parses the output of `docker inspect`.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde_json::Value;

use crate::node::NodeId;

/// The data about a container that is needed here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Inspected {
    pub(super) id: String,
    /// `None` if it is not one of the services `node1`, `node2` and so on.
    pub(super) node: Option<NodeId>,
    pub(super) state: ContainerState,
    /// Number of automatic restarts by Docker since the last explicit start.
    pub(super) restart_count: u64,
    pub(super) was_out_of_memory: bool,
    /// Published addresses, by the port inside the container.
    pub(super) published: BTreeMap<u16, SocketAddr>,
    /// The networks that it is connected to, by name.
    pub(super) networks: BTreeMap<String, Attachment>,
}

/// State of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContainerState {
    Up,
    Paused,
    /// It ended, by itself or because it was killed or stopped.
    Down {
        exit_code: i64,
    },
    /// It ended by itself, and Docker is about to restart it.
    Restarting,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Attachment {
    /// Names of the container in this network.
    pub(super) aliases: Vec<String>,
    pub(super) address: String,
}

/// Parses the output of `docker inspect`. `None` if it is invalid.
pub(super) fn read(response: &str) -> Option<Vec<Inspected>> {
    let response: Value = serde_json::from_str(response).ok()?;
    response.as_array()?.iter().map(read_one).collect()
}

fn read_one(container: &Value) -> Option<Inspected> {
    let id = container["Id"].as_str()?.to_owned();
    let service = container["Config"]["Labels"]["com.docker.compose.service"].as_str();
    Some(Inspected {
        node: service.and_then(node_of),
        state: state(&container["State"])?,
        restart_count: container["RestartCount"].as_u64().unwrap_or(0),
        was_out_of_memory: container["State"]["OOMKilled"].as_bool().unwrap_or(false),
        published: entries(&container["HostConfig"]["PortBindings"])
            .filter_map(|(port, bindings)| published(port, bindings))
            .collect(),
        networks: entries(&container["NetworkSettings"]["Networks"])
            .map(|(name, network)| (name.clone(), attachment(network, &id)))
            .collect(),
        id,
    })
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn node_of(service: &str) -> Option<NodeId> {
    NodeId::new(service.strip_prefix("node")?.parse().ok()?)
}

fn state(state: &Value) -> Option<ContainerState> {
    let is = |what: &str| state[what].as_bool().unwrap_or(false);
    Some(if is("Restarting") {
        ContainerState::Restarting
    } else if is("Paused") {
        ContainerState::Paused
    } else if is("Running") {
        ContainerState::Up
    } else {
        let exit_code = state["ExitCode"].as_i64()?;
        ContainerState::Down { exit_code }
    })
}

fn published(port: &str, bindings: &Value) -> Option<(u16, SocketAddr)> {
    let inside = port.strip_suffix("/tcp")?.parse().ok()?;
    let binding = &bindings[0];
    let host = match binding["HostIp"].as_str() {
        None | Some("" | "0.0.0.0") => "127.0.0.1",
        Some(address) => address,
    };
    let outside = binding["HostPort"].as_str()?.parse().ok()?;
    Some((inside, SocketAddr::new(host.parse().ok()?, outside)))
}

/// Leaves out the alias that Docker derives from the container ID, because Docker adds it again by itself.
fn attachment(network: &Value, id: &str) -> Attachment {
    let aliases = network["Aliases"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .filter(|alias| !id.starts_with(alias));
    Attachment {
        aliases: aliases.map(str::to_owned).collect(),
        address: network["IPAddress"].as_str().unwrap_or_default().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RESPONSE: &str = r#"[{
        "Id": "60166cea30c1ff", "RestartCount": 2,
        "State": {"Running": true, "Paused": true, "Restarting": false, "OOMKilled": false, "ExitCode": 0},
        "Config": {"Labels": {"com.docker.compose.service": "node2"}},
        "HostConfig": {"PortBindings": {
            "7400/tcp": [{"HostIp": "127.0.0.1", "HostPort": "7510"}],
            "7402/tcp": [{"HostIp": "", "HostPort": "7512"}], "7403/tcp": []}},
        "NetworkSettings": {"Networks": {"mine_flotilla":
            {"Aliases": ["node2", "60166cea30c1"], "IPAddress": "172.18.0.3"}}}}]"#;

    #[test]
    fn inspection_gives_node_id_and_addresses() {
        let [container]: [Inspected; 1] = read(RESPONSE).unwrap().try_into().unwrap();
        assert_eq!(container.node, NodeId::new(2));
        assert_eq!(container.state, ContainerState::Paused);
        assert_eq!(container.restart_count, 2);
        let published: Vec<_> = container.published.into_iter().collect();
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        assert_eq!(published, [(7400, address(7510)), (7402, address(7512))]);
        let network = &container.networks["mine_flotilla"];
        assert_eq!(network.aliases, ["node2"]);
        assert_eq!(network.address, "172.18.0.3");
    }

    #[test]
    fn other_containers_have_no_node_id() {
        for service in ["prometheus", "node", "node0", "node999", "nodex"] {
            assert_eq!(node_of(service), None, "{service}");
        }
        assert_eq!(read("no answer"), None);
    }
}
