//! Why a node could not run a subscription or a connector.

use flotilla_types::WorkName;

/// It has no secret, and nothing that is derived from one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortcoming {
    pub work: WorkName,
    pub reason: String,
    /// False if the check has no result, for example because a name cannot be resolved.
    pub is_certain: bool,
}

impl Shortcoming {
    pub fn certain(work: &WorkName, reason: impl Into<String>) -> Self {
        Self {
            work: work.clone(),
            reason: reason.into(),
            is_certain: true,
        }
    }

    pub fn possible(work: &WorkName, reason: impl Into<String>) -> Self {
        Self {
            is_certain: false,
            ..Self::certain(work, reason)
        }
    }
}
