//! Background work of the nodes: the delivery of subscriptions, and change capture.
//!
//! This module stores the configuration, not the progress. Every node reads it, and each piece of work is done by
//! one node. One-time operations, such as a rewind, are numbered requests. A request is stored until the node that
//! does the work has handled it, so it is not lost if a node fails.

mod apply;
#[cfg(test)]
mod apply_test;
mod command;
mod image;
mod owner;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use flotilla_types::{Timestamp, WorkName};

pub use command::WorkCommand;
pub(super) use command::WorkCommandBody;
pub(super) use image::WorkImage;
pub use owner::WorkOwner;

/// The kind of work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum WorkKind {
    /// Delivers the messages of a topic to an endpoint.
    Subscription,
    /// Writes the changes of a database to topics.
    Connector,
}

impl fmt::Display for WorkKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Connector => "connector",
            Self::Subscription => "subscription",
        })
    }
}

/// Names are unique within a kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WorkId {
    pub kind: WorkKind,
    pub name: WorkName,
}

/// One piece of work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Work {
    /// Keys and values, validated before they were proposed. Their meaning depends on the kind.
    pub config: Arc<BTreeMap<String, String>>,
    /// Version of the configuration. It is unique among all work and never reused.
    pub version: u64,
    /// The name of the principal that created the work.
    pub creator: String,
    /// `None` if the work was made before format level 2 and was not taken over since. It then belongs to its creator.
    pub owner: Option<WorkOwner>,
    pub created_at: Timestamp,
    /// Pending requests, by number.
    pub requests: BTreeMap<u64, Arc<str>>,
}

/// All work of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorkTable {
    /// Increases with every change. It is also the source of configuration versions and request numbers.
    pub(super) version: u64,
    pub(super) work: BTreeMap<WorkId, Work>,
}

impl WorkTable {
    pub fn version(&self) -> u64 {
        self.version
    }

    pub fn get(&self, id: &WorkId) -> Option<&Work> {
        self.work.get(id)
    }

    /// Sorted by name.
    pub fn of_kind(&self, kind: WorkKind) -> impl Iterator<Item = (&WorkId, &Work)> {
        self.work.iter().filter(move |(id, _)| id.kind == kind)
    }

    /// Sorted by kind and name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&WorkId, &Work)> {
        self.work.iter()
    }
}
