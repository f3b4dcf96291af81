//! One ACL, and its text among the access rules.

use std::fmt;

use super::{
    AclHost, AclOperation, AclPattern, AclPermission, AclResourceType, CLUSTER_NAME, WILDCARD,
};
use crate::group_names;
use crate::limits::ACCESS_RULE_BYTES_MAX;
use crate::percent::{percent_decode, percent_encode};

const USER_PREFIX: &str = "User:";
const EVERY_USER: &str = "User:*";
const DENIAL_PREFIX: &str = "deny-";

/// A valid ACL. Like an access rule, its text has three words: `User:billing deny-Write@10.0.0.1 Topic:shop.*`. The host is
/// optional, and a final `*` marks a prefix. The text is stored, so its form is permanent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Acl {
    principal: String,
    resource_type: AclResourceType,
    name: String,
    pattern: AclPattern,
    permission: AclPermission,
    operation: AclOperation,
    written_host: String,
    host: AclHost,
}

/// An ACL as Kafka's protocol has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AclFields<'a> {
    pub resource_type: i8,
    pub name: &'a str,
    pub pattern_type: i8,
    pub principal: &'a str,
    pub host: &'a str,
    pub operation: i8,
    pub permission: i8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AclError {
    #[error("an ACL consists of three words, for example \"User:billing Write Topic:orders\"")]
    Words,
    #[error("the principal of an ACL must have the form User:NAME")]
    Principal,
    #[error(
        "the operation of an ACL must be one of Kafka's, such as Read, Write, DescribeConfigs or All"
    )]
    Operation,
    #[error("the permission of an ACL must be Allow or Deny")]
    Permission,
    #[error(
        "the resource of an ACL must have a type of Kafka, such as Topic, Group, TransactionalId or Cluster"
    )]
    ResourceType,
    #[error("the resource of an ACL must be a literal name, a prefix or *")]
    Pattern,
    #[error("the name of the cluster in an ACL must be {CLUSTER_NAME}")]
    ClusterName,
    #[error("the host of an ACL must be *, an IP address, or a network such as 10.0.0.0/8")]
    Host,
    #[error("the ACL is too long: its text can have {ACCESS_RULE_BYTES_MAX} bytes")]
    TooLong,
}

impl Acl {
    /// Like Kafka, this accepts an ACL that can never apply.
    pub fn new(fields: AclFields<'_>) -> Result<Self, AclError> {
        let acl = Self {
            principal: fields.principal.to_owned(),
            resource_type: AclResourceType::with_code(fields.resource_type)
                .ok_or(AclError::ResourceType)?,
            name: fields.name.to_owned(),
            pattern: AclPattern::with_code(fields.pattern_type).ok_or(AclError::Pattern)?,
            permission: AclPermission::with_code(fields.permission).ok_or(AclError::Permission)?,
            operation: AclOperation::with_code(fields.operation).ok_or(AclError::Operation)?,
            written_host: fields.host.to_owned(),
            host: AclHost::parse(fields.host).ok_or(AclError::Host)?,
        };
        if !acl.principal.contains(':') {
            return Err(AclError::Principal);
        }
        if acl.name.is_empty() {
            return Err(AclError::Pattern);
        }
        if acl.resource_type == AclResourceType::Cluster && acl.name != CLUSTER_NAME {
            return Err(AclError::ClusterName);
        }
        if acl.to_string().len() > ACCESS_RULE_BYTES_MAX {
            return Err(AclError::TooLong);
        }
        Ok(acl)
    }

    /// Whether the text of a rule is meant as an ACL. Actions and resources of other rules begin in lower case.
    pub fn is_meant_by(text: &str) -> bool {
        let is_capitalised = |word: &str| {
            let word = word.strip_prefix(DENIAL_PREFIX).unwrap_or(word);
            word.starts_with(|first: char| first.is_ascii_uppercase())
        };
        let words: Vec<_> = text.split_whitespace().collect();
        matches!(words[..], [_, action, resource] if is_capitalised(action) && is_capitalised(resource))
    }

    /// Parses the output of [`Display`](fmt::Display).
    pub fn parse(text: &str) -> Result<Self, AclError> {
        let words: Vec<_> = text.split_whitespace().collect();
        let [principal, action, resource] = words[..] else {
            return Err(AclError::Words);
        };
        let (permission, action) = match action.strip_prefix(DENIAL_PREFIX) {
            Some(denied) => (AclPermission::Deny, denied),
            None => (AclPermission::Allow, action),
        };
        let (operation, host) = action.split_once('@').unwrap_or((action, WILDCARD));
        let (resource_type, name) = resource.split_once(':').ok_or(AclError::Pattern)?;
        let (pattern, name) = match name.strip_suffix(WILDCARD) {
            None | Some("") => (AclPattern::Literal, name),
            Some(prefix) => (AclPattern::Prefixed, prefix),
        };
        // Any other `*` would look like a wildcard, and match nothing.
        if name.contains('*') && (name != WILDCARD || pattern == AclPattern::Prefixed) {
            return Err(AclError::Pattern);
        }
        if principal.contains('*') && principal != EVERY_USER {
            return Err(AclError::Principal);
        }
        Self::new(AclFields {
            resource_type: AclResourceType::parse(resource_type)
                .ok_or(AclError::ResourceType)?
                .code(),
            name: &percent_decode(name),
            pattern_type: pattern.code(),
            principal: &percent_decode(principal),
            host: &percent_decode(host),
            operation: AclOperation::parse(operation)
                .ok_or(AclError::Operation)?
                .code(),
            permission: permission.code(),
        })
    }

