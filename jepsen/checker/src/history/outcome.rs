//! The outcome of an operation.

use serde::{Deserialize, Serialize};

use super::Nanos;

/// A request and its outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Call<Q, A> {
    pub request: Q,
    pub outcome: Outcome<A>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Outcome<A> {
    Ok {
        at: Nanos,
        #[serde(rename = "answer")]
        response: A,
    },
    /// The operation definitely had no effect, and will have none.
    Failed { at: Nanos, reason: String },
    /// The operation may have taken effect, or may still do so, as after a timeout or a lost connection.
    Unknown { at: Nanos, reason: String },
    /// The call had not completed at the end of the run. This is treated like an unknown outcome.
    Open,
}

impl<A> Outcome<A> {
    /// Time at which the client received the outcome, if it ever did.
    pub const fn completed_at(&self) -> Option<Nanos> {
        match self {
            Self::Ok { at, .. } | Self::Failed { at, .. } | Self::Unknown { at, .. } => Some(*at),
            Self::Open => None,
        }
    }

    /// Time at which the call was known to have succeeded, and its response.
    pub const fn ok(&self) -> Option<(Nanos, &A)> {
        match self {
            Self::Ok { at, response } => Some((*at, response)),
            Self::Failed { .. } | Self::Unknown { .. } | Self::Open => None,
        }
    }

    pub const fn is_failed(&self) -> bool {
        matches!(self, Self::Failed { .. })
    }

    pub const fn is_unknown(&self) -> bool {
        matches!(self, Self::Unknown { .. } | Self::Open)
    }

    /// The outcome without its response.
    pub fn kind(&self) -> Outcome<()> {
        match self {
            Self::Ok { at, .. } => Outcome::Ok {
                at: *at,
                response: (),
            },
            Self::Failed { at, reason } => Outcome::Failed {
                at: *at,
                reason: reason.clone(),
            },
            Self::Unknown { at, reason } => Outcome::Unknown {
                at: *at,
                reason: reason.clone(),
            },
            Self::Open => Outcome::Open,
        }
    }
}
