//! Names that users choose. They are validated once, when they are parsed.

use std::fmt;
use std::sync::Arc;

use crate::ErrorCode;
use crate::limits::{NAME_BYTES_MAX, WORK_NAME_BYTES_MAX};

/// Defines a name type: 1 to 249 characters of `A-Z a-z 0-9 . _ -`, but not `.` or `..`.
macro_rules! name {
    ($(#[$doc:meta])* $name:ident, $kind:expr) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            pub fn parse(text: &str) -> Result<Self, NameError> {
                match check(text, $kind) {
                    Ok(()) => Ok(Self(Arc::from(text))),
                    Err(fault) => Err(NameError { kind: $kind, fault }),
                }
            }

            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

name! {
    /// Name of a topic: 1 to 249 characters of `A-Z a-z 0-9 . _ -`, but not `.` or `..`.
    TopicName, NameKind::Topic
}
name! {
    /// Id of a consumer group: 1 to 249 characters of `A-Z a-z 0-9 . _ -`, but not `.` or `..`.
    GroupId, NameKind::Group
}
name! {
    /// Id of a member of a consumer group. The member chooses it, and it must be unique.
    MemberId, NameKind::Member
}
name! {
    /// Name of a job, which is owned by one process at a time: 1 to 249 characters of `A-Z a-z 0-9 . _ -`, but
    /// not `.` or `..`.
    JobName, NameKind::Job
}
name! {
    /// Name of an API key and of its principal: 1 to 249 characters of `A-Z a-z 0-9 . _ -`, but not `.` or
    /// `..`.
    KeyName, NameKind::Key
}

name! {
    /// Name of a subscription or a connector: 1 to 200 of `A-Z a-z 0-9 . _ -`, but not `.` or `..`. It is
    /// shorter than others, because topics and jobs are named after it.
    WorkName, NameKind::Work
}

name! {
    /// Type of a service, such as `auth`, which all its instances share: 1 to 200 of `A-Z a-z 0-9 . _ -`.
    ServiceType, NameKind::Service
}
name! {
    /// Id of an instance of a service. It is unique among the instances of one type. It can also have `:`, as in `host:port`.
    InstanceId, NameKind::Instance
}

impl KeyName {
    /// The name of an API key, or of a user with a password. A user can have any characters but white space, control
    /// characters and `*`.
    pub fn parse_user(text: &str) -> Result<Self, NameError> {
        let is_refused = |character: &char| {
            character.is_whitespace() || character.is_control() || *character == '*'
        };
        let fault = match text.chars().find(is_refused) {
            Some(found) => NameFault::Character { found },
            None if text.len() > NAME_BYTES_MAX => NameFault::TooLong {
                length: text.len(),
                bytes_max: NAME_BYTES_MAX,
            },
            None if text.bytes().all(|byte| byte == b'.') => return Self::parse(text),
            None => return Ok(Self(Arc::from(text))),
        };
        Err(NameError {
            kind: NameKind::Key,
            fault,
        })
    }

    /// Whether no API key can have this name. Such names need format level 4.
    pub fn is_only_for_users(&self) -> bool {
        check(&self.0, NameKind::Key).is_err()
    }
}

/// What a name is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameKind {
    Topic,
    Group,
    Member,
    Job,
    Key,
    Work,
    Service,
    Instance,
}

/// Why a string is not a valid name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{kind} {fault}")]
pub struct NameError {
    pub kind: NameKind,
    pub fault: NameFault,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameFault {
    Empty,
    TooLong { length: usize, bytes_max: usize },
    Character { found: char },
    Dots,
}

impl NameError {
    pub const fn code(self) -> ErrorCode {
        match self.kind {
            NameKind::Topic => ErrorCode::InvalidTopicName,
            NameKind::Group => ErrorCode::InvalidGroupId,
            NameKind::Member
            | NameKind::Key
            | NameKind::Work
            | NameKind::Service
            | NameKind::Instance => ErrorCode::InvalidArgument,
            NameKind::Job => ErrorCode::InvalidJobName,
        }
    }
}

impl NameKind {
    const fn bytes_max(self) -> usize {
        match self {
            Self::Work | Self::Service | Self::Instance => WORK_NAME_BYTES_MAX,
            Self::Topic | Self::Group | Self::Member | Self::Job | Self::Key => NAME_BYTES_MAX,
        }
    }
}

impl fmt::Display for NameKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Topic => "a topic name",
            Self::Group => "a consumer group id",
            Self::Member => "a member id",
            Self::Job => "a job name",
            Self::Key => "a key name",
            Self::Work => "the name of a subscription or a connector",
            Self::Service => "the type of a service",
            Self::Instance => "the id of an instance",
        })
    }
}

impl fmt::Display for NameFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("must not be empty"),
            Self::TooLong { length, bytes_max } => {
                write!(
                    f,
                    "has at most {bytes_max} characters, this one has {length}"
                )
            }
            Self::Character { found } => write!(
                f,
                "must not contain {found:?}: use A-Z, a-z, 0-9, '.', '_' and '-'"
            ),
            Self::Dots => f.write_str("must not be '.' or '..'"),
        }
    }
}

fn check(text: &str, kind: NameKind) -> Result<(), NameFault> {
    let bytes_max = kind.bytes_max();
    if text.is_empty() {
        return Err(NameFault::Empty);
    }
    if let Some(found) = text.chars().find(|character| !is_allowed(*character, kind)) {
        return Err(NameFault::Character { found });
    }
    if text.len() > bytes_max {
        return Err(NameFault::TooLong {
            length: text.len(),
            bytes_max,
        });
    }
    if text == "." || text == ".." {
        return Err(NameFault::Dots);
    }
    Ok(())
}

fn is_allowed(character: char, kind: NameKind) -> bool {
    character.is_ascii_alphanumeric()
        || matches!(character, '.' | '_' | '-')
        || (character == ':' && kind == NameKind::Instance)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(text: &str) -> Option<NameFault> {
        TopicName::parse(text).err().map(|error| error.fault)
    }

    #[test]
    fn names_that_could_leave_a_directory_are_refused() {
        assert_eq!(fault(".."), Some(NameFault::Dots));
        assert_eq!(fault("../x"), Some(NameFault::Character { found: '/' }));
    }

    #[test]
    fn only_the_id_of_an_instance_can_have_a_colon() {
        assert!(InstanceId::parse("10.0.0.7:9000").is_ok());
        assert!(ServiceType::parse("auth:1").is_err());
        assert_eq!(fault("a:b"), Some(NameFault::Character { found: ':' }));
    }

    #[test]
    fn name_length_is_validated() {
        assert_eq!(fault(""), Some(NameFault::Empty));
        assert_eq!(fault(&"a".repeat(249)), None);
        assert_eq!(
            fault(&"a".repeat(250)),
            Some(NameFault::TooLong {
                length: 250,
                bytes_max: 249
            })
        );
        assert_eq!(fault("integrations.acme-1.data_v2"), None);
    }

    #[test]
    fn name_error_includes_the_kind_of_name() {
        let error = GroupId::parse("a b").unwrap_err();
        assert_eq!(error.code(), ErrorCode::InvalidGroupId);
        assert_eq!(
            error.to_string(),
            "a consumer group id must not contain ' ': use A-Z, a-z, 0-9, '.', '_' and '-'"
        );
        assert_eq!(
            TopicName::parse("").unwrap_err().to_string(),
            "a topic name must not be empty"
        );
    }
}
