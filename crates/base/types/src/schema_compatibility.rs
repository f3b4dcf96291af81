//! Compatibility between the versions of a schema.

use std::fmt;

/// Which compatibility a new version of a schema must have with the previous one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum SchemaCompatibility {
    /// None: every schema is accepted.
    None,
    /// The new schema accepts records that are valid under the old one. Upgrade consumers first.
    #[default]
    Backward,
    /// The old schema accepts records that are valid under the new one. Upgrade producers first.
    Forward,
    /// Backward and forward. Consumers and producers can be upgraded in any order.
    Full,
}

/// Why a string is not a compatibility mode.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{found:?} is not a compatibility mode: use none, backward, forward or full")]
pub struct SchemaCompatibilityError {
    pub found: String,
}

impl SchemaCompatibility {
    pub const ALL: [Self; 4] = [Self::None, Self::Backward, Self::Forward, Self::Full];

    pub fn parse(text: &str) -> Result<Self, SchemaCompatibilityError> {
        let mode = Self::ALL.into_iter().find(|mode| mode.as_str() == text);
        mode.ok_or_else(|| SchemaCompatibilityError {
            found: text.to_owned(),
        })
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Backward => "backward",
            Self::Forward => "forward",
            Self::Full => "full",
        }
    }
}

impl fmt::Display for SchemaCompatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compatibility_mode_round_trips() {
        for mode in SchemaCompatibility::ALL {
            assert_eq!(SchemaCompatibility::parse(&mode.to_string()), Ok(mode));
        }
    }

    #[test]
    fn unknown_compatibility_mode_is_refused_with_the_valid_ones() {
        let error = SchemaCompatibility::parse("Backward").unwrap_err();
        assert_eq!(
            error.to_string(),
            "\"Backward\" is not a compatibility mode: use none, backward, forward or full"
        );
    }
}
