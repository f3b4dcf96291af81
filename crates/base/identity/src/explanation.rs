//! The results of all checks of a token, to help users find out why it is refused.

use std::fmt;

/// A check of a token, in the order in which the checks are made. The cheap ones come first. Only the signature
/// proves that the content of the token is authentic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Check {
    Form,
    Issuer,
    Critical,
    Type,
    Algorithm,
    Audience,
    Expiry,
    NotBefore,
    Principal,
    Scopes,
    Key,
    Signature,
}

impl Check {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Form => "form",
            Self::Issuer => "issuer",
            Self::Critical => "critical",
            Self::Type => "type",
            Self::Algorithm => "algorithm",
            Self::Audience => "audience",
            Self::Expiry => "expiry",
            Self::NotBefore => "not_before",
            Self::Principal => "principal",
            Self::Scopes => "scopes",
            Self::Key => "key",
            Self::Signature => "signature",
        }
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Passed,
    Failed,
}

/// The result of one check of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub check: Check,
    pub outcome: Outcome,
    /// The value that was checked or, if the check failed, the reason. It never contains the token or its
    /// signature.
    pub seen: String,
}
