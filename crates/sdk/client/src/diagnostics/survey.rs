//! The state of everything in a cluster at one time, for monitoring and for finding problems.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::services::{
    INSTANCES_PARTITION, service_of_dead_letters, service_of_group, service_of_inbox,
};
use flotilla_protocol::{dead_letter_topic, schedule_dead_letter_topic, v1};
use flotilla_types::internal_names::HIDDEN_TOPIC;
use flotilla_types::{ErrorCode, GroupId, Offset, RaftGroupId, Timestamp, TopicName, WorkName};
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use tokio::time::{sleep, timeout};

use super::group_progress::{self, GroupProgress};
use crate::administration::{
    Admin, ClusterDescription, ConnectorDescription, ConnectorDetails, FirstRecord, NodeCondition,
    Owned, PartitionDescription, PlacementRisks, Recovery, Replication, Scope, SubscriptionBacklog,
    SubscriptionDescription, SubscriptionDetails, WorkOwner, without_owners,
};
use crate::{ApiError, ClientError, ServiceList, ServiceQuery, ServiceRegistry};

const CONCURRENT_MAX: usize = 16;
/// Timeout for each list, so that one without a leader does not delay the others.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for reading append times. Those that are missing then are read by a later survey.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// Takes surveys. It remembers the first record at each position between them, so that only positions that have moved are read.
#[derive(Debug)]
pub struct Surveyor {
    admin: Admin,
    scope: Scope,
    first_records: HashMap<(RaftGroupId, Offset), Option<FirstRecord>>,
    idle_limit: Option<IdleLimit>,
}

/// See [`Surveyor::limit_idle_groups`].
#[derive(Debug)]
struct IdleLimit {
    count_max: u32,
    live_for_ms: u64,
    /// Of the previous survey.
    ends: Vec<v1::OffsetsInTopic>,
}

/// A part that could not be found out is an error or `None`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClusterSurvey {
    pub taken_at: Timestamp,
    pub cluster: ClusterDescription,
    pub replication: Replication,
    /// `None` if a node of an earlier release was asked.
    pub placement: Result<Option<PlacementRisks>, ClientError>,
    pub topics: BTreeMap<TopicName, TopicSurvey>,
    /// Sorted by group and topic. The groups with which nodes track their own work are left out.
    pub lags: Result<Vec<GroupLag>, ClientError>,
    /// The number of lags that are missing because of [`Surveyor::limit_idle_groups`].
    pub omitted_lags: u64,
    pub subscriptions: Result<Vec<SubscriptionDescription>, ClientError>,
    pub connectors: Result<Vec<ConnectorDescription>, ClientError>,
    pub subscription_owners: BTreeMap<WorkName, WorkOwner>,
    subscription_details: BTreeMap<WorkName, SubscriptionDetails>,
    pub connector_owners: BTreeMap<WorkName, WorkOwner>,
    /// Deleted connectors whose replication slots still exist.
    pub deleted_connectors: Vec<ConnectorDescription>,
    /// Of both kinds of connectors.
    pub connector_details: BTreeMap<WorkName, ConnectorDetails>,
    pub services: Result<ServiceList, ClientError>,
    /// Of the nodes that respond.
    pub conditions: Result<Vec<NodeCondition>, ClientError>,
    pub recoveries: Result<Vec<Recovery>, ClientError>,
}

/// Sums over the partitions of a topic. They are `None` if a partition has no leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicSurvey {
    /// The offsets that can be read. A compacted topic has fewer records.
    pub records: Option<u64>,
    /// The records that were ever appended.
    pub appended: Option<u64>,
    /// On the leaders.
    pub stored_bytes: Option<u64>,
    /// The time since the oldest record was appended; zero if there is none.
    pub age: Option<Duration>,
}

/// The lag of a consumer group in one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupLag {
    pub group: GroupId,
    pub topic: TopicName,
    /// Of the whole group.
    pub members: usize,
    /// The last offset commit of the whole group.
    pub committed_at: Option<Timestamp>,
    /// The offsets from the oldest unprocessed record that can still be read. Gaps that compaction has left after it count.
    pub records: Option<u64>,
    /// The time since that record was appended; zero if there is none.
    pub time: Option<Duration>,
}

