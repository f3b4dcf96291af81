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

/// Waits until no work remains. How long a backlog takes depends on the machine, so only a stall fails.
///
/// # Panics
///
/// If the result of `remaining` does not decrease for `stall_timeout`.
pub async fn until_none_remain(
    what: &str,
    stall_timeout: Duration,
    mut remaining: impl AsyncFnMut() -> usize,
) {
    let mut least = remaining().await;
    while least > 0 {
        let what = format!("{what}: {least} remain");
        least = until(&what, stall_timeout, async || {
            Some(remaining().await).filter(|count| *count < least)
        })
        .await;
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
