//! Causes of errors that have no code of their own.

/// The exact cause of an error whose code is only the nearest one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorReason {
    /// With `UnknownInstance`: every instance that could handle the request is unhealthy.
    NoHealthyInstance,
}

impl ErrorReason {
    const ALL: &'static [Self] = &[Self::NoHealthyInstance];

    /// The reason as text, as sent and printed.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NoHealthyInstance => "NO_HEALTHY_INSTANCE",
        }
    }

    /// `None` for a reason of a later release.
    pub(super) fn parse(text: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|one| one.as_str() == text)
    }
}
