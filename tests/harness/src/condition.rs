//! Waits for conditions that depend on other processes.

use std::time::Duration;

use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Calls `ask` repeatedly until it returns a value.
///
/// # Panics
///
/// If there is no value within `timeout`.
pub async fn until<T>(what: &str, timeout: Duration, mut ask: impl AsyncFnMut() -> Option<T>) -> T {
    let end = Instant::now() + timeout;
    loop {
        if let Some(response) = ask().await {
            return response;
        }
        assert!(
            Instant::now() < end,
            "waited {timeout:?} in vain until {what}"
        );
        // Another process cannot notify this one, so it is polled.
        sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn until_returns_the_first_value() {
        let mut asked = 0;
        let response = until("the third time", Duration::from_secs(5), async || {
            asked += 1;
            (asked == 3).then_some(asked)
        });
        assert_eq!(response.await, 3);
    }

    #[tokio::test]
    #[should_panic(expected = "in vain until it is there")]
    async fn until_panics_after_the_timeout() {
        until(
            "it is there",
            Duration::from_millis(50),
            async || None::<()>,
        )
        .await;
    }
}
