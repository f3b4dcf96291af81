//! Why the source cannot be read.

use std::{fmt, io};

use super::wire::WireError;
use crate::limits::KAFKA_IMPORT_RESPONSE_BYTES_MAX;

#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    #[error("the connection to Kafka at {address} failed")]
    Connection { address: String, source: io::Error },
    #[error(
        "Kafka at {address} does not respond as expected: check the address, and security.protocol in --command-config"
    )]
    Greeting { address: String, source: io::Error },
    #[error("the TLS handshake with Kafka at {address} failed: {reason}")]
    Tls { address: String, reason: String },
    #[error("cannot authenticate with Kafka at {address}: {reason}")]
    Authentication { address: String, reason: String },
    #[error(
        "Kafka at {address} does not serve version {version} of {api}: an import needs Kafka 2.8 or newer"
    )]
    Unsupported {
        address: String,
        api: &'static str,
        version: i16,
    },
    #[error("the response of {address} to {api} is malformed")]
    Malformed {
        address: String,
        api: &'static str,
        source: WireError,
    },
    #[error(
        "the response of {address} to {api} has {bytes} bytes, and the limit is {KAFKA_IMPORT_RESPONSE_BYTES_MAX}"
    )]
    TooLarge {
        address: String,
        api: &'static str,
        bytes: usize,
    },
    /// `subject` is a request, a topic, a partition or a group.
    #[error("Kafka reports for {subject}: {refusal}")]
    Refused { subject: String, refusal: Refusal },
    #[error("the response of Kafka lacks {subject}")]
    Missing { subject: String },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub(crate) code: KafkaCode,
    pub(crate) message: Option<String>,
}

/// An error code of Kafka's protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KafkaCode(pub(crate) i16);

/// The codes that end without an action of the user.
const TRANSIENT: [(i16, &str); 15] = [
    (3, "UNKNOWN_TOPIC_OR_PARTITION"),
    (5, "LEADER_NOT_AVAILABLE"),
    (6, "NOT_LEADER_OR_FOLLOWER"),
    (7, "REQUEST_TIMED_OUT"),
    (8, "BROKER_NOT_AVAILABLE"),
    (9, "REPLICA_NOT_AVAILABLE"),
    (14, "COORDINATOR_LOAD_IN_PROGRESS"),
    (15, "COORDINATOR_NOT_AVAILABLE"),
    (16, "NOT_COORDINATOR"),
    (56, "KAFKA_STORAGE_ERROR"),
    (74, "FENCED_LEADER_EPOCH"),
    (75, "UNKNOWN_LEADER_EPOCH"),
    (78, "OFFSET_NOT_AVAILABLE"),
    (88, "UNSTABLE_OFFSET_COMMIT"),
    (
        89,
        "THROTTLING_QUOTA_EXCEEDED: raise the consumer_byte_rate of the user",
    ),
];
const DENIALS: [(i16, &str); 3] = [
    (
        29,
        "TOPIC_AUTHORIZATION_FAILED: allow the user Read and DescribeConfigs on the topic",
    ),
    (
        30,
        "GROUP_AUTHORIZATION_FAILED: allow the user Describe on the group",
    ),
    (
        31,
        "CLUSTER_AUTHORIZATION_FAILED: allow the user Describe and DescribeConfigs on the cluster",
    ),
];
const OTHERS: [(i16, &str); 5] = [
    (-1, "UNKNOWN_SERVER_ERROR: see the log of the broker"),
    (1, "OFFSET_OUT_OF_RANGE"),
    (2, "CORRUPT_MESSAGE"),
    (33, "UNSUPPORTED_SASL_MECHANISM"),
    (58, "SASL_AUTHENTICATION_FAILED"),
];

impl SourceError {
    pub(crate) fn refused(subject: impl fmt::Display, refusal: impl Into<Refusal>) -> Self {
        Self::Refused {
            subject: subject.to_string(),
            refusal: refusal.into(),
        }
    }

    /// Whether the same request may succeed later.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Connection { .. } | Self::Greeting { .. } => true,
            _ => self.code().is_some_and(|code| code.is_in(&TRANSIENT)),
        }
    }

    /// Whether the user is unknown, or lacks an ACL.
    pub fn is_denial(&self) -> bool {
        matches!(self, Self::Authentication { .. })
            || self.code().is_some_and(|code| code.is_in(&DENIALS))
    }

    pub(crate) const fn code(&self) -> Option<KafkaCode> {
        match self {
            Self::Refused { refusal, .. } => Some(refusal.code),
            _ => None,
        }
    }
}

impl KafkaCode {
    pub(crate) const OFFSET_OUT_OF_RANGE: Self = Self(1);
    pub(crate) const UNKNOWN_TOPIC: Self = Self(3);
    pub(crate) const LEADER_NOT_AVAILABLE: Self = Self(5);
    pub(crate) const NOT_COORDINATOR: Self = Self(16);
    pub(crate) const SECURITY_DISABLED: Self = Self(54);
    pub(crate) const GROUP_ID_NOT_FOUND: Self = Self(69);
    pub(crate) const UNSTABLE_OFFSET_COMMIT: Self = Self(88);
    pub(crate) const THROTTLING_QUOTA_EXCEEDED: Self = Self(89);

    fn is_in(self, table: &[(i16, &str)]) -> bool {
        table.iter().any(|(code, _)| *code == self.0)
    }
}

impl From<KafkaCode> for Refusal {
    fn from(code: KafkaCode) -> Self {
        Self {
            code,
            message: None,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut known = TRANSIENT.iter().chain(&DENIALS).chain(&OTHERS);
        match known.find(|(code, _)| *code == self.code.0) {
            Some((_, text)) => f.write_str(text)?,
            None => write!(f, "error code {}", self.code.0)?,
        }
        match self.message.as_deref() {
            None | Some("") => Ok(()),
            Some(message) => write!(f, " ({})", &message[..message.floor_char_boundary(300)]),
        }
    }
}
