//! The name of a partition, which is the same in both clusters.

use std::fmt;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Partition {
    pub topic: String,
    pub index: u32,
}

impl Partition {
    pub(crate) fn new(topic: &str, index: u32) -> Self {
        Self {
            topic: topic.to_owned(),
            index,
        }
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic, self.index)
    }
}
