//! The settings of a worker.

use std::time::Duration;

use flotilla_protocol::limits::QUEUE_LEASES_MAX;

use crate::ClientError;

/// Settings of [`Queue::work`](crate::Queue::work).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct WorkerOptions {
    /// Number of handlers that run at a time. The worker never holds more messages. 1 to 16,384; default 1.
    pub concurrency: usize,
    /// A handler is dropped after this time, and its attempt has failed. Default: 30 minutes.
    pub timeout: Duration,
    /// After a stop, handlers are dropped after this time, and their messages keep the attempt. Default: 25 seconds.
    pub grace: Duration,
    /// Name in descriptions, traces and dead letters, which no other worker has. Default: `$HOSTNAME`, the process id and a
    /// random number.
    pub name: Option<String>,
}

impl Default for WorkerOptions {
    fn default() -> Self {
        Self {
            concurrency: 1,
            timeout: Duration::from_secs(30 * 60),
            grace: Duration::from_secs(25),
            name: None,
        }
    }
}

impl WorkerOptions {
    pub(super) fn validate(&self) -> Result<(), ClientError> {
        if !(1..=QUEUE_LEASES_MAX).contains(&self.concurrency) {
            return Err(ClientError::invalid(format!(
                "concurrency must be 1 to {QUEUE_LEASES_MAX}"
            )));
        }
        if self.timeout.is_zero() {
            return Err(ClientError::invalid("timeout must be more than 0"));
        }
        Ok(())
    }

    pub(super) fn unique_name(&self) -> String {
        self.name.clone().unwrap_or_else(|| {
            let host = std::env::var("HOSTNAME").unwrap_or_else(|_| "worker".to_owned());
            format!(
                "{host:.40}-{}-{:08x}",
                std::process::id(),
                rand::random::<u32>()
            )
        })
    }
}
