//! A property of the request parser, with the library `kafka-protocol` as the reference: whatever it encodes, in any version
//! and with any unknown tagged fields, is understood. The response names the same things, and the library can decode it.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::RangeInclusive;

use bytes::Bytes;
use kafka_protocol::messages::{
    self as wire, TopicName, delete_records_request, describe_configs_request, fetch_request,
    list_offsets_request, metadata_request, offset_commit_request, offset_for_leader_epoch_request,
    produce_request,
};
use kafka_protocol::protocol::{Request, StrBytes};
use proptest::collection::{btree_map, btree_set, vec};
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

use crate::kafka::protocol::{
    Connection, connect_to_leader, encode, framed, start, text, topic_name,
};

const CASES: u32 = 100;

type Tags = BTreeMap<i32, Bytes>;
/// Topics with the indexes of their partitions.
type Places = Vec<(TopicName, Vec<i32>)>;

/// The material for one request of each kind.
#[derive(Clone, Debug)]
struct Case {
    places: Places,
    number: i64,
    bytes: Bytes,
    /// For every structure. Versions without tagged fields leave them out.
    tags: Tags,
    /// Chooses the version, and where the request is cut.
    choice: u16,
}

fn cases() -> impl Strategy<Value = Case> {
    // From 127 bytes on, a compact length needs a second byte.
    let name = prop_oneof!["orders", "[a-z._-]{1,200}", "\\PC{0,50}"];
    let index = prop_oneof![0..2, any::<i32>()];
    let indexes = btree_set(index, 1..4).prop_map(Vec::from_iter);
    let places = btree_map(name, indexes, 1..4).prop_map(|places| {
        let named = places
            .into_iter()
            .map(|(name, indexes)| (topic_name(&name), indexes));
        named.collect()
    });
    let bytes = || vec(any::<u8>(), 0..200).prop_map(Bytes::from);
    let tags = btree_map(50..20_000, bytes(), 0..3);
    (places, any::<i64>(), bytes(), tags, any::<u16>()).prop_map(
        |(places, number, bytes, tags, choice)| Case {
            places,
            number,
            bytes,
            tags,
            choice,
        },
    )
}

/// Builds the list of topics of a request. The topic's and the partition's types have different names in each request.
macro_rules! topics {
    ($case:expr, $topic:ty { $name:ident, $list:ident }, $partition:ty { $index:ident $(, $field:ident: $value:expr)* }) => {
        $case.places.iter().map(|(name, indexes)| {
            let mut topic = <$topic>::default().with_unknown_tagged_fields($case.tags.clone());
            topic.$name = name.clone();
            for index in indexes {
                let mut partition = <$partition>::default().with_unknown_tagged_fields($case.tags.clone());
                partition.$index = *index;
                $(partition.$field = $value;)*
                topic.$list.push(partition);
            }
            topic
        }).collect()
    };
}

/// The places in the list of topics of a response.
macro_rules! places {
    ($topics:expr, $name:ident, $list:ident, $index:ident) => {
        $topics
            .into_iter()
            .map(|topic| {
                (
                    topic.$name,
                    topic.$list.iter().map(|one| one.$index).collect(),
                )
            })
            .collect::<Places>()
    };
}

struct Asker<'a> {
    address: &'a str,
    connection: Connection,
    case: &'a Case,
}

