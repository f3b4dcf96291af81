//! The principal against whose quotas a call counts.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_quota::{Account, MaxDelay, Rate};
use flotilla_types::Principal;

#[derive(Clone, Debug)]
pub(crate) struct Payer {
    /// The caller, or `anonymous` if authentication is off.
    pub(crate) principal: Principal,
    pub(crate) account: Arc<Account>,
    /// False for a call of another interface, which has already counted the request and the records that it produces.
    pub(crate) is_grpc_client: bool,
    /// How long a single call can be delayed. It is refused if that is not enough.
    pub(crate) wait_max: Duration,
}

impl Payer {
    /// Waits for the turn of a single call.
    pub(crate) async fn admit(&self, rate: Rate, amount: usize) -> Result<(), ApiError> {
        let max_delay = MaxDelay::at_most(self.wait_max);
        self.account.admit(rate, amount as u64, max_delay).await
    }
}

impl PartialEq for Payer {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.account, &other.account)
    }
}

impl Eq for Payer {}
