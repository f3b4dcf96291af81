//! The zones that nodes have registered.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use flotilla_types::NodeId;
use minicbor::{Decode, Encode};

use crate::DecodeError;

/// The name of a set of nodes that can fail together, such as a data centre or a rack.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Zone(Arc<str>);

/// The zones of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Zones {
    /// `None` for a node that has registered that it has no zone.
    pub(super) of_node: BTreeMap<NodeId, Option<Zone>>,
    pub(super) is_settled: bool,
}

#[derive(Encode, Decode)]
pub(in crate::metadata) struct ZonesImage {
    #[n(0)]
    of_node: Vec<(u64, Option<String>)>,
    #[n(1)]
    is_settled: bool,
}

impl Zone {
    /// Describes the valid names.
    pub const SYNTAX: &str = "1 to 64 characters of A-Z a-z 0-9 . _ - / :";
    const BYTES_MAX: usize = 64;

    /// `None` unless the name has the [`SYNTAX`](Self::SYNTAX).
    pub fn parse(name: &str) -> Option<Self> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-/:".contains(&byte);
        let is_valid = (1..=Self::BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed);
        is_valid.then(|| Self(name.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub(super) fn decode(
        what: &'static str,
        name: Option<&str>,
    ) -> Result<Option<Self>, DecodeError> {
        let zone = name.map(|name| {
            Self::parse(name).ok_or(DecodeError::Contradiction {
                what,
                contradiction: "invalid name of a zone",
            })
        });
        zone.transpose()
    }
}

impl fmt::Display for Zone {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl Zones {
    pub fn of(&self, node: NodeId) -> Option<&Zone> {
        self.of_node.get(&node)?.as_ref()
    }

    /// Whether the node has registered its zone, or that it has none.
    pub fn knows(&self, node: NodeId) -> bool {
        self.of_node.contains_key(&node)
    }

    /// Other machines may join under the IDs of these nodes.
    pub(in crate::metadata) fn forget(&mut self, nodes: impl Iterator<Item = NodeId>) {
        for node in nodes {
            self.of_node.remove(&node);
        }
    }

    /// Whether any node has a zone.
    pub fn are_used(&self) -> bool {
        self.of_node.values().any(Option::is_some)
    }

    /// Whether the cluster has corrected what it placed before it knew the zones. It does this once. Afterwards, only an
    /// operator moves replicas between zones.
    pub fn is_settled(&self) -> bool {
        self.is_settled
    }
}

impl ZonesImage {
    /// `None` below format level 2, so that earlier releases write the same image.
    pub(in crate::metadata) fn unless_untouched(zones: &Zones) -> Option<Self> {
        let of_node = zones.of_node.iter();
        let of_node = of_node.map(|(node, zone)| (node.get(), zone.as_ref().map(Zone::to_string)));
        (*zones != Zones::default()).then(|| Self {
            of_node: of_node.collect(),
            is_settled: zones.is_settled,
        })
    }

    pub(in crate::metadata) fn restore(self, what: &'static str) -> Result<Zones, DecodeError> {
        let of_node = self
            .of_node
            .into_iter()
            .map(|(node, zone)| Ok((NodeId::new(node), Zone::decode(what, zone.as_deref())?)));
        Ok(Zones {
            of_node: of_node.collect::<Result<_, DecodeError>>()?,
            is_settled: self.is_settled,
        })
    }
}
