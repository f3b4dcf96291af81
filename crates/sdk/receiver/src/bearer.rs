//! Checks the header `Authorization` for a static token.

use std::fmt;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;

use crate::Refusal;

const SCHEME: &str = "Bearer";

/// The tokens that a sender may show. They are never printed.
pub(crate) struct BearerTokens(Vec<String>);

impl BearerTokens {
    /// The error is the number of the first token that cannot be sent in a header.
    pub(crate) fn parse(tokens: &[String]) -> Result<Self, usize> {
        let tokens: Vec<_> = tokens.iter().map(|token| token.trim().to_owned()).collect();
        let is_valid =
            |token: &String| !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
        match tokens.iter().position(|token| !is_valid(token)) {
            Some(index) => Err(index + 1),
            None => Ok(Self(tokens)),
        }
    }

    pub(crate) fn verify(&self, headers: &HeaderMap) -> Result<(), Refusal> {
        let given = token_of(headers)?;
        let mut is_known = false;
        for token in &self.0 {
            is_known |= verify_slices_are_equal(token.as_bytes(), given.as_bytes()).is_ok();
        }
        is_known.then_some(()).ok_or_else(|| {
            let reason =
                "the token is unknown: compare it with the bearer_token of the subscription";
            Refusal::unauthorized("Bearer error=\"invalid_token\"", reason)
        })
    }
}

impl fmt::Debug for BearerTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bearer tokens", self.0.len())
    }
}

/// The token of a request.
pub(crate) fn token_of(headers: &HeaderMap) -> Result<&str, Refusal> {
    let value = headers
        .get(AUTHORIZATION)
        .and_then(|value| value.to_str().ok());
    let token = value
        .and_then(|value| value.split_once(' '))
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case(SCHEME))
        .map(|(_, token)| token.trim())
        .filter(|token| !token.is_empty());
    token.ok_or_else(|| Refusal::unauthorized(SCHEME, "the request has no bearer token"))
}
