//! Members of a consumer group. They join and leave, and some are paused for half of their session timeout. They
//! commit offsets manually. The generation of a grant is the one that the coordinator returns directly before the
//! offset commit. For partitions that have moved to other members, they send one more offset commit, which is too
//! late.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_checker::history::{
    Action, AssignedBy, ClientKind, CommittedOffsetRead, Fetch, Fetched, Generation, GroupAssigned,
    GroupRevoked, Offset, OffsetCommit, ProcessedRange, Subscribe, TopicPartition,
};
use flotilla_client::{
    Client, ConsumerRecord, GroupConfig, GroupConsumer, GroupId, HeldPartition, MemberId,
    PartitionIndex, PartitionName, Subscription,
};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::Workload;
use super::appender::Appender;
use super::context::{LoadedTopic, RequestTimeouts, WorkloadContext};
use super::late_commit::LateCommit;
use super::pace::Pace;
use super::seen_record;
use crate::recorder::ProcessLog;

const GROUP: &str = "members";
const PRODUCERS: u32 = 2;
const MEMBERS: u32 = 3;
const BATCH: u32 = 30;
const POLL_RECORDS: usize = 400;
const POLL_TIMEOUT: Duration = Duration::from_millis(400);
const SESSION: Duration = Duration::from_secs(3);
/// On average, one in this many polls is followed by the member leaving, crashing or pausing, respectively.
const LEAVE_ONE_IN: u32 = 60;
const CRASH_ONE_IN: u32 = 90;
const STAND_STILL_ONE_IN: u32 = 90;
/// On average, offset commits that are too late are sent after one in this many polls.
const LATE_ONE_IN: u32 = 10;

pub(super) fn start(context: &WorkloadContext, processes: &mut JoinSet<()>) -> anyhow::Result<()> {
    let topic = context.topic(Workload::Groups.name())?;
    for _ in 0..PRODUCERS {
        let pace = Pace::of_rate(context.rate(), PRODUCERS, BATCH, context.stop());
        let appender = Appender::new(context, topic.clone(), RequestTimeouts::Usual)?;
        processes.spawn(appender.run(context.clone(), pace, BATCH));
    }
    for _ in 0..MEMBERS {
        processes.spawn(live(context.clone(), topic.clone()));
    }
    Ok(())
}

/// Runs one member after the other, each as its own process.
async fn live(context: WorkloadContext, topic: LoadedTopic) {
    while !context.stop().is_cancelled() {
        match Member::join(&context, &topic) {
            Ok(member) => member.run(&context).await,
            Err(_) => sleep(POLL_TIMEOUT).await,
        }
    }
}

struct Member {
    client: Client,
    consumer: GroupConsumer,
    group: GroupId,
    name: String,
    topic: LoadedTopic,
    log: ProcessLog,
    rng: StdRng,
    held: BTreeSet<PartitionIndex>,
    /// The next offset of each assigned partition, if it is known.
    positions: BTreeMap<PartitionIndex, u64>,
    /// The member id and the generation with which each partition is assigned, according to the coordinator.
    claims: BTreeMap<PartitionIndex, (MemberId, HeldPartition)>,
    /// Offsets that are processed but not committed.
    uncommitted: BTreeMap<PartitionIndex, u64>,
    late: Vec<LateCommit>,
}

impl Member {
    fn join(context: &WorkloadContext, topic: &LoadedTopic) -> anyhow::Result<Self> {
        let (client, group) = (context.client()?, GroupId::parse(GROUP)?);
        let log = context.process(ClientKind::Native);
        let name = format!("member-{}", log.number());
        let joining = log.begin(Subscribe {
            topics: [topic.name.to_string()].into(),
        });
        let config = GroupConfig {
            auto_commit: None,
            client_name: name.clone(),
            session_timeout: SESSION,
            ..GroupConfig::new(
                group.clone(),
                Subscription::Topics(vec![topic.name.clone()]),
            )
        };
        let consumer = client.group_consumer(config)?;
        joining.ok(());
        Ok(Self {
            client,
            consumer,
            group,
            name,
            topic: topic.clone(),
            rng: context.rng(&log),
            log,
            held: BTreeSet::new(),
            positions: BTreeMap::new(),
            claims: BTreeMap::new(),
            uncommitted: BTreeMap::new(),
            late: Vec::new(),
        })
    }

