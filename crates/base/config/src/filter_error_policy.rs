//! What a subscription does with a message for which its filter fails.

/// What happens to a message if the filter is neither true nor false for it, as with a missing field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum FilterErrorPolicy {
    /// It is not delivered, and is counted as undecided.
    #[default]
    Skip,
    /// It becomes a dead letter with the error, and can be redriven.
    DeadLetter,
}

impl FilterErrorPolicy {
    const ALL: [Self; 2] = [Self::Skip, Self::DeadLetter];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Skip => "skip",
            Self::DeadLetter => "dead-letter",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|policy| policy.as_str() == text)
    }
}
