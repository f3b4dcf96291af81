//! The facts of a call on which ACLs depend, besides the identity of its caller.

use std::net::{IpAddr, Ipv4Addr};

use super::codes::codes;

/// Where a call comes from. It travels with the principal, also to other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct CallContext {
    pub address: IpAddr,
    pub purpose: AclPurpose,
}

codes! {
    /// The request of Kafka for which a call is made. One request takes several calls, and the ACL that Kafka requires for the
    /// request must suffice for all of them.
    #[non_exhaustive]
    AclPurpose {
        /// The call does not come from Kafka's port.
        OtherInterface = 0,
        /// Each action needs the operation of the same meaning.
        Plain = 1,
        /// Fetches, and changes of the offsets of groups.
        Read = 2,
        /// The heartbeat with which a member names its topics.
        Subscribe = 3,
        CreateTopics = 4,
        CreatePartitions = 5,
        DeleteTopics = 6,
        DeleteRecords = 7,
        DescribeConfigs = 8,
        AlterConfigs = 9,
        ListGroups = 10,
        DescribeTransactions = 11,
        AbortTransaction = 12,
        OffsetForLeaderEpoch = 13,
        DescribeCluster = 14,
        AlterCluster = 15,
        DescribeClusterConfigs = 16,
        AlterClusterConfigs = 17,
    }
}

impl CallContext {
    /// Stands for an address that is not known, or that no ACL names.
    pub const OTHER_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

    pub const fn new(address: IpAddr, purpose: AclPurpose) -> Self {
        Self { address, purpose }
    }

    /// For gRPC, HTTP and the text protocol.
    pub fn of_other_interface(address: Option<IpAddr>) -> Self {
        Self {
            address: address.unwrap_or(Self::OTHER_ADDRESS),
            purpose: AclPurpose::OtherInterface,
        }
    }
}
