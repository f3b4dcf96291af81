//! The resources for which access is controlled, and patterns for them in access rules.

use std::fmt;

use flotilla_types::internal_names::PREFIX;
use flotilla_types::{GroupId, JobName, NameError, Principal, ServiceType, TopicName, WorkName};

use super::escaped_ids;
use super::{AccessAction, AccessRuleError, NamePattern};

/// The kind of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ResourceKind {
    Topic,
    Group,
    Job,
    /// The cluster itself: its nodes and the placement of replicas.
    Cluster,
    /// Access rules and API keys.
    Access,
    /// From format level 1 on.
    Service,
    /// From format level 2 on.
    Connector,
    /// A file or an environment variable of the nodes. From format level 2 on.
    Secret,
    /// A transactional id. From format level 2 on.
    Transaction,
    /// A subject of the schema registry. From format level 3 on.
    Subject,
}

/// A single resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Resource<'a> {
    Topic(&'a str),
    Group(&'a str),
    Job(&'a str),
    Service(&'a str),
    Connector(&'a str),
    Secret(&'a str),
    Transaction(&'a str),
    Subject(&'a str),
    Cluster,
    Access,
}

/// The resources to which a rule applies.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResourcePattern {
    kind: ResourceKind,
    /// `None` for the kinds of resources that have no name, and only for them.
    name: Option<NamePattern>,
}

/// A string does not name a resource.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ResourceError {
    #[error(
        "invalid resource: write topic:NAME, group:NAME, job:NAME, service:TYPE, connector:NAME, \
         secret:NAME, transaction:ID, subject:NAME, cluster or access"
    )]
    Unreadable,
    #[error(transparent)]
    Name(#[from] NameError),
}

impl ResourceKind {
    pub const ALL: &'static [Self] = &[
        Self::Topic,
        Self::Group,
        Self::Job,
        Self::Service,
        Self::Connector,
        Self::Secret,
        Self::Transaction,
        Self::Subject,
        Self::Cluster,
        Self::Access,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Topic => "topic",
            Self::Group => "group",
            Self::Job => "job",
            Self::Service => "service",
            Self::Connector => "connector",
            Self::Secret => "secret",
            Self::Transaction => "transaction",
            Self::Subject => "subject",
            Self::Cluster => "cluster",
            Self::Access => "access",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.as_str() == text)
    }

    pub const fn has_names(self) -> bool {
        match self {
            Self::Topic
            | Self::Group
            | Self::Job
            | Self::Service
            | Self::Connector
            | Self::Secret
            | Self::Transaction
            | Self::Subject => true,
            Self::Cluster | Self::Access => false,
        }
    }

    /// The possible actions on this kind of resource, without [`AccessAction::All`].
    pub const fn actions(self) -> &'static [AccessAction] {
        match self {
            Self::Topic => &[
                AccessAction::Publish,
                AccessAction::Consume,
                AccessAction::Describe,
                AccessAction::Create,
                AccessAction::Alter,
                AccessAction::Delete,
            ],
            Self::Group => &[
                AccessAction::Consume,
                AccessAction::Describe,
                AccessAction::Alter,
                AccessAction::Delete,
            ],
            Self::Job => &[AccessAction::Own, AccessAction::Describe],
            Self::Service => &[
                AccessAction::Own,
                AccessAction::Publish,
                AccessAction::Describe,
                AccessAction::Delete,
            ],
            Self::Connector => &[
                AccessAction::Create,
                AccessAction::Describe,
                AccessAction::Alter,
                AccessAction::Delete,
            ],
            Self::Secret => &[AccessAction::Use],
            Self::Transaction => &[AccessAction::Publish, AccessAction::Describe],
            Self::Subject => &[
                AccessAction::Publish,
                AccessAction::Describe,
                AccessAction::Alter,
            ],
            Self::Cluster | Self::Access => &[AccessAction::Describe, AccessAction::Alter],
        }
    }

    pub fn takes(self, action: AccessAction) -> bool {
        action == AccessAction::All || self.actions().contains(&action)
    }
}

impl<'a> Resource<'a> {
    /// The name is ignored for kinds without names.
    pub const fn new(kind: ResourceKind, name: &'a str) -> Self {
        match kind {
            ResourceKind::Topic => Self::Topic(name),
            ResourceKind::Group => Self::Group(name),
            ResourceKind::Job => Self::Job(name),
            ResourceKind::Service => Self::Service(name),
            ResourceKind::Connector => Self::Connector(name),
            ResourceKind::Secret => Self::Secret(name),
            ResourceKind::Transaction => Self::Transaction(name),
            ResourceKind::Subject => Self::Subject(name),
            ResourceKind::Cluster => Self::Cluster,
            ResourceKind::Access => Self::Access,
        }
    }

    /// Parses the output of [`Display`](fmt::Display).
    pub fn parse(text: &'a str) -> Result<Self, ResourceError> {
        let (kind, name) = match text.split_once(':') {
            None => (text, None),
            Some((kind, name)) => (kind, Some(name)),
        };
        let kind = ResourceKind::parse(kind).ok_or(ResourceError::Unreadable)?;
        if kind.has_names() != name.is_some() {
            return Err(ResourceError::Unreadable);
        }
        let resource = Self::new(kind, name.unwrap_or_default());
        match resource {
            Self::Topic(name) => drop(TopicName::parse(name)?),
            Self::Group(name) => drop(GroupId::parse(name)?),
            Self::Job(name) => drop(JobName::parse(name)?),
            Self::Service(name) => drop(ServiceType::parse(name)?),
            Self::Connector(name) => drop(WorkName::parse(name)?),
            Self::Secret("") | Self::Transaction("") | Self::Subject("") => {
                return Err(ResourceError::Unreadable);
            }
            Self::Secret(_)
            | Self::Transaction(_)
            | Self::Subject(_)
            | Self::Cluster
            | Self::Access => {}
        }
        Ok(resource)
    }

    pub const fn kind(self) -> ResourceKind {
        match self {
            Self::Topic(_) => ResourceKind::Topic,
            Self::Group(_) => ResourceKind::Group,
            Self::Job(_) => ResourceKind::Job,
            Self::Service(_) => ResourceKind::Service,
            Self::Connector(_) => ResourceKind::Connector,
            Self::Secret(_) => ResourceKind::Secret,
            Self::Transaction(_) => ResourceKind::Transaction,
            Self::Subject(_) => ResourceKind::Subject,
            Self::Cluster => ResourceKind::Cluster,
            Self::Access => ResourceKind::Access,
        }
    }

    /// Whether this is a topic, a group or a job with a name that the cluster reserves for itself.
    pub fn is_internal(self) -> bool {
        matches!(self, Self::Topic(name) | Self::Group(name) | Self::Job(name) if name.starts_with(PREFIX))
    }

    /// The name, or an empty string for kinds without names.
    pub const fn name(self) -> &'a str {
        match self {
            Self::Topic(name)
            | Self::Group(name)
            | Self::Job(name)
            | Self::Service(name)
            | Self::Connector(name)
            | Self::Secret(name)
            | Self::Transaction(name)
            | Self::Subject(name) => name,
            Self::Cluster | Self::Access => "",
        }
    }
}

