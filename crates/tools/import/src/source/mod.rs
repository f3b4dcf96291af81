//! A client of Kafka that only reads.

pub(crate) mod batches;
mod connection;
mod error;
mod fuzzing;
mod requests;
mod responses;
mod sasl;
mod security;
mod truststore;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::try_join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use self::connection::Connection;
pub(crate) use self::error::KafkaCode;
pub use self::error::SourceError;
pub use self::fuzzing::read_any_response;
use self::requests::Request;
pub(crate) use self::requests::{Bound, FetchPosition};
pub(crate) use self::responses::{
    Acl, ByPartition, CommittedOffset, FetchedPartition, ListedGroup, Metadata, Quota, Setting,
};
use self::responses::{Fetched, Response};
pub use self::security::PropertiesError;
pub(crate) use self::security::Security;
use self::wire::Reader;
use crate::partition::Partition;

/// For how long [`retry`] repeats a request. An election in Kafka takes less.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_millis(250);
const TOPICS_PER_REQUEST: usize = 500;
/// For how long a fetch is repeated while a quota refuses it.
const THROTTLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Kafka's default period for a quota. It does not count a refused fetch, so a longer delay gains nothing.
const THROTTLE_DELAY_MAX: Duration = Duration::from_secs(11);
pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";

pub(crate) struct Source {
    security: Security,
    /// The addresses at which to ask for metadata. The first one has responded last.
    addresses: Mutex<Vec<String>>,
    bootstrap: Vec<String>,
    idle: Mutex<BTreeMap<String, Vec<Connection>>>,
}

/// The leader of a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Leader<'a> {
    pub(crate) address: &'a str,
    pub(crate) epoch: i32,
}

/// Repeats an operation after transient errors, for a limited time.
pub(crate) async fn retry<T, F>(operation: impl Fn() -> F) -> Result<T, SourceError>
where
    F: Future<Output = Result<T, SourceError>>,
{
    let deadline = Instant::now() + RETRY_TIMEOUT;
    loop {
        match operation().await {
            Err(error) if error.is_transient() && Instant::now() < deadline => {}
            done => return done,
        }
        sleep(RETRY_DELAY).await;
    }
}

impl Source {
    /// `bootstrap` has at least one address.
    pub(crate) fn new(bootstrap: Vec<String>, security: Security) -> Self {
        Self {
            security,
            addresses: Mutex::new(bootstrap.clone()),
            bootstrap,
            idle: Mutex::default(),
        }
    }

    /// `None` asks for all topics that the user may describe.
    pub(crate) async fn metadata(
        &self,
        topics: Option<&[String]>,
    ) -> Result<Metadata, SourceError> {
        let request = Request::metadata(topics);
        let (address, metadata) = self.call_any(&request, responses::metadata).await?;
        self.prefer(address, &metadata);
        Ok(metadata)
    }

    /// Asks all brokers. One that is cut off from the controller still names the former leaders, whose ends no longer move.
    pub(crate) async fn newest_metadata(&self, topics: &[String]) -> Result<Metadata, SourceError> {
        let request = Request::metadata(Some(topics));
        let mut newest = self.metadata(Some(topics)).await?;
        for address in newest.brokers.clone().into_values() {
            let other = self.call(&address, &request, responses::metadata).await?;
            if other.epoch_sum() > newest.epoch_sum() {
                self.prefer(address, &other);
                newest = other;
            }
        }
        Ok(newest)
    }

    fn prefer(&self, address: String, metadata: &Metadata) {
        let others = metadata.brokers.values().chain(&self.bootstrap);
        let others: BTreeSet<_> = others.filter(|other| **other != address).cloned().collect();
        *self.addresses.lock() = std::iter::once(address).chain(others).collect();
    }

    /// Reads committed batches from the leader of these partitions. A partition gets half of `bytes_max` at most, but the
    /// first batch of the response can have any size.
    pub(crate) async fn fetch(
        &self,
        address: &str,
        positions: &[FetchPosition],
        mut bytes_max: usize,
    ) -> Result<ByPartition<FetchedPartition>, SourceError> {
        let deadline = Instant::now() + THROTTLE_TIMEOUT;
        while Instant::now() < deadline {
            let request = Request::fetch(positions, bytes_max);
            match self.call(address, &request, responses::fetch).await? {
                Fetched::Partitions(partitions) => return Ok(partitions),
                Fetched::Throttled(delay) => sleep(delay.min(THROTTLE_DELAY_MAX)).await,
            }
            // A smaller response fits into the quota sooner.
            bytes_max = (bytes_max / 2).max(2);
        }
        Err(SourceError::refused(
            format_args!("a fetch from {address}"),
            KafkaCode::THROTTLING_QUOTA_EXCEEDED,
        ))
    }