impl Asker<'_> {
    /// Also sends a part of the request on another connection. The node may respond to that, or close the connection.
    async fn ask<Q: Request + Debug>(
        &mut self,
        versions: RangeInclusive<i16>,
        request: Q,
    ) -> Q::Response {
        let (first, last) = versions.into_inner();
        let version = first + (self.case.choice % (last - first + 1) as u16) as i16;
        let whole = encode(version, &request);
        let mut broken = Connection::open(self.address).await;
        broken
            .send(&framed(
                &whole[..usize::from(self.case.choice) % whole.len()],
            ))
            .await;
        broken.frame().await;
        self.connection.ask(version, &request).await
    }

    async fn about_records(&mut self) {
        let case = self.case;
        let request = wire::ProduceRequest::default()
            .with_acks(-1)
            .with_timeout_ms(5_000)
            .with_topic_data(topics!(
                case,
                produce_request::TopicProduceData {
                    name,
                    partition_data
                },
                produce_request::PartitionProduceData {
                    index,
                    records: Some(case.bytes.clone())
                }
            ));
        let response = self.ask(3..=12, request).await;
        assert_eq!(
            places!(response.responses, name, partition_responses, index),
            case.places
        );

        let request = wire::FetchRequest::default().with_topics(topics!(
            case,
            fetch_request::FetchTopic { topic, partitions },
            fetch_request::FetchPartition {
                partition,
                fetch_offset: case.number
            }
        ));
        let response = self.ask(4..=12, request).await;
        assert_eq!(
            places!(response.responses, topic, partitions, partition_index),
            case.places
        );

        let request = wire::DeleteRecordsRequest::default().with_topics(topics!(
            case,
            delete_records_request::DeleteRecordsTopic { name, partitions },
            delete_records_request::DeleteRecordsPartition {
                partition_index,
                offset: case.number
            }
        ));
        let response = self.ask(0..=2, request).await;
        assert_eq!(
            places!(response.topics, name, partitions, partition_index),
            case.places
        );
    }

    async fn about_offsets(&mut self) {
        let case = self.case;
        let request = wire::ListOffsetsRequest::default().with_topics(topics!(
            case,
            list_offsets_request::ListOffsetsTopic { name, partitions },
            list_offsets_request::ListOffsetsPartition {
                partition_index,
                timestamp: case.number
            }
        ));
        let response = self.ask(1..=10, request).await;
        assert_eq!(
            places!(response.topics, name, partitions, partition_index),
            case.places
        );

        let request = wire::OffsetForLeaderEpochRequest::default().with_topics(topics!(
            case,
            offset_for_leader_epoch_request::OffsetForLeaderTopic { topic, partitions },
            offset_for_leader_epoch_request::OffsetForLeaderPartition {
                partition,
                leader_epoch: case.number as i32
            }
        ));
        let response = self.ask(2..=4, request).await;
        assert_eq!(
            places!(response.topics, topic, partitions, partition),
            case.places
        );

        let request = wire::OffsetCommitRequest::default()
            .with_group_id(text("any").into())
            .with_topics(topics!(
                case,
                offset_commit_request::OffsetCommitRequestTopic { name, partitions },
                offset_commit_request::OffsetCommitRequestPartition {
                    partition_index,
                    committed_offset: case.number
                }
            ));
        let response = self.ask(2..=9, request).await;
        assert_eq!(
            places!(response.topics, name, partitions, partition_index),
            case.places
        );
    }

    async fn about_names(&mut self) {
        let case = self.case;
        let names: Vec<StrBytes> = case.places.iter().map(|(name, _)| name.0.clone()).collect();
        let wanted = names.iter().map(|name| {
            metadata_request::MetadataRequestTopic::default()
                .with_name(Some(name.clone().into()))
                .with_unknown_tagged_fields(case.tags.clone())
        });
        let request = wire::MetadataRequest::default()
            .with_topics(Some(wanted.collect()))
            .with_allow_auto_topic_creation(false);
        let response = self.ask(4..=13, request).await;
        assert!(
            response
                .topics
                .into_iter()
                .map(|topic| topic.name.unwrap().0)
                .eq(names.clone())
        );

        let wanted = names.iter().map(|name| {
            describe_configs_request::DescribeConfigsResource::default()
                .with_resource_type(case.number as i8 % 5)
                .with_resource_name(name.clone())
                .with_configuration_keys(Some(names.clone()))
                .with_unknown_tagged_fields(case.tags.clone())
        });
        let request = wire::DescribeConfigsRequest::default().with_resources(wanted.collect());
        let response = self.ask(1..=4, request).await;
        assert!(
            response
                .results
                .into_iter()
                .map(|result| result.resource_name)
                .eq(names.clone())
        );

        let groups = || names.iter().cloned().map(Into::into).collect();
        let request = wire::DescribeGroupsRequest::default().with_groups(groups());
        let response = self.ask(0..=6, request).await;
        assert!(
            response
                .groups
                .into_iter()
                .map(|group| group.group_id.0)
                .eq(names.clone())
        );

        let request = wire::FindCoordinatorRequest::default().with_coordinator_keys(names.clone());
        let response = self.ask(4..=6, request).await;
        assert!(
            response
                .coordinators
                .into_iter()
                .map(|one| one.key)
                .eq(names)
        );
    }
}

#[test]
fn every_request_of_the_library_is_understood() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let cluster = runtime.block_on(start(1));
    runtime.block_on(connect_to_leader(&cluster));
    let address = cluster.nodes()[0].kafka_address();
    let config = Config {
        failure_persistence: None,
        max_shrink_iters: 200,
        ..Config::with_cases(CASES)
    };
    let checked = TestRunner::new(config).run(&cases(), |case| {
        runtime.block_on(async {
            let mut asker = Asker {
                address: &address,
                connection: Connection::open(&address).await,
                case: &case,
            };
            asker.about_records().await;
            asker.about_offsets().await;
            asker.about_names().await;
        });
        Ok(())
    });
    checked.unwrap();
}