/// The dead letters of a subscription, of a service, or of scheduled messages.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeadLetters<'a> {
    /// `subscription`, `service` or `scheduled`.
    pub kind: &'static str,
    pub name: &'a str,
    pub topic: &'a TopicName,
    pub stored: &'a TopicSurvey,
    /// Those that were not redriven.
    pub waiting: Option<u64>,
}

/// A partition, and an offset in it.
type Position<'a> = (&'a PartitionDescription, Offset);

/// A group that reads a topic.
struct Reader<'a> {
    group: GroupId,
    members: usize,
    committed_at: Option<Timestamp>,
    topic: &'a TopicName,
    positions: Vec<Position<'a>>,
}

type Topics<'a> = BTreeMap<&'a TopicName, &'a [PartitionDescription]>;

impl Admin {
    /// Its surveys need the right to describe the cluster.
    pub fn surveyor(&self) -> Surveyor {
        Surveyor {
            admin: self.clone(),
            scope: Scope::Cluster,
            first_records: HashMap::new(),
            idle_limit: None,
        }
    }

    /// Its surveys need no rule for the cluster. They have only the topics, groups, subscriptions, connectors and services that
    /// the caller may describe, and no placement, conditions or recoveries.
    pub fn visible_surveyor(&self) -> Surveyor {
        Surveyor {
            scope: Scope::Visible,
            ..self.surveyor()
        }
    }
}

impl Surveyor {
    /// Bounds the cost of abandoned groups: each node reports at most `count_max` groups without members. It prefers those that
    /// were used within `live_for` and were behind in the previous survey, and then the most recently used ones. This has no
    /// effect unless the caller is an administrator.
    #[must_use]
    pub fn limit_idle_groups(mut self, count_max: u32, live_for: Duration) -> Self {
        self.idle_limit = Some(IdleLimit {
            count_max,
            live_for_ms: u64::try_from(live_for.as_millis()).unwrap_or(u64::MAX),
            ends: Vec::new(),
        });
        self
    }

    /// Ages are relative to `now`. The caller gets the figures of what it may describe.
    pub async fn survey(&mut self, now: Timestamp) -> Result<ClusterSurvey, ClientError> {
        self.survey_boxed(now).await
    }