    /// Has an entry for each of the partitions.
    pub(crate) async fn offsets(
        &self,
        metadata: &Metadata,
        partitions: &[Partition],
        bound: Bound,
    ) -> Result<BTreeMap<Partition, u64>, SourceError> {
        let mut by_leader = BTreeMap::<_, Vec<_>>::new();
        for partition in partitions {
            let leader = metadata.leader(partition)?;
            by_leader
                .entry(leader.address)
                .or_default()
                .push(partition.clone());
        }
        let mut calls = Vec::new();
        for (address, led) in by_leader {
            let request = Request::list_offsets(&led, bound);
            calls.push(async move { self.call(address, &request, responses::list_offsets).await });
        }
        let mut listed: ByPartition<u64> =
            try_join_all(calls).await?.into_iter().flatten().collect();
        let mut offsets = BTreeMap::new();
        for partition in partitions {
            offsets.insert(partition.clone(), take_partition(&mut listed, partition)?);
        }
        Ok(offsets)
    }

    /// Has an entry for each of the topics.
    pub(crate) async fn settings(
        &self,
        topics: &[String],
    ) -> Result<BTreeMap<String, Vec<Setting>>, SourceError> {
        let mut settings = BTreeMap::new();
        for topics in topics.chunks(TOPICS_PER_REQUEST) {
            let request = Request::describe_configs(topics);
            let (_, mut described) = self.call_any(&request, responses::describe_configs).await?;
            for topic in topics {
                let subject = format!("the settings of topic {topic}");
                match described.remove(topic) {
                    Some(Ok(values)) => settings.insert(topic.clone(), values),
                    Some(Err(refusal)) => return Err(SourceError::refused(subject, refusal)),
                    None => return Err(SourceError::Missing { subject }),
                };
            }
        }
        Ok(settings)
    }

    /// The size of the largest replica of each partition, in bytes. Without the right to describe the cluster, it is empty.
    pub(crate) async fn sizes(
        &self,
        metadata: &Metadata,
    ) -> Result<BTreeMap<Partition, u64>, SourceError> {
        let request = Request::describe_log_dirs();
        let mut sizes = BTreeMap::<_, u64>::new();
        for address in metadata.brokers.values() {
            for (partition, bytes) in self
                .call(address, &request, responses::describe_log_dirs)
                .await?
            {
                let largest = sizes.entry(partition).or_default();
                *largest = bytes.max(*largest);
            }
        }
        Ok(sizes)
    }

    /// Each group with the address of its coordinator.
    pub(crate) async fn groups(&self) -> Result<Vec<(ListedGroup, String)>, SourceError> {
        let topics = [OFFSETS_TOPIC.to_owned()];
        let metadata = self.newest_metadata(&topics).await?;
        // No broker lists the groups of a partition without a leader.
        let coordinators = metadata.topics.get(OFFSETS_TOPIC).into_iter();
        let indexes: Vec<u32> = coordinators
            .flat_map(|topic| topic.leaders.keys().copied())
            .collect();
        for index in indexes {
            metadata.leader(&Partition::new(OFFSETS_TOPIC, index))?;
        }
        let request = Request::list_groups();
        let mut groups = BTreeMap::new();
        for address in metadata.brokers.values() {
            for group in self.call(address, &request, responses::list_groups).await? {
                groups.insert(group.name.clone(), (group, address.clone()));
            }
        }
        // A group that has moved meanwhile may be in none of the lists.
        if self.newest_metadata(&topics).await?.epoch_sum() != metadata.epoch_sum() {
            return Err(SourceError::refused(
                "the list of groups",
                KafkaCode::NOT_COORDINATOR,
            ));
        }
        Ok(groups.into_values().collect())
    }

