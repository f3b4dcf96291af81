//! Checks of ACLs that Kafka makes, and for which no call of the broker has a counterpart.

/// Groups and transactional ids have their stored form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AclTarget<'a> {
    Topic(&'a str),
    AnyTopic,
    Group(&'a str),
    TransactionalId(&'a str),
    Cluster,
}

/// It can only add a refusal: each call still has its own check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AclDecision {
    Allowed,
    /// An ACL denies it, or none allows it and the caller has no other source of rights.
    Refused,
    /// The rights of the caller do not come from ACLs alone.
    LeftToRules,
}
