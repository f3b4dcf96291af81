//! The requests that this node knows, with their versions. Like Kafka 3.9, it serves each from version 0 on, except where that has
//! records in a format from before Kafka 0.11.

/// A kind of request, as ApiVersions announces it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ApiFacts {
    pub(crate) api: Api,
    pub(crate) name: &'static str,
    pub(crate) key: i16,
    pub(crate) versions: VersionRange,
    /// The first version with compact lengths and tagged fields.
    flexible_from: i16,
}

/// The versions from `min` to `max`, inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct VersionRange {
    pub(crate) min: i16,
    pub(crate) max: i16,
}

/// A field that only later versions of a request have.
#[derive(Clone, Copy, Debug)]
pub(crate) struct VersionedField {
    /// The version of the request.
    pub(crate) version: i16,
    /// The first version with the field.
    pub(crate) since: i16,
}

/// As a first version: no version.
pub(crate) const NEVER: i16 = i16::MAX;
/// librdkafka compresses only if version 0 of Produce is announced. Kafka itself announces and refuses it.
const PRODUCE_SERVED_FROM: i16 = 3;

macro_rules! apis {
    ($($key:literal $api:ident $first:literal to $last:literal, flexible from $flexible:expr;)*) => {
        /// A kind of request.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[allow(clippy::enum_variant_names, reason = "they are Kafka's names")]
        pub(crate) enum Api {
            $($api,)*
        }

        pub(crate) const APIS: &[ApiFacts] = &[$(ApiFacts {
            api: Api::$api,
            name: stringify!($api),
            key: $key,
            versions: VersionRange { min: $first, max: $last },
            flexible_from: $flexible,
        },)*];
    };
}

apis! {
    0 Produce 0 to 13, flexible from 9;
    1 Fetch 4 to 18, flexible from 12;
    2 ListOffsets 0 to 11, flexible from 6;
    3 Metadata 0 to 13, flexible from 9;
    8 OffsetCommit 0 to 10, flexible from 8;
    9 OffsetFetch 0 to 10, flexible from 6;
    10 FindCoordinator 0 to 6, flexible from 3;
    11 JoinGroup 0 to 9, flexible from 6;
    12 Heartbeat 0 to 4, flexible from 4;
    13 LeaveGroup 0 to 5, flexible from 4;
    14 SyncGroup 0 to 5, flexible from 4;
    15 DescribeGroups 0 to 6, flexible from 5;
    16 ListGroups 0 to 5, flexible from 3;
    17 SaslHandshake 0 to 1, flexible from NEVER;
    18 ApiVersions 0 to 5, flexible from 3;
    19 CreateTopics 0 to 7, flexible from 5;
    20 DeleteTopics 0 to 6, flexible from 4;
    21 DeleteRecords 0 to 2, flexible from 2;
    22 InitProducerId 0 to 5, flexible from 2;
    23 OffsetForLeaderEpoch 0 to 4, flexible from 4;
    24 AddPartitionsToTxn 0 to 3, flexible from 3;
    25 AddOffsetsToTxn 0 to 4, flexible from 3;
    26 EndTxn 0 to 5, flexible from 3;
    27 WriteTxnMarkers 0 to 2, flexible from 1;
    28 TxnOffsetCommit 0 to 6, flexible from 3;
    29 DescribeAcls 0 to 3, flexible from 2;
    30 CreateAcls 0 to 3, flexible from 2;
    31 DeleteAcls 0 to 3, flexible from 2;
    32 DescribeConfigs 0 to 4, flexible from 4;
    33 AlterConfigs 0 to 2, flexible from 2;
    34 AlterReplicaLogDirs 0 to 2, flexible from 2;
    35 DescribeLogDirs 0 to 5, flexible from 2;
    36 SaslAuthenticate 0 to 2, flexible from 2;
    37 CreatePartitions 0 to 3, flexible from 2;
    42 DeleteGroups 0 to 3, flexible from 2;
    43 ElectLeaders 0 to 2, flexible from 2;
    44 IncrementalAlterConfigs 0 to 1, flexible from 1;
    45 AlterPartitionReassignments 0 to 1, flexible from 0;
    46 ListPartitionReassignments 0 to 0, flexible from 0;
    47 OffsetDelete 0 to 0, flexible from NEVER;
    48 DescribeClientQuotas 0 to 1, flexible from 1;
    49 AlterClientQuotas 0 to 1, flexible from 1;
    50 DescribeUserScramCredentials 0 to 0, flexible from 0;
    51 AlterUserScramCredentials 0 to 0, flexible from 0;
    55 DescribeQuorum 0 to 2, flexible from 0;
    57 UpdateFeatures 0 to 2, flexible from 0;
    60 DescribeCluster 0 to 2, flexible from 0;
    61 DescribeProducers 0 to 0, flexible from 0;
    65 DescribeTransactions 0 to 0, flexible from 0;
    66 ListTransactions 0 to 2, flexible from 0;
    68 ConsumerGroupHeartbeat 0 to 1, flexible from 0;
    69 ConsumerGroupDescribe 0 to 1, flexible from 0;
    74 ListConfigResources 0 to 1, flexible from 0;
    75 DescribeTopicPartitions 0 to 0, flexible from 0;
    76 ShareGroupHeartbeat 1 to 1, flexible from 0;
    77 ShareGroupDescribe 1 to 1, flexible from 0;
    78 ShareFetch 1 to 2, flexible from 0;
    79 ShareAcknowledge 1 to 2, flexible from 0;
    90 DescribeShareGroupOffsets 0 to 1, flexible from 0;
    91 AlterShareGroupOffsets 0 to 0, flexible from 0;
    92 DeleteShareGroupOffsets 0 to 0, flexible from 0;
}

impl VersionedField {
    pub(crate) const fn is_present(self) -> bool {
        self.version >= self.since
    }
}

impl ApiFacts {
    pub(crate) fn find(key: i16) -> Option<&'static Self> {
        APIS.iter().find(|known| known.key == key)
    }

    /// The versions that are served.
    pub(crate) const fn served(&self) -> VersionRange {
        match self.api {
            Api::Produce => VersionRange {
                min: PRODUCE_SERVED_FROM,
                max: self.versions.max,
            },
            _ => self.versions,
        }
    }

    pub(crate) const fn is_flexible(&self, version: i16) -> bool {
        version >= self.flexible_from
    }
}
