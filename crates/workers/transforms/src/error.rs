//! Why a record cannot be transformed.

/// The message names the transformation and the field, but no value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TransformError(pub(crate) String);

impl TransformError {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self(message.into())
    }

    pub(crate) fn no_field(name: &str) -> Self {
        Self(format!("there is no field `{name}`"))
    }

    /// Says where the error has occurred.
    pub(crate) fn within(self, place: impl std::fmt::Display) -> Self {
        Self(format!("{place}: {}", self.0))
    }
}