    async fn run(mut self, context: &WorkloadContext) {
        while !context.stop().is_cancelled() {
            self.poll().await;
            self.commit().await;
            self.commit_late(context).await;
            if self.rng.random_ratio(1, LEAVE_ONE_IN) {
                break;
            }
            if self.rng.random_ratio(1, CRASH_ONE_IN) {
                return self.log.event(Action::Crash);
            }
            if self.rng.random_ratio(1, STAND_STILL_ONE_IN) {
                // The application does not poll during this time, and the polled records become stale.
                sleep(SESSION / 2).await;
            }
        }
        // The other members get its partitions even if this call fails.
        let _ = timeout(SESSION, self.consumer.leave()).await;
    }

    async fn poll(&mut self) {
        let fetching = self.log.begin(Fetch {
            assigned_by: AssignedBy::Subscribe,
        });
        let polled = timeout(POLL_TIMEOUT, self.consumer.poll(POLL_RECORDS)).await;
        let moved = self.notice_assignment().await;
        let records = match polled {
            Err(_) => Vec::new(),
            Ok(Ok(records)) => records,
            Ok(Err(error)) => return fetching.error(&error),
        };
        let mut fetched = Fetched {
            rebalanced: moved,
            ..Fetched::default()
        };
        for run in records.chunk_by(|a, b| a.partition == b.partition) {
            self.take(run, &mut fetched);
        }
        fetching.ok(fetched);
    }

    /// Processes records of one partition. If they do not continue at the last position, the partition was revoked and
    /// assigned again within one poll.
    fn take(&mut self, run: &[ConsumerRecord], fetched: &mut Fetched) {
        let (index, first) = (run[0].partition, run[0].offset.get());
        let end = run[run.len() - 1].offset.get() + 1;
        let partition = self.topic.partition(index);
        if self
            .positions
            .insert(index, end)
            .is_some_and(|position| position != first)
        {
            fetched.rebalanced.insert(partition.clone());
        }
        let of_partition = fetched.records.entry(partition.clone()).or_default();
        of_partition.extend(run.iter().map(seen_record));
        // Offsets that are missing in a response do not count as processed.
        for run in run.chunk_by(|a, b| a.offset.get() + 1 == b.offset.get()) {
            self.log.event(Action::ProcessedRange(ProcessedRange {
                group: GROUP.to_owned(),
                partition: partition.clone(),
                start: Offset::new(run[0].offset.get()),
                end: Offset::new(run[run.len() - 1].offset.get() + 1),
            }));
        }
        self.uncommitted.insert(index, end);
    }

    /// Detects changes of the assignment. Returns the partitions that were added or removed.
    async fn notice_assignment(&mut self) -> BTreeSet<TopicPartition> {
        let held = self.consumer.assignment();
        let held: BTreeSet<_> = held.iter().map(|name| name.partition).collect();
        if held == self.held {
            return BTreeSet::new();
        }
        let gone: Vec<_> = self.held.difference(&held).copied().collect();
        let come: Vec<_> = held.difference(&self.held).copied().collect();
        for index in &gone {
            self.uncommitted.remove(index);
            let position = self.positions.remove(index);
            let Some((member, held)) = self.claims.remove(index) else {
                continue;
            };
            self.log.event(Action::GroupRevoked(GroupRevoked {
                group: GROUP.to_owned(),
                generation: generation_of(&held),
                partitions: [self.topic.partition(*index)].into(),
            }));
            self.late.extend(position.map(|offset| LateCommit {
                group: self.group.clone(),
                member,
                held,
                offset,
            }));
        }
        self.held = held;
        self.learn_claims().await;
        let moved = gone.iter().chain(&come);
        moved.map(|index| self.topic.partition(*index)).collect()
    }

