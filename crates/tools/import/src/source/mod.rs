//! A client of Kafka that only reads.

pub(crate) mod batches;
mod connection;
mod error;
mod fuzzing;
mod requests;
mod responses;
mod sasl;
mod security;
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
use self::responses::Response;
pub(crate) use self::responses::{
    Acl, ByPartition, CommittedOffset, FetchedPartition, ListedGroup, Metadata, Quota, Setting,
};
pub use self::security::PropertiesError;
pub(crate) use self::security::Security;
use self::wire::Reader;
use crate::partition::Partition;

/// For how long [`retry`] repeats a request. An election in Kafka takes less.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_millis(250);
const TOPICS_PER_REQUEST: usize = 500;
const OFFSETS_TOPIC: &str = "__consumer_offsets";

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
        let others = metadata.brokers.values().chain(&self.bootstrap);
        let others: BTreeSet<_> = others.filter(|other| **other != address).cloned().collect();
        *self.addresses.lock() = std::iter::once(address).chain(others).collect();
        Ok(metadata)
    }

    /// Reads committed batches from the leader of these partitions. A partition gets half of `bytes_max` at most, but the
    /// first batch of the response can have any size.
    pub(crate) async fn fetch(
        &self,
        address: &str,
        positions: &[FetchPosition],
        bytes_max: usize,
    ) -> Result<ByPartition<FetchedPartition>, SourceError> {
        self.call(
            address,
            &Request::fetch(positions, bytes_max),
            responses::fetch,
        )
        .await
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
        let metadata = self.metadata(Some(&[OFFSETS_TOPIC.to_owned()])).await?;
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
