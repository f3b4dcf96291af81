//! Configuration of consumer group members.

use std::time::Duration;

use flotilla_protocol::limits::{
    SESSION_TIMEOUT_MS_DEFAULT, SUBSCRIPTION_PATTERN_BYTES_MAX, SUBSCRIPTION_TOPICS_MAX,
};
use flotilla_protocol::{ApiError, OffsetSpec, v1};
use flotilla_types::limits::{NAME_BYTES_MAX, SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN};
use flotilla_types::{GroupId, TopicName};

use crate::{ClientError, ConsumerConfig, Until};

/// Maximum value of `poll_interval_max`: one day.
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(24 * 60 * 60);
const AUTO_COMMIT_MIN: Duration = Duration::from_millis(1);
const CLIENT_NAME_BYTES_MAX: usize = NAME_BYTES_MAX;

/// Settings of one [`GroupConsumer`](crate::GroupConsumer).
#[derive(Clone, Debug)]
pub struct GroupConfig {
    /// The group to join. It is created by its first member.
    pub group: GroupId,
    /// The topics to read.
    pub subscription: Subscription,
    /// Name of the client program, for display. At most 249 bytes; default empty.
    pub client_name: String,
    /// The member's partitions are reassigned if it sends no heartbeat for this time. 1 s to 30 min; default 10
    /// s.
    pub session_timeout: Duration,
    /// Maximum time between two calls of `poll`. If it is exceeded, the member leaves the group, so that other
    /// members can read its partitions. Above zero, up to a day; default 5 min.
    pub poll_interval_max: Duration,
    /// Start position for partitions without a committed offset: `earliest`, `latest` or a timestamp. Default:
    /// `earliest`.
    pub start: OffsetSpec,
    /// Interval at which `poll` commits the offsets of processed records. `None` disables automatic commits.
    /// From 1 ms, up to a day; default 5 s.
    pub auto_commit: Option<Duration>,
    /// Settings for reading the partitions. `until` must be [`Until::Forever`].
    pub consumer: ConsumerConfig,
}

/// The topics that a member subscribes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subscription {
    /// The topics with these names, 1 to 1,000. Topics that do not exist yet are added when they are created.
    Topics(Vec<TopicName>),
    /// All current and future topics whose whole name matches this regular expression. At most 1,000 bytes, in
    /// the syntax of Rust's `regex` crate.
    Pattern(String),
}

impl GroupConfig {
    /// The default settings for this group and subscription.
    pub fn new(group: GroupId, subscription: Subscription) -> Self {
        Self {
            group,
            subscription,
            client_name: String::new(),
            session_timeout: Duration::from_millis(SESSION_TIMEOUT_MS_DEFAULT.into()),
            poll_interval_max: Duration::from_secs(5 * 60),
            start: OffsetSpec::Earliest,
            auto_commit: Some(Duration::from_secs(5)),
            consumer: ConsumerConfig::default(),
        }
    }

    /// Checks the settings. The coordinator checks the syntax of the pattern.
    pub fn validate(&self) -> Result<(), ClientError> {
        self.subscription.validate()?;
        let session_min = Duration::from_millis(SESSION_TIMEOUT_MS_MIN.into());
        let session_max = Duration::from_millis(SESSION_TIMEOUT_MS_MAX.into());
        if !(session_min..=session_max).contains(&self.session_timeout) {
            return Err(ClientError::invalid(
                "session_timeout must be 1 s to 30 min",
            ));
        }
        if self.poll_interval_max.is_zero() || self.poll_interval_max > POLL_INTERVAL_MAX {
            return Err(ClientError::invalid(
                "poll_interval_max must be greater than zero and at most a day",
            ));
        }
        if let Some(interval) = self.auto_commit
            && !(AUTO_COMMIT_MIN..=POLL_INTERVAL_MAX).contains(&interval)
        {
            return Err(ClientError::invalid(
                "auto_commit must be 1 ms to a day, or none",
            ));
        }
        if self.client_name.len() > CLIENT_NAME_BYTES_MAX {
            return Err(ClientError::invalid(
                "client_name must have at most 249 bytes",
            ));
        }
        if matches!(self.start, OffsetSpec::Offset(_)) {
            return Err(ClientError::invalid(
                "start must be earliest, latest or a timestamp, because an offset is valid for one partition only",
            ));
        }
        if self.consumer.until != Until::Forever {
            return Err(ClientError::invalid(
                "until must be Forever for a member of a consumer group",
            ));
        }
        self.consumer.validate()
    }
}

impl Subscription {
    fn validate(&self) -> Result<(), ClientError> {
        match self {
            Self::Topics(topics) if !(1..=SUBSCRIPTION_TOPICS_MAX).contains(&topics.len()) => Err(
                ClientError::invalid("a subscription must have 1 to 1000 topics"),
            ),
            Self::Pattern(pattern)
                if !(1..=SUBSCRIPTION_PATTERN_BYTES_MAX).contains(&pattern.len()) =>
            {
                Err(ClientError::invalid("a pattern must have 1 to 1000 bytes"))
            }
            Self::Topics(_) | Self::Pattern(_) => Ok(()),
        }
    }

    pub(crate) fn read(response: Option<v1::Subscription>) -> Result<Self, ClientError> {
        let response = response.ok_or_else(|| ClientError::missing("a subscription"))?;
        if !response.pattern.is_empty() {
            return Ok(Self::Pattern(response.pattern));
        }
        let topics = response
            .topics
            .iter()
            .map(|topic| TopicName::parse(topic))
            .collect::<Result<_, _>>()
            .map_err(ApiError::from)?;
        Ok(Self::Topics(topics))
    }

    pub(super) fn write(&self) -> v1::Subscription {
        match self {
            Self::Topics(topics) => v1::Subscription {
                topics: topics.iter().map(TopicName::to_string).collect(),
                pattern: String::new(),
            },
            Self::Pattern(pattern) => v1::Subscription {
                topics: Vec::new(),
                pattern: pattern.clone(),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use flotilla_types::{ErrorCode, Offset};

    use super::*;

    fn config() -> GroupConfig {
        let topic = TopicName::parse("orders").unwrap();
        let group = GroupId::parse("billing").unwrap();
        GroupConfig::new(group, Subscription::Topics(vec![topic]))
    }

    #[test]
    fn defaults_are_valid() {
        config().validate().unwrap();
    }

    #[test]
    fn invalid_settings_are_refused() {
        let second = Duration::from_secs(1);
        let wrong: [fn(&mut GroupConfig); 9] = [
            |config| config.subscription = Subscription::Topics(Vec::new()),
            |config| config.subscription = Subscription::Pattern(String::new()),
            |config| config.subscription = Subscription::Pattern("x".repeat(1_001)),
            |config| config.session_timeout = Duration::from_millis(999),
            |config| config.poll_interval_max = Duration::ZERO,
            |config| config.auto_commit = Some(Duration::ZERO),
            |config| config.client_name = "x".repeat(250),
            |config| config.start = OffsetSpec::Offset(Offset::ZERO),
            |config| config.consumer.until = Until::HighWatermark,
        ];
        for (nth, spoil) in wrong.iter().enumerate() {
            let mut config = GroupConfig {
                session_timeout: second,
                ..config()
            };
            config.validate().unwrap();
            spoil(&mut config);
            let error = config.validate().unwrap_err();
            assert_eq!(error.code(), ErrorCode::InvalidArgument, "number {nth}");
        }
    }
}
