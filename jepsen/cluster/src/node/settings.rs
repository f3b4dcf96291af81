//! The settings file of a node.

use std::fmt::Write as _;
use std::net::SocketAddr;

use flotilla_harness::cluster::launcher::{Founder, NodeOrigin, Ports};

use super::NodeId;

/// Settings of a node. All other processes reach it through the proxy.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) id: NodeId,
    /// The data directory.
    pub(crate) data: String,
    pub(crate) ports: Ports,
    pub(crate) advertised: Advertised,
    pub(crate) cluster: NodeOrigin,
    pub(crate) more: Vec<(String, String)>,
}

/// Addresses that the node advertises to others.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Advertised {
    pub(crate) peer: SocketAddr,
    pub(crate) client: SocketAddr,
    pub(crate) kafka: SocketAddr,
}

impl Advertised {
    pub(crate) fn to_founder(self, id: NodeId) -> Founder {
        Founder {
            id: id.get(),
            peer: self.peer,
            client: self.client,
        }
    }
}

impl Settings {
    pub(crate) fn to_toml(&self) -> String {
        let Self {
            id,
            data,
            ports,
            advertised,
            ..
        } = self;
        let mut written = format!(
            "node.id = {id}\nnode.data_dir = {data:?}\nlisten.host = \"{}\"\n",
            id.address()
        );
        let lines = [
            self.cluster.to_toml(),
            format!("listen.client = \"{}\"", ports.client),
            format!("listen.peer = \"{}\"", ports.peer),
            format!("listen.http = \"{}\"", ports.http),
            format!("listen.text = \"{}\"", ports.text),
            format!("listen.kafka = \"{}\"", ports.kafka),
            format!("advertise.kafka = \"{}\"", advertised.kafka),
            format!("advertise.client = \"{}\"", advertised.client),
            format!("advertise.peer = \"{}\"", advertised.peer),
        ];
        let more = self.more.iter();
        for line in lines
            .into_iter()
            .chain(more.map(|(key, value)| format!("{key} = {value}")))
        {
            writeln!(written, "{line}").expect("writing to a string cannot fail");
        }
        written
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(cluster: NodeOrigin) -> String {
        let id = NodeId::new(2).unwrap();
        let own = |port| SocketAddr::new(id.address(), port);
        let settings = Settings {
            id,
            data: "/disk/data".to_owned(),
            ports: Ports {
                client: own(1),
                peer: own(2),
                http: own(3),
                text: own(4),
                kafka: own(5),
                registry: own(6),
            },
            advertised: proxy(),
            cluster,
            more: vec![("log.level".to_owned(), "\"debug\"".to_owned())],
        };
        settings.to_toml()
    }

    fn proxy() -> Advertised {
        Advertised {
            peer: "127.0.0.1:50".parse().unwrap(),
            client: "127.0.0.1:51".parse().unwrap(),
            kafka: "127.0.0.1:52".parse().unwrap(),
        }
    }

    #[test]
    fn settings_advertise_the_proxy() {
        let founder = proxy().to_founder(NodeId::new(2).unwrap());
        let written = settings(NodeOrigin::Founders(vec![founder]));
        for line in [
            "node.data_dir = \"/disk/data\"",
            "cluster.nodes = [{ id = 2, peer = \"127.0.0.1:50\", client = \"127.0.0.1:51\" }]",
            "listen.peer = \"127.77.0.2:2\"",
            "advertise.peer = \"127.0.0.1:50\"",
            "log.level = \"debug\"",
        ] {
            assert!(written.lines().any(|one| one == line), "{line}: {written}");
        }
    }

    #[test]
    fn joining_node_gets_peer_addresses() {
        let written = settings(NodeOrigin::Join(vec![proxy().peer, proxy().client]));
        let join = "cluster.join = \"127.0.0.1:50,127.0.0.1:51\"";
        assert!(written.lines().any(|line| line == join), "{written}");
        assert!(!written.contains("cluster.nodes"), "{written}");
    }
}