    async fn learn_claims(&mut self) {
        let admin = self.client.admin();
        let Ok(Ok(described)) = timeout(SESSION, admin.describe_group(&self.group)).await else {
            return self.claims.clear();
        };
        let mut members = described.members.into_iter();
        let Some(own) = members.find(|member| member.client_name == self.name) else {
            return self.claims.clear();
        };
        let known = std::mem::take(&mut self.claims);
        for held in own.partitions {
            let index = held.name.partition;
            if !self.held.contains(&index) {
                continue;
            }
            let generation = generation_of(&held);
            let before = known.get(&index).map(|(_, held)| generation_of(held));
            self.claims.insert(index, (own.member.clone(), held));
            if before != Some(generation) {
                self.log.event(Action::GroupAssigned(GroupAssigned {
                    group: GROUP.to_owned(),
                    generation,
                    partitions: [self.topic.partition(index)].into(),
                }));
            }
        }
    }

    async fn commit(&mut self) {
        if self.uncommitted.is_empty() {
            return;
        }
        self.learn_claims().await;
        for (index, offset) in std::mem::take(&mut self.uncommitted) {
            let Some((_, held)) = self.claims.get(&index) else {
                continue;
            };
            let generation = generation_of(held);
            let partition = self.topic.partition(index);
            let name = PartitionName::new(self.topic.name.clone(), index);
            // Read before the next offset commit, which would hide the loss of the previous one.
            self.read_committed(&name, partition.clone()).await;
            let committing = self.log.begin(OffsetCommit {
                group: GROUP.to_owned(),
                partition,
                generation,
                offset: Offset::new(offset),
            });
            let offsets = [(name.clone(), flotilla_client::Offset::new(offset))].into();
            match self.consumer.commit_offsets(&offsets).await {
                Ok(()) => committing.ok(()),
                // The client retries by itself. An earlier attempt may have succeeded although the last one failed.
                Err(error) => committing.unknown(&error.to_string()),
            }
        }
    }

    /// Sends offset commits for partitions that have moved to other members.
    async fn commit_late(&mut self, context: &WorkloadContext) {
        if self.late.is_empty() || !self.rng.random_ratio(1, LATE_ONE_IN) {
            return;
        }
        let admin = self.client.admin();
        let Ok(Ok(described)) = timeout(SESSION, admin.describe_group(&self.group)).await else {
            return;
        };
        let members = described.members.iter();
        let held: Vec<_> = members.flat_map(|member| &member.partitions).collect();
        let has_gone_on = |late: &mut LateCommit| {
            let mut held = held.iter();
            held.any(|now| now.name == late.held.name && now.generation > late.held.generation)
        };
        let due: Vec<_> = self.late.extract_if(.., has_gone_on).collect();
        for late in due {
            if let Some(address) = context.client_addresses().choose(&mut self.rng) {
                late.send(address, &self.log).await;
            }
        }
    }

    async fn read_committed(&self, name: &PartitionName, partition: TopicPartition) {
        let reading = self.log.begin(CommittedOffsetRead {
            group: GROUP.to_owned(),
            partition,
        });
        match self.consumer.committed().await {
            // The response contains nothing about partitions that the member no longer holds.
            Ok(_) if !self.consumer.assignment().contains(name) => reading.failed("not held"),
            Ok(committed) => {
                let offset = committed.get(name);
                reading.ok(offset.map(|offset| Offset::new(offset.get())));
            }
            Err(error) => reading.error(&error),
        }
    }
}

fn generation_of(held: &HeldPartition) -> Generation {
    Generation::new(held.generation.get())
}
