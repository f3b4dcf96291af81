//! The actions that access rules can allow.

use std::fmt;

/// An action on a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AccessAction {
    Publish,
    Consume,
    /// Seeing that the resource exists, and reading its properties.
    Describe,
    Create,
    Alter,
    Delete,
    /// Acquiring and owning a job, or running an instance of a service.
    Own,
    /// Referring to a secret in a subscription or a connector.
    Use,
    /// All actions that are possible for this kind of resource.
    All,
}

impl AccessAction {
    pub const EVERY: &'static [Self] = &[
        Self::Publish,
        Self::Consume,
        Self::Describe,
        Self::Create,
        Self::Alter,
        Self::Delete,
        Self::Own,
        Self::Use,
        Self::All,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Publish => "publish",
            Self::Consume => "consume",
            Self::Describe => "describe",
            Self::Create => "create",
            Self::Alter => "alter",
            Self::Delete => "delete",
            Self::Own => "own",
            Self::Use => "use",
            Self::All => "all",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::EVERY
            .iter()
            .copied()
            .find(|action| action.as_str() == text)
    }

    /// Whether a rule with this action allows the action `asked`. Every action also allows to describe the
    /// resource.
    pub fn covers(self, asked: Self) -> bool {
        self == asked || self == Self::All || asked == Self::Describe
    }
}

impl fmt::Display for AccessAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
