//! Waits for the acknowledgements of clients that return a future for each message.

use anyhow::{Context, Result};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};

/// The unacknowledged messages of a writer. They are numbered from 0.
#[derive(Default)]
pub(crate) struct InFlight {
    acknowledgements: FuturesUnordered<BoxFuture<'static, Result<u64>>>,
    next: u64,
}

impl InFlight {
    /// The future is first polled by the next call of [`Self::acknowledged`].
    pub(crate) fn push(&mut self, acknowledged: impl Future<Output = Result<()>> + Send + 'static) {
        let number = self.next;
        self.next += 1;
        let numbered = acknowledged.map(move |result| result.map(|()| number));
        self.acknowledgements.push(numbered.boxed());
    }

    /// Waits for at least one acknowledgement, and adds the numbers of all that have arrived.
    pub(crate) async fn acknowledged(&mut self, numbers: &mut Vec<u64>) -> Result<()> {
        let first = self.acknowledgements.next().await;
        numbers.push(first.context("no message is in flight")??);
        while let Some(Some(number)) = self.acknowledgements.next().now_or_never() {
            numbers.push(number?);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use anyhow::anyhow;

    use super::*;

    #[tokio::test]
    async fn acknowledgements_do_not_wait_for_earlier_ones() {
        let (mut in_flight, mut numbers) = (InFlight::default(), Vec::new());
        in_flight.push(pending());
        in_flight.push(ready(Ok(())));
        in_flight.push(ready(Ok(())));
        in_flight.acknowledged(&mut numbers).await.unwrap();
        assert_eq!(numbers, [1, 2]);
    }

    #[tokio::test]
    async fn rejected_message_is_an_error() {
        let mut in_flight = InFlight::default();
        in_flight.push(ready(Err(anyhow!("rejected"))));
        assert!(in_flight.acknowledged(&mut Vec::new()).await.is_err());
    }
}
