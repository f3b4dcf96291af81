//! A successful exchange of SASL, and when the client must repeat it (KIP-368).

use std::time::Duration;

use flotilla_client::Principal;
use tokio::time::Instant;

/// Keeps a client whose token is about to expire from authenticating without a pause. A lifetime of 0 would mean none.
const TOKEN_LIFETIME_MIN: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Login {
    mechanism: &'static str,
    principal: Principal,
    /// What the client is told.
    pub(super) lifetime: Option<Duration>,
    /// Does not depend on the token, which is checked for each request anyway.
    ends_at: Option<Instant>,
}

impl Login {
    pub(super) fn new(
        mechanism: &'static str,
        principal: Principal,
        lifetime_max: Option<Duration>,
        token_left: Option<Duration>,
    ) -> Self {
        let token_left = token_left.map(|left| left.max(TOKEN_LIFETIME_MIN));
        Self {
            mechanism,
            principal,
            lifetime: lifetime_max.into_iter().chain(token_left).min(),
            ends_at: lifetime_max.map(|lifetime| Instant::now() + lifetime),
        }
    }

    /// The connection has state of its caller, such as fetch sessions. A new token may have other scopes and claims.
    pub(super) fn may_be_followed_by(&self, next: &Self) -> bool {
        self.mechanism == next.mechanism
            && self.principal.kind() == next.principal.kind()
            && self.principal.name() == next.principal.name()
    }

    pub(super) fn has_ended(&self) -> bool {
        self.ends_at.is_some_and(|end| Instant::now() > end)
    }
}