    pub fn fields(&self) -> AclFields<'_> {
        AclFields {
            resource_type: self.resource_type.code(),
            name: &self.name,
            pattern_type: self.pattern.code(),
            principal: &self.principal,
            host: &self.written_host,
            operation: self.operation.code(),
            permission: self.permission.code(),
        }
    }

    /// A name, or [`WILDCARD`]. `None` for other types of principals, which no caller has.
    pub fn user(&self) -> Option<&str> {
        self.principal.strip_prefix(USER_PREFIX)
    }

    pub const fn host(&self) -> AclHost {
        self.host
    }

    pub const fn resource_type(&self) -> AclResourceType {
        self.resource_type
    }

    /// The name or the prefix, as it was written.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn is_denial(&self) -> bool {
        self.permission == AclPermission::Deny
    }

    pub fn is_for_all_names(&self) -> bool {
        self.pattern == AclPattern::Literal && self.name == WILDCARD
    }

    pub fn is_for_one_name(&self) -> bool {
        self.pattern == AclPattern::Literal && self.name != WILDCARD
    }

    /// The form in which the cluster stores the resource of this [name](Self::name).
    pub fn stored_name(&self) -> String {
        if self.has_escaped_names() {
            group_names::stored_id(&self.name)
        } else {
            self.name.clone()
        }
    }

    /// Whether the ACL allows or denies this operation.
    pub fn covers(&self, asked: AclOperation) -> bool {
        self.operation == asked
            || self.operation == AclOperation::All
            || (!self.is_denial() && self.operation.implies(asked))
    }

    /// Whether the ACL is about the resource that is stored under this name. In doubt, only a denial is.
    pub fn matches_name(&self, stored: &str) -> bool {
        match self.pattern {
            AclPattern::Literal => self.name == WILDCARD || self.stored_name() == stored,
            AclPattern::Prefixed if self.has_escaped_names() => {
                group_names::has_prefix(stored, &self.name).unwrap_or_else(|| self.is_denial())
            }
            AclPattern::Prefixed => stored.starts_with(&self.name),
        }
    }

    /// Whether the ACL is about all the names that the other one is about.
    pub fn includes_names_of(&self, other: &Self) -> bool {
        match self.pattern {
            AclPattern::Literal => {
                self.name == WILDCARD || (other.is_for_one_name() && self.name == other.name)
            }
            AclPattern::Prefixed => !other.is_for_all_names() && other.name.starts_with(&self.name),
        }
    }

    const fn has_escaped_names(&self) -> bool {
        matches!(
            self.resource_type,
            AclResourceType::Group | AclResourceType::TransactionalId
        )
    }
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.principal == EVERY_USER {
            f.write_str(EVERY_USER)?;
        } else {
            f.write_str(&percent_encode(&self.principal))?;
        }
        let effect = if self.is_denial() { DENIAL_PREFIX } else { "" };
        write!(f, " {effect}{}", self.operation.as_str())?;
        if self.host != AclHost::Any {
            write!(f, "@{}", percent_encode(&self.written_host))?;
        }
        write!(f, " {}:", self.resource_type.as_str())?;
        if !self.is_for_all_names() {
            f.write_str(&percent_encode(&self.name))?;
        }
        if !self.is_for_one_name() {
            f.write_str(WILDCARD)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TEXT: &str = "[a*%2A@: ü\n]{1,5}";

    proptest! {
        #[test]
        fn text_keeps_all_fields(
            name in TEXT, user in TEXT, host in TEXT, resource_type in prop::sample::select(&[2_i8, 3, 5, 6, 7][..]),
            pattern_type in 3..=4_i8, operation in 2..=15_i8, permission in 2..=3_i8,
        ) {
            let principal = format!("User:{user}");
            let fields = AclFields { resource_type, name: &name, pattern_type, principal: &principal, host: &host, operation, permission };
            let text = Acl::new(fields).unwrap().to_string();
            let read = Acl::parse(&text).unwrap();
            prop_assert!(Acl::is_meant_by(&text));
            prop_assert_eq!(read.fields(), fields);
        }
    }

    #[test]
    fn stored_text_keeps_its_meaning() {
        let acl = Acl::parse("User:CN=My%20App deny-Read@10.0.0.0/8 Group:a:%2A*").unwrap();
        let expected = AclFields {
            resource_type: 3,
            name: "a:*",
            pattern_type: 4,
            principal: "User:CN=My App",
            host: "10.0.0.0/8",
            operation: 3,
            permission: 2,
        };
        assert_eq!(acl.fields(), expected);
    }

    #[test]
    fn invalid_acls_are_refused() {
        for (text, error) in [
            ("billing Read Topic:a", AclError::Principal),
            ("User:bill* Read Topic:a", AclError::Principal),
            ("User:a Consume Topic:a", AclError::Operation),
            ("User:a Read Topic:*.a", AclError::Pattern),
            ("User:a Read Topic:", AclError::Pattern),
            ("User:a Read@ Topic:a", AclError::Host),
            ("User:a All Cluster:*", AclError::ClusterName),
        ] {
            assert_eq!(Acl::parse(text), Err(error), "{text}");
        }
    }
}
