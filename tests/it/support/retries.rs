//! Changes of metadata that are retried after an unknown result.
//!
//! The client does not retry them, because they are not idempotent. A killed node causes such a result, and so does an
//! election, which a busy machine can cause at any time. A test can retry, because nothing else uses its names.

use std::time::Duration;

use flotilla_client::{Admin, ClientError, ErrorCode, NewTopic, TopicDescription};
use tokio::time::Instant;

const TIMEOUT: Duration = Duration::from_secs(60);

/// A definite error of the first attempt is returned unchanged.
pub(crate) trait AdminRetries {
    async fn create_topic_retrying(&self, topic: NewTopic)
    -> Result<TopicDescription, ClientError>;

    async fn create_key_retrying(&self, name: &str) -> Result<String, ClientError>;

    async fn delete_key_retrying(&self, name: &str) -> Result<(), ClientError>;
}

/// The attempts of one change. They need no delay: the client and the nodes wait for a leader.
struct Attempts {
    deadline: Instant,
    may_be_applied: bool,
}

impl AdminRetries for Admin {
    async fn create_topic_retrying(
        &self,
        topic: NewTopic,
    ) -> Result<TopicDescription, ClientError> {
        let mut attempts = Attempts::new();
        loop {
            match self.create_topic(topic.clone()).await {
                Ok(created) => return Ok(created),
                Err(error) if attempts.was_applied(&error, ErrorCode::TopicExists) => break,
                Err(error) => attempts.retry_after(error)?,
            }
        }
        // Like `create_topic`, this waits for the leaders.
        loop {
            let created = self.describe_topic(&topic.name).await?;
            let mut partitions = created.partitions.iter();
            let has_leaders = partitions.all(|partition| partition.leader.is_some());
            if has_leaders || attempts.has_expired() {
                return Ok(created);
            }
        }
    }

    async fn create_key_retrying(&self, name: &str) -> Result<String, ClientError> {
        let mut attempts = Attempts::new();
        loop {
            match self.create_key(name).await {
                Ok(key) => return Ok(key),
                // The secret was in the lost response, so the key is replaced.
                Err(error) if attempts.was_applied(&error, ErrorCode::KeyExists) => {
                    self.delete_key_retrying(name).await?;
                }
                Err(error) => attempts.retry_after(error)?,
            }
        }
    }

    async fn delete_key_retrying(&self, name: &str) -> Result<(), ClientError> {
        let mut attempts = Attempts::new();
        loop {
            match self.delete_key(name).await {
                Ok(()) => return Ok(()),
                Err(error) if attempts.was_applied(&error, ErrorCode::UnknownKey) => return Ok(()),
                Err(error) => attempts.retry_after(error)?,
            }
        }
    }
}

impl Attempts {
    fn new() -> Self {
        Self {
            deadline: Instant::now() + TIMEOUT,
            may_be_applied: false,
        }
    }

    /// Whether an earlier attempt was applied. A retry then fails with `code`.
    fn was_applied(&self, error: &ClientError, code: ErrorCode) -> bool {
        self.may_be_applied && error.code() == code
    }

    /// Returns the error if it ends the attempts.
    fn retry_after(&mut self, error: ClientError) -> Result<(), ClientError> {
        if error.is_definite() || !error.is_retryable() || self.has_expired() {
            return Err(error);
        }
        self.may_be_applied = true;
        Ok(())
    }

    fn has_expired(&self) -> bool {
        Instant::now() >= self.deadline
    }
}
