//! A majority that a node does not reach, as errors and the headers of responses report it.

use std::fmt;

use flotilla_types::{ErrorCode, NodeId};
use tonic::codegen::http::{HeaderMap, HeaderValue};

use super::ApiError;

/// The header of a response that a node has read from its own copy.
const MAY_BE_BEHIND: &str = "flotilla-may-be-behind";
const INCOMPLETE: &str = ";incomplete";
/// The header with which a request chooses a [`ReadMode`].
const READ: &str = "flotilla-read";

/// Why a request has failed, or why a response may be behind.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MissingMajority {
    /// The nodes that do not respond, in ascending order.
    pub nodes: Vec<NodeId>,
    /// Whether a response lacks items, because no copy of them is reachable.
    pub is_incomplete: bool,
}

/// What a read does without a majority. The default is `Copy` for clients, and `Confirmed` between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// It fails.
    Confirmed,
    /// It returns what a remaining replica has.
    Copy,
}

impl MissingMajority {
    /// `None` without nodes.
    pub fn of(nodes: impl IntoIterator<Item = NodeId>) -> Option<Self> {
        let mut missing = Self {
            nodes: Vec::new(),
            is_incomplete: false,
        };
        missing.add_nodes(nodes);
        (!missing.nodes.is_empty()).then_some(missing)
    }

    /// Adds what another response has reported.
    pub fn merge(&mut self, other: &Self) {
        self.add_nodes(other.nodes.iter().copied());
        self.is_incomplete |= other.is_incomplete;
    }

    /// The error of a request that was refused. `what` says what is not possible.
    pub fn error(&self, what: impl fmt::Display) -> ApiError {
        let missing = Self {
            is_incomplete: false,
            ..self.clone()
        };
        ApiError::new(ErrorCode::LeaderNotAvailable, format!("{what}: {missing}"))
            .with_missing_majority(missing)
    }

    /// The error that replaces the claim that something does not exist, if only a copy was read.
    pub fn doubt(&self, claim: impl fmt::Display) -> ApiError {
        self.error(format_args!(
            "{claim}, according to a copy that may be behind"
        ))
    }

    #[doc(hidden)]
    pub fn read(headers: &HeaderMap) -> Option<Self> {
        let text = headers.get(MAY_BE_BEHIND)?.to_str().ok()?;
        let ids = text.split(';').next()?.split(',');
        let nodes = ids.filter_map(|id| id.parse().ok().map(NodeId::new));
        Some(Self {
            is_incomplete: text.contains(INCOMPLETE),
            ..Self::of(nodes)?
        })
    }

    #[doc(hidden)]
    pub fn write(&self, headers: &mut HeaderMap) {
        let ids: Vec<_> = self.nodes.iter().map(NodeId::to_string).collect();
        let suffix = if self.is_incomplete { INCOMPLETE } else { "" };
        if let Ok(value) = HeaderValue::try_from(ids.join(",") + suffix) {
            headers.insert(MAY_BE_BEHIND, value);
        }
    }

    fn add_nodes(&mut self, nodes: impl IntoIterator<Item = NodeId>) {
        self.nodes.extend(nodes);
        self.nodes.sort_unstable();
        self.nodes.dedup();
    }
}

impl fmt::Display for MissingMajority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("no majority is reachable")?;
        match self.nodes.split_last() {
            None => {}
            Some((only, [])) => write!(f, ", because node {only} is missing")?,
            Some((last, others)) => {
                let others: Vec<_> = others.iter().map(NodeId::to_string).collect();
                let others = others.join(", ");
                write!(f, ", because nodes {others} and {last} are missing")?;
            }
        }
        if self.is_incomplete {
            f.write_str("; data that only these nodes have is left out")?;
        }
        Ok(())
    }
}

impl ReadMode {
    pub fn read(headers: &HeaderMap) -> Option<Self> {
        let value = headers.get(READ)?;
        Some(if value == "copy" {
            Self::Copy
        } else {
            Self::Confirmed
        })
    }

    pub fn write(self, headers: &mut HeaderMap) {
        let value = match self {
            Self::Confirmed => "confirmed",
            Self::Copy => "copy",
        };
        headers.insert(READ, HeaderValue::from_static(value));
    }
}

#[cfg(test)]
mod tests {
    use tonic::Status;

    use super::*;

    #[test]
    fn missing_nodes_survive_headers_and_errors() {
        let mut missing = MissingMajority::of([5, 2, 3, 2].map(NodeId::new)).unwrap();
        let error = ApiError::from(Status::from(missing.error("no")));
        assert_eq!(error.missing_majority(), Some(&missing));
        assert!(error.message.ends_with("nodes 2, 3 and 5 are missing"));
        for is_incomplete in [false, true] {
            missing.is_incomplete = is_incomplete;
            let mut headers = HeaderMap::new();
            missing.write(&mut headers);
            assert_eq!(MissingMajority::read(&headers).as_ref(), Some(&missing));
        }
    }
}