impl ResourcePattern {
    /// Parses the output of [`Display`](fmt::Display).
    pub fn parse(text: &str) -> Result<Self, AccessRuleError> {
        let (kind, name) = match text.split_once(':') {
            None => (text, None),
            Some((kind, name)) => (kind, Some(name)),
        };
        let kind = ResourceKind::parse(kind).ok_or_else(|| AccessRuleError::UnknownKind {
            found: kind.to_owned(),
        })?;
        match (kind.has_names(), name) {
            (true, Some(name)) if !name.is_empty() => Ok(Self {
                kind,
                name: Some(NamePattern::parse(name)?),
            }),
            (true, _) => Err(AccessRuleError::NameMissing { kind }),
            (false, None) => Ok(Self { kind, name: None }),
            (false, Some(_)) => Err(AccessRuleError::NameTooMuch { kind }),
        }
    }

    pub fn kind(&self) -> ResourceKind {
        self.kind
    }

    /// The name, if the pattern matches exactly one resource for every caller. Empty for kinds without names.
    pub fn literal(&self) -> Option<&str> {
        match &self.name {
            None => Some(""),
            Some(name) => name.literal(),
        }
    }

    /// Whether the name is `*`.
    pub(super) fn matches_everything(&self) -> bool {
        self.name
            .as_ref()
            .is_some_and(NamePattern::matches_everything)
    }

    /// Whether the pattern matches other resources for each caller.
    pub(super) fn depends_on_caller(&self) -> bool {
        self.name
            .as_ref()
            .is_some_and(NamePattern::depends_on_caller)
    }

    /// Whether the pattern matches a topic whose name begins with `prefix`, for this principal.
    pub fn matches_topic_with_prefix(&self, prefix: &str, principal: &Principal) -> bool {
        let matches = |name: &NamePattern| name.matches_name_with_prefix(prefix, principal);
        self.kind == ResourceKind::Topic && self.name.as_ref().is_some_and(matches)
    }

    /// Whether the pattern would match this resource if wildcards matched internal names.
    pub fn spells(&self, resource: Resource<'_>, principal: &Principal) -> bool {
        let matches = |name: &NamePattern| spells(name, resource, principal);
        self.kind == resource.kind() && self.name.as_ref().is_none_or(matches)
    }

    /// Whether the pattern matches this resource for this principal.
    pub fn matches(&self, resource: Resource<'_>, principal: &Principal) -> bool {
        let matches = |name: &NamePattern| {
            (!resource.is_internal() || name.reaches_internal(resource.name()))
                && spells(name, resource, principal)
        };
        self.kind == resource.kind() && self.name.as_ref().is_none_or(matches)
    }
}

fn spells(pattern: &NamePattern, resource: Resource<'_>, principal: &Principal) -> bool {
    match resource.kind() {
        ResourceKind::Group | ResourceKind::Transaction | ResourceKind::Subject => {
            escaped_ids::matches(pattern, resource.name(), principal)
        }
        _ => pattern.matches(resource.name(), principal),
    }
}

impl fmt::Display for ResourceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind();
        if kind.has_names() {
            write!(f, "{kind}:{}", self.name())
        } else {
            write!(f, "{kind}")
        }
    }
}

impl fmt::Display for ResourcePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{}:{name}", self.kind),
            None => write!(f, "{}", self.kind),
        }
    }
}

impl fmt::Debug for ResourcePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
