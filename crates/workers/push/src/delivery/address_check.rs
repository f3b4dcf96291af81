//! Checks the address of the endpoint without a request, so that a subscription without messages does not look healthy if it
//! can never deliver one.

use std::sync::Arc;
use std::time::Duration;

use flotilla_net::OutboundClient;
use flotilla_worker::Tasks;
use tokio::time::sleep;

use crate::endpoint::Recipient;

/// Delay before a failed check is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct AddressCheck {
    tasks: Tasks<Result<(), String>>,
    /// `None` until the first check has ended.
    result: Option<Result<(), String>>,
}

impl AddressCheck {
    /// Starts a check, unless one is in progress or the address is known to be usable.
    pub(super) fn start(&mut self, recipient: &Arc<Recipient>, outbound: &OutboundClient) {
        let delay = match self.result {
            _ if !self.tasks.is_empty() => return,
            Some(Ok(())) => return,
            Some(Err(_)) => RETRY_DELAY,
            None => Duration::ZERO,
        };
        let (recipient, outbound) = (Arc::clone(recipient), outbound.clone());
        self.tasks.spawn(async move {
            sleep(delay).await;
            recipient.check(&outbound).await
        });
    }

    /// Waits until a check has ended. Returns `None` if there is none. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<()> {
        self.result = Some(self.tasks.join_next().await?);
        Some(())
    }

    /// The endpoint has responded to a request.
    pub(super) fn on_response(&mut self) {
        if self.result != Some(Ok(())) {
            (self.tasks, self.result) = (Tasks::new(), Some(Ok(())));
        }
    }

    pub(super) fn is_pending(&self) -> bool {
        self.result.is_none()
    }

    pub(super) fn failure(&self) -> Option<&str> {
        self.result.as_ref()?.as_ref().err().map(String::as_str)
    }
}