    pub(crate) async fn committed_offsets(
        &self,
        coordinator: &str,
        group: &str,
    ) -> Result<ByPartition<CommittedOffset>, SourceError> {
        match self
            .call(
                coordinator,
                &Request::offset_fetch(group),
                responses::offset_fetch,
            )
            .await
        {
            Err(error) if error.code() == Some(KafkaCode::GROUP_ID_NOT_FOUND) => {
                Ok(BTreeMap::new())
            }
            Err(SourceError::Refused { refusal, .. }) => {
                Err(SourceError::refused(format_args!("group {group}"), refusal))
            }
            other => other,
        }
    }

    /// A cluster without an authorizer has none.
    pub(crate) async fn acls(&self) -> Result<Vec<Acl>, SourceError> {
        match self
            .call_any(&Request::describe_acls(), responses::describe_acls)
            .await
        {
            Err(error) if error.code() == Some(KafkaCode::SECURITY_DISABLED) => Ok(Vec::new()),
            other => other.map(|(_, acls)| acls),
        }
    }

    pub(crate) async fn quotas(&self) -> Result<Vec<Quota>, SourceError> {
        Ok(self
            .call_any(&Request::describe_quotas(), responses::describe_quotas)
            .await?
            .1)
    }

    pub(crate) async fn users(&self) -> Result<Vec<String>, SourceError> {
        Ok(self
            .call_any(&Request::describe_users(), responses::describe_users)
            .await?
            .1)
    }

    /// Asks one broker after the other, until one can be reached. Returns its address too.
    async fn call_any<T>(
        &self,
        request: &Request,
        read: fn(&mut Reader) -> Response<T>,
    ) -> Result<(String, T), SourceError> {
        let addresses = self.addresses.lock().clone();
        let mut failure = SourceError::Missing {
            subject: "the address of a broker".to_owned(),
        };
        for address in addresses {
            match self.call(&address, request, read).await {
                Err(error @ (SourceError::Connection { .. } | SourceError::Greeting { .. })) => {
                    failure = error
                }
                done => return done.map(|content| (address, content)),
            }
        }
        Err(failure)
    }

    async fn call<T>(
        &self,
        address: &str,
        request: &Request,
        read: fn(&mut Reader) -> Response<T>,
    ) -> Result<T, SourceError> {
        let idle = self.idle.lock().get_mut(address).and_then(Vec::pop);
        if let Some(connection) = idle {
            match self.call_on(address, connection, request, read).await {
                // Brokers close idle connections, and those whose session has expired.
                Err(SourceError::Connection { .. }) => {}
                done => return done,
            }
        }
        let connection = Box::pin(Connection::open(address, &self.security)).await?;
        self.call_on(address, connection, request, read).await
    }

    async fn call_on<T>(
        &self,
        address: &str,
        mut connection: Connection,
        request: &Request,
        read: fn(&mut Reader) -> Response<T>,
    ) -> Result<T, SourceError> {
        let content = connection.call(request, read).await?;
        self.idle
            .lock()
            .entry(address.to_owned())
            .or_default()
            .push(connection);
        Ok(content)
    }
}

impl Metadata {
    pub(crate) fn leader(&self, partition: &Partition) -> Result<Leader<'_>, SourceError> {
        let topic = self.topics.get(&partition.topic);
        let leader = topic.and_then(|topic| topic.leaders.get(&partition.index));
        if let Some((id, epoch)) = leader
            && let Some(address) = self.brokers.get(id)
        {
            return Ok(Leader {
                address,
                epoch: *epoch,
            });
        }
        let code = topic.and_then(|topic| topic.error);
        Err(SourceError::refused(
            format_args!("partition {partition}"),
            code.unwrap_or(KafkaCode::LEADER_NOT_AVAILABLE),
        ))
    }

    /// Grows with each change of a leader.
    fn epoch_sum(&self) -> i64 {
        let leaders = self
            .topics
            .values()
            .flat_map(|topic| topic.leaders.values());
        leaders.map(|(_, epoch)| i64::from(*epoch)).sum()
    }
}

/// Removes the part of a response that is about one partition.
pub(crate) fn take_partition<T>(
    response: &mut ByPartition<T>,
    partition: &Partition,
) -> Result<T, SourceError> {
    let subject = || format!("partition {partition}");
    match response.remove(partition) {
        Some(Ok(content)) => Ok(content),
        Some(Err(code)) => Err(SourceError::refused(subject(), code)),
        None => Err(SourceError::Missing { subject: subject() }),
    }
}
