//! Authentication of callers by OIDC access tokens and API keys.
//!
//! A token is checked only against the configured issuers. Its content selects the issuer and the key, but
//! never supplies a key, a URL or an algorithm. Keys are fetched in the background. If an issuer is
//! unavailable, its keys stay valid for a limited time; after that, all its tokens are refused. The error for a
//! refused token names the check that failed and the value that was checked. Tokens and secrets never appear in
//! messages, logs or metrics.
//!
//! This crate identifies callers, but does not decide what they may do. It does not depend on servers, topics,
//! access rules or storage. It is the only crate that uses the library `jsonwebtoken` and sends HTTP requests
//! to issuers. The cryptography provider is `aws-lc-rs`.

mod algorithm;
mod api_key;
mod checks;
mod clock;
mod explanation;
mod fetch;
mod issuer;
mod issuer_config;
mod issuers;
mod key_set;
mod metrics;
mod refused;
mod sanitized;
mod scram;
mod strict_json;
#[cfg(test)]
mod tests;
mod token_cache;
mod unverified_token;
mod verified_token;

pub use algorithm::Algorithm;
pub use api_key::{ApiKey, ApiKeyError, ApiKeyHash, ApiKeyId};
pub use checks::check_token;
pub use clock::Clock;
pub use explanation::{Check, Finding, Outcome};
pub use fetch::FetchFailure;
pub use issuer::IssuerStatus;
pub use issuer_config::{IssuerConfig, IssuerConfigError};
pub use issuers::{Issuers, IssuersError};
pub use key_set::{KeySet, KeySetError};
pub use refused::{ClaimFault, TokenRefused};
pub use sanitized::SanitizedText;
pub use scram::{
    ScramChallenge, ScramError, ScramKey, ScramMechanism, ScramRequest, ScramVerifier,
};
pub use verified_token::VerifiedToken;