    fn survey_boxed(
        &mut self,
        now: Timestamp,
    ) -> BoxFuture<'_, Result<ClusterSurvey, ClientError>> {
        Box::pin(async move {
            let (admin, all) = (&self.admin, ServiceQuery::default());
            let selection = self.idle_limit.as_ref().map(|limit| v1::LagSelection {
                idle_groups_max: limit.count_max,
                live_since_ms: now.minus_millis(limit.live_for_ms).as_millis(),
                ends: limit.ends.clone(),
            });
            let registry = ServiceRegistry::new(Arc::clone(admin.core()));
            let (
                placement,
                groups,
                subscriptions,
                mut connectors,
                services,
                conditions,
                recoveries,
            ) = tokio::join!(
                self.placement_risks(),
                in_time("consumer groups", group_progress::list(admin, selection)),
                in_time("subscriptions", admin.find_subscriptions(Vec::new())),
                in_time("connectors", admin.find_connectors(Vec::new(), true)),
                in_time("services", registry.list(&all)),
                self.of_cluster("conditions", admin.list_node_conditions()),
                self.of_cluster("recoveries", admin.list_recoveries()),
            );
            // After the groups, so that no committed offset is above its high watermark.
            let cluster = admin.describe_in(self.scope).await?;
            let replication = admin.replication_in(self.scope, &cluster).await?;
            let topics: BTreeMap<_, _> = (cluster
                .partitions
                .chunk_by(|one, next| one.topic == next.topic))
            .map(|partitions| (&partitions[0].topic, partitions))
            .filter(|(topic, _)| topic.as_str() != HIDDEN_TOPIC)
            .collect();
            if let Some(limit) = &mut self.idle_limit {
                limit.ends = ends(&topics);
            }
            let omitted_lags = groups.as_ref().map_or(0, |list| list.omitted_lags);
            let groups = groups.map(|list| list.groups);
            let readers = readers(groups.as_deref().unwrap_or_default(), &topics);
            let starts: Vec<_> = topics
                .iter()
                .map(|(topic, partitions)| (*topic, starts(partitions)))
                .collect();
            let wanted = readers
                .iter()
                .map(|reader| &reader.positions)
                .chain(starts.iter().map(|(_, starts)| starts));
            self.read_first_records(wanted.flatten().copied().collect())
                .await;
            let lags = readers.iter().map(|reader| self.lag(reader, now));
            let lags = groups
                .as_ref()
                .map(|_| lags.collect())
                .map_err(Clone::clone);
            let topics = starts.iter();
            let topics = topics.map(|(topic, starts)| ((*topic).clone(), self.topic(starts, now)));
            Ok(ClusterSurvey {
                connector_details: details(&connectors),
                deleted_connectors: take_deleted(&mut connectors),
                taken_at: now,
                topics: topics.collect(),
                placement,
                cluster,
                replication,
                lags,
                omitted_lags,
                subscription_owners: owners(&subscriptions, |one| &one.name),
                subscription_details: subscriptions
                    .iter()
                    .flatten()
                    .map(|listed| (listed.work.name.clone(), listed.details.clone()))
                    .collect(),
                connector_owners: owners(&connectors, |one| &one.name),
                subscriptions: subscriptions.map(without_owners),
                connectors: connectors.map(without_owners),
                services,
                conditions,
                recoveries,
            })
        })
    }

    fn topic(&self, starts: &[Position<'_>], now: Timestamp) -> TopicSurvey {
        let sum = |value: fn(&PartitionDescription) -> Option<u64>| {
            starts.iter().map(|(partition, _)| value(partition)).sum()
        };
        TopicSurvey {
            records: above(starts),
            appended: sum(|one| one.high_watermark.map(Offset::get)),
            stored_bytes: sum(|one| one.stored_bytes),
            age: self.age(starts, now),
        }
    }

    /// A part that only a survey of the whole cluster has.
    async fn of_cluster<T: Default>(
        &self,
        what: &str,
        list: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ClientError> {
        match self.scope {
            Scope::Cluster => in_time(what, list).await,
            Scope::Visible => Ok(T::default()),
        }
    }

    async fn placement_risks(&self) -> Result<Option<PlacementRisks>, ClientError> {
        match self.scope {
            Scope::Cluster => in_time("replicas", self.admin.list_placement_risks()).await,
            Scope::Visible => Ok(Some(PlacementRisks {
                groups: Vec::new(),
                zones: BTreeMap::new(),
            })),
        }
    }

    async fn read_first_records(&mut self, positions: Vec<Position<'_>>) {
        let known = std::mem::take(&mut self.first_records);
        let mut missing = HashMap::new();
        for (partition, offset) in positions.into_iter().filter_map(readable) {
            let key = (partition.raft_group, offset);
            match known.get(&key) {
                Some(Some(first)) => drop(self.first_records.insert(key, Some(*first))),
                // A record may have been appended since there was none.
                Some(None) | None => drop(missing.insert(key, partition)),
            }
        }
        let admin = &self.admin;
        let reads: Vec<_> = missing
            .into_iter()
            .map(|(key, partition)| async move {
                let first = admin.first_record(&partition.topic, partition.index, key.1);
                Some((key, first.await.ok()?))
            })
            .collect();
        let read: Vec<_> = stream::iter(reads)
            .buffer_unordered(CONCURRENT_MAX)
            .take_until(sleep(READ_TIMEOUT))
            .collect()
            .await;
        self.first_records.extend(read.into_iter().flatten());
    }

    fn lag(&self, reader: &Reader<'_>, now: Timestamp) -> GroupLag {
        let unread = reader.positions.iter().filter_map(|position| {
            let (partition, offset) = readable(*position)?;
            match self.first_records.get(&(partition.raft_group, offset)) {
                Some(first) => Some((partition, (*first)?.offset)),
                None => Some((partition, offset)),
            }
        });
        GroupLag {
            group: reader.group.clone(),
            topic: reader.topic.clone(),
            members: reader.members,
            committed_at: reader.committed_at,
            records: above(&reader.positions).and_then(|_| above(&unread.collect::<Vec<_>>())),
            time: self.age(&reader.positions, now),
        }
    }

    /// The time since the oldest record at these positions was appended.
    fn age(&self, positions: &[Position<'_>], now: Timestamp) -> Option<Duration> {
        above(positions)?;
        let mut records = positions.iter().copied().filter_map(readable);
        let oldest = records.try_fold(now, |oldest, (partition, offset)| {
            let first = self.first_records.get(&(partition.raft_group, offset))?;
            Some(first.map_or(oldest, |first| oldest.min(first.appended_at)))
        })?;
        Some(Duration::from_millis(
            now.as_millis().abs_diff(oldest.as_millis()),
        ))
    }
}

impl ClusterSurvey {
    /// The unfinished messages of a subscription, as far as they are known.
    pub fn backlog_of(&self, subscription: &WorkName) -> SubscriptionBacklog {
        let details = self.details_of(subscription);
        details.map(|details| details.backlog).unwrap_or_default()
    }

    /// The further settings and the further state of a subscription.
    pub fn details_of(&self, subscription: &WorkName) -> Option<&SubscriptionDetails> {
        self.subscription_details.get(subscription)
    }

    /// All dead-letter topics that exist, also the empty ones.
    pub fn dead_letters(&self) -> Vec<DeadLetters<'_>> {
        let subscriptions = self.subscriptions.iter().flatten();
        let subscriptions: HashMap<_, _> = subscriptions
            .map(|one| (dead_letter_topic(&one.name), one))
            .collect();
        let scheduled = schedule_dead_letter_topic();
        let found = self.topics.iter().filter_map(|(topic, stored)| {
            let (kind, name) = match (
                subscriptions.get(topic),
                service_of_dead_letters(topic.as_str()),
            ) {
                (Some(one), _) => ("subscription", one.name.as_str()),
                (None, Some(name)) => ("service", name),
                (None, None) => (*topic == scheduled).then_some(("scheduled", "scheduled"))?,
            };
            let redriven = subscriptions
                .get(topic)
                .map_or(Some(0), |one| self.redriven(one, topic));
            Some(DeadLetters {
                waiting: stored
                    .records
                    .zip(redriven)
                    .map(|(all, redriven)| all.saturating_sub(redriven)),
                kind,
                name,
                topic,
                stored,
            })
        });
        found.collect()
    }

    /// The number of the stored dead letters that were redriven. `None` while no node delivers.
    fn redriven(&self, subscription: &SubscriptionDescription, topic: &TopicName) -> Option<u64> {
        let ranges = subscription.state.as_ref()?.redriven.iter();
        let counts = ranges.map(|(index, offsets)| {
            let mut partitions = self.cluster.partitions.iter();
            let partition = partitions.find(|one| one.index == *index && one.topic == *topic)?;
            let start = offsets.start.max(partition.log_start?);
            Some(offsets.end.get().saturating_sub(start.get()))
        });
        counts.sum()
    }
}

impl GroupLag {
    /// The service whose inbox this is, if any.
    pub fn service(&self) -> Option<&str> {
        service_of_inbox(self.topic.as_str())
            .filter(|_| service_of_group(self.group.as_str()).is_some())
    }
}

type Connectors = Result<Vec<Owned<ConnectorDescription, ConnectorDetails>>, ClientError>;

fn details(connectors: &Connectors) -> BTreeMap<WorkName, ConnectorDetails> {
    let all = connectors.iter().flatten();
    all.map(|one| (one.work.name.clone(), one.details.clone()))
        .collect()
}

fn take_deleted(connectors: &mut Connectors) -> Vec<ConnectorDescription> {
    let lists = connectors.iter_mut();
    let deleted = lists.flat_map(|all| all.extract_if(.., |one| one.details.kept_slot().is_some()));
    without_owners(deleted.collect())
}

fn owners<T, D>(
    listed: &Result<Vec<Owned<T, D>>, ClientError>,
    name: fn(&T) -> &WorkName,
) -> BTreeMap<WorkName, WorkOwner> {
    let all = listed.iter().flatten();
    all.map(|one| (name(&one.work).clone(), one.owner.clone()))
        .collect()
}

async fn in_time<T>(
    what: &str,
    list: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    let late = |_| {
        Err(ApiError::new(
            ErrorCode::Timeout,
            format!(
                "the {what} were not listed within {} s",
                LIST_TIMEOUT.as_secs()
            ),
        )
        .into())
    };
    timeout(LIST_TIMEOUT, list).await.unwrap_or_else(late)
}

/// The high watermarks of the partitions that are known to have records.
fn ends(topics: &Topics<'_>) -> Vec<v1::OffsetsInTopic> {
    let ends = topics.iter().map(|(topic, partitions)| {
        let (partitions, offsets) = partitions
            .iter()
            .filter(|partition| partition.log_start < partition.high_watermark)
            .filter_map(|partition| Some((partition.index.get(), partition.high_watermark?.get())))
            .unzip();
        v1::OffsetsInTopic {
            topic: topic.to_string(),
            partitions,
            offsets,
        }
    });
    ends.collect()
}

/// Sorted by group and topic. The messages in an inbox wait even if its group has never committed an offset.
fn readers<'a>(groups: &[GroupProgress], topics: &Topics<'a>) -> Vec<Reader<'a>> {
    let mut readers: Vec<_> = groups
        .iter()
        .flat_map(|group| positions(group, topics))
        .collect();
    for (topic, partitions) in topics {
        // The group of an inbox has the name of its topic.
        let Some(group) =
            service_of_inbox(topic.as_str()).and_then(|_| GroupId::parse(topic.as_str()).ok())
        else {
            continue;
        };
        let known = readers
            .iter()
            .position(|one| one.group == group && one.topic == *topic);
        let mut positions =
            known.map_or_else(Vec::new, |known| readers.swap_remove(known).positions);
        for (partition, start) in starts(partitions) {
            if partition.index != INSTANCES_PARTITION
                && positions
                    .iter()
                    .all(|(other, _)| other.index != partition.index)
            {
                positions.push((partition, start));
            }
        }
        let description = groups.iter().find(|described| described.group == group);
        readers.push(Reader {
            group,
            members: description.map_or(0, |group| group.members),
            committed_at: description.and_then(|group| group.committed_at),
            topic,
            positions,
        });
    }
    readers.sort_by(|one, other| (&one.group, one.topic).cmp(&(&other.group, other.topic)));
    readers
}

