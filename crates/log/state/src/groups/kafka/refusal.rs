//! Why the coordinator refuses a request of a Kafka client.

/// A refusal that is part of Kafka's group protocols: each one tells the client what to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KafkaRejection {
    /// The group is new, and its coordinator has the maximum number of groups.
    CoordinatorFull,
    /// Another member has taken over the instance id.
    FencedInstance,
    /// The epoch does not belong to this membership.
    FencedEpoch,
    /// The group has reached a limit.
    GroupFull,
    IllegalGeneration,
    /// The members of the group use another protocol.
    InconsistentProtocol,
    /// The commit would move back an offset that the member has committed on a later connection.
    LateCommit,
    RebalanceInProgress,
    /// The member did not hold the partition in the epoch of its offset commit.
    StaleEpoch,
    /// A member still reads a topic whose offsets are to be deleted.
    SubscribedToTopic,
    UnknownGroup,
    UnknownMember,
    /// Another member still uses the instance id.
    UnreleasedInstance,
}
