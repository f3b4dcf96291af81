//! The nodes in the directory of a prepared cluster. An empty directory reserves the id of a node that was removed.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use flotilla_types::NodeId;

use super::node::Node;
use crate::error::{CommandError, PrepareError};

#[derive(Default)]
pub(super) struct Inventory {
    /// Sorted by id.
    pub(super) nodes: Vec<Node>,
    /// The numbers of all directories, including empty ones.
    numbers: BTreeSet<u64>,
}

impl Inventory {
    /// There is at least one node.
    pub(super) fn read(directory: &Path, cluster: &str) -> Result<Self, CommandError> {
        let mut nodes = Vec::new();
        let mut numbers = BTreeSet::new();
        for entry in fs::read_dir(directory).map_err(CommandError::cannot_read(directory))? {
            let entry = entry.map_err(CommandError::cannot_read(directory))?;
            let name = entry.file_name();
            let suffix = name.to_str().and_then(|name| name.strip_prefix("node-"));
            let Some(Ok(number)) = suffix.map(str::parse::<u64>) else {
                continue;
            };
            numbers.insert(number);
            let path = entry.path();
            let mut files = fs::read_dir(&path).map_err(CommandError::cannot_read(&path))?;
            if files.next().is_some() {
                nodes.push(Node::read(&path)?);
            }
        }
        if nodes.is_empty() || nodes.iter().any(|node| node.cluster != cluster) {
            return Err(PrepareError::NotPrepared {
                directory: directory.to_owned(),
                cluster: cluster.to_owned(),
            }
            .into());
        }
        nodes.sort_by_key(|node| node.id);
        Ok(Self { nodes, numbers })
    }

    /// A founder's id is in use even if its directory was moved to its host.
    pub(super) fn next_id(&self) -> u64 {
        let mut last = self.numbers.last().copied().unwrap_or(0);
        for node in &self.nodes {
            last = last.max(node.id.get());
            if let Some(founders) = node.settings.text("cluster.nodes") {
                last = last.max(founders.split(',').count() as u64);
            }
        }
        last.saturating_add(1)
    }

    /// The first node that was prepared, and has no directory.
    pub(super) fn first_missing(&self) -> Option<NodeId> {
        (1..self.next_id())
            .find(|number| !self.numbers.contains(number))
            .map(NodeId::new)
    }
}