/// The positions of a group in the topics in which it has an offset or a member. A partition without a committed offset counts
/// from its start.
fn positions<'a>(group: &GroupProgress, topics: &Topics<'a>) -> Vec<Reader<'a>> {
    let readers = group.topics.iter().filter_map(|(name, committed)| {
        let (topic, partitions) = topics.get_key_value(name)?;
        let mut positions = starts(partitions);
        positions.retain_mut(|(partition, position)| {
            match committed.binary_search_by_key(&partition.index, |(index, _)| *index) {
                Ok(found) => {
                    *position = committed[found].1;
                    true
                }
                // The instances of a service have groups of their own for it.
                Err(_) => {
                    partition.index != INSTANCES_PARTITION
                        || service_of_inbox(name.as_str()).is_none()
                }
            }
        });
        Some(Reader {
            group: group.group.clone(),
            members: group.members,
            committed_at: group.committed_at,
            topic,
            positions,
        })
    });
    readers.collect()
}

fn starts(partitions: &[PartitionDescription]) -> Vec<Position<'_>> {
    partitions
        .iter()
        .map(|partition| (partition, partition.log_start.unwrap_or(Offset::ZERO)))
        .collect()
}

/// The number of offsets from these positions to the ends of their partitions.
fn above(positions: &[Position<'_>]) -> Option<u64> {
    positions
        .iter()
        .map(|(partition, offset)| {
            Some(partition.high_watermark?.get().saturating_sub(offset.get()))
        })
        .sum()
}

/// The position, moved past deleted records. `None` at the end of the log.
fn readable(position: Position<'_>) -> Option<Position<'_>> {
    let (partition, offset) = position;
    let offset = offset.max(partition.log_start?);
    (offset < partition.high_watermark?).then_some((partition, offset))
}
