//! The consumer group member that applications use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::{ApiError, OffsetSpec, v1};
use flotilla_types::{ErrorCode, Offset, TopicName};
use futures::future::BoxFuture;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;
use tracing::warn;

use super::config::GroupConfig;
use super::group_offsets::GroupOffsets;
use super::holdings::{Holdings, OffsetCommit};
use super::missed::{MissedLog, MissedRecords};
use super::offsets;
use super::poll_monitor::PollMonitor;
use super::session::{Command, MembershipState, Session, SessionView};
use crate::PartitionName;
use crate::core::Core;
use crate::{ClientError, Consumer, ConsumerRecord};

/// Maximum number of commands that wait for the session. It processes them immediately unless the coordinator
/// is unreachable.
const COMMANDS_MAX: usize = 16;

/// Maximum time after which a partition that cannot be read is tried again. Normally, this is a quarter of
/// `retry_timeout`.
const TRY_AGAIN_MAX: Duration = Duration::from_secs(5);

/// A member of a consumer group. It reads the partitions that the group assigns to it.
///
/// **Offset commits.** Calling [`poll`](Self::poll) again, or [`close`](Self::close), confirms that all records
/// returned by earlier calls are processed. With `auto_commit`, their offsets are committed by `poll` (when the
/// interval has passed, and when partitions are revoked) and by `close`. To commit manually, call
/// [`commit`](Self::commit) after processing: it commits the positions after all records returned so far.
/// Without `auto_commit`, `poll` releases revoked partitions without a commit.
///
/// **Guarantees.** The next member that gets a partition continues at its committed offset, so each record is
/// processed at least once. A record is processed again if a member ends, or loses the partition, between
/// processing and commit.
///
/// **Session timeout.** A member that sends no heartbeat for longer than its session timeout loses its
/// partitions. An offset commit for a partition that it no longer holds fails with `STALE_GENERATION` or
/// `UNKNOWN_MEMBER`, and is never retried under a new membership. The member joins the group again
/// automatically.
///
/// ```no_run
/// # use flotilla_client::*;
/// # async fn example(client: Client) -> Result<(), Box<dyn std::error::Error>> {
/// let topics = Subscription::Topics(vec![TopicName::parse("orders")?]);
/// let config = GroupConfig::new(GroupId::parse("billing")?, topics);
/// let mut consumer = client.group_consumer(config)?;
/// for _ in 0..1_000 {
///     for record in consumer.poll(100).await? {
///         println!("{}/{}: {:?}", record.partition, record.offset, record.value);
///     }
/// }
/// consumer.close().await?; // commits, and others get the partitions at once
/// # Ok(())
/// # }
/// ```
///
/// If it is dropped without [`close`](Self::close), its partitions are not read until the session timeout has
/// passed.
#[derive(Debug)]
pub struct GroupConsumer {
    core: Arc<Core>,
    config: GroupConfig,
    consumer: Consumer,
    holdings: Holdings,
    poll_monitor: Arc<PollMonitor>,
    commands: mpsc::Sender<Command>,
    view: watch::Receiver<SessionView>,
    session: AbortOnDropHandle<Result<(), ClientError>>,
    /// Whether the latest session state has been applied: revoked partitions are released, new ones are read.
    is_settled: bool,
    /// Time of the next automatic offset commit, if enabled.
    commit_at: Option<Instant>,
    /// When partitions that could not be read are tried again.
    try_again_at: Option<Instant>,
    /// Number of the last session failure that `poll` has returned.
    failures_returned: u64,
    missed: MissedLog,
}

impl GroupConsumer {
    pub(crate) fn start(core: Arc<Core>, config: GroupConfig) -> Result<Self, ClientError> {
        config.validate()?;
        let consumer = Consumer::start(Arc::clone(&core), config.consumer.clone())?;
        let poll_monitor = Arc::new(PollMonitor::new());
        let (commands, commands_taken) = mpsc::channel(COMMANDS_MAX);
        let (view_told, view) = watch::channel(SessionView::default());
        let session = Session::new(
            Arc::clone(&core),
            config.clone(),
            Arc::clone(&poll_monitor),
            commands_taken,
            view_told,
        );
        Ok(Self {
            commit_at: config.auto_commit.map(|interval| Instant::now() + interval),
            core,
            config,
            consumer,
            holdings: Holdings::default(),
            poll_monitor,
            commands,
            view,
            session: AbortOnDropHandle::new(tokio::spawn(session.run())),
            is_settled: true,
            try_again_at: None,
            failures_returned: 0,
            missed: MissedLog::default(),
        })
    }

    /// Returns up to `records_max` records of the assigned partitions. Waits for the first record, even while
    /// no partitions are assigned, and adds further records only if they are already available. This method is
    /// cancel-safe.
    ///
    /// After an error, call it again: most errors affect only one partition, which is retried later, or are
    /// temporary. Errors are permanent if the group refuses the member, for example because of an invalid
    /// pattern.
    pub async fn poll(&mut self, records_max: usize) -> Result<Vec<ConsumerRecord>, ClientError> {
        self.poll_boxed(records_max).await
    }

    fn poll_boxed(
        &mut self,
        records_max: usize,
    ) -> BoxFuture<'_, Result<Vec<ConsumerRecord>, ClientError>> {
        Box::pin(async move {
            let poll_monitor = Arc::clone(&self.poll_monitor);
            let _polling = poll_monitor.poll();
            // There will be no records until the assignment changes.
            let mut has_ended = false;
            loop {
                self.follow_session()?;
                if !self.is_settled {
                    self.give_up_revoked().await?;
                    self.begin_new().await?;
                    self.is_settled = true;
                }
                if self.commit_at.is_some_and(|at| at <= Instant::now()) {
                    self.commit_automatically().await?;
                }
                if records_max == 0 {
                    return Ok(Vec::new());
                }
                if (self.try_again_at)
                    .take_if(|at| *at <= Instant::now())
                    .is_some()
                {
                    self.consumer.try_failed_again();
                    has_ended = false;
                }
                tokio::select! {
                    biased;
                    changed = self.view.changed() => {
                        changed.map_err(|_| closed())?;
                        // Makes the next check see the change.
                        self.view.mark_changed();
                        has_ended = false;
                    }
                    records = self.consumer.poll(records_max), if !has_ended => {
                        match records {
                            Ok(records) if records.is_empty() => has_ended = true,
                            Ok(records) => return Ok(records),
                            Err(error) if self.skips_deleted(&error) => {}
                            Err(error) => {
                                self.note_failure();
                                return Err(error);
                            }
                        }
                    }
                    () = passed(self.commit_at) => {}
                    () = passed(self.try_again_at) => {}
                }
            }
        })
    }

    /// If the committed offset of a partition was deleted, continues at the log start offset.
    fn skips_deleted(&mut self, error: &ClientError) -> bool {
        let range = (error.code() == ErrorCode::OffsetOutOfRange)
            .then(|| error.clone().into_api_error().offsets())
            .flatten();
        let skipped = range.and_then(|range| {
            let (name, start) = self.consumer.skip_deleted(range.log_start)?;
            let end = range.log_start;
            Some(MissedRecords { name, start, end })
        });
        match skipped {
            Some(missed) => {
                self.missed.note(missed);
                true
            }
            None => false,
        }
    }

    /// Returns the records that were deleted before this member read them, since the last call. The member
    /// continues at the first available record.
    pub fn take_missed(&mut self) -> Vec<MissedRecords> {
        self.missed.take_unreported()
    }

    /// Schedules a retry of the failed partitions. No other member reads them while this one holds them.
    fn note_failure(&mut self) {
        if self.consumer.has_failed() {
            let pause = (self.config.consumer.retry_timeout / 4).min(TRY_AGAIN_MAX);
            self.try_again_at
                .get_or_insert_with(|| Instant::now() + pause);
        }
    }

    /// Commits the positions after all records that were returned so far.
    pub async fn commit(&mut self) -> Result<(), ClientError> {
        self.check_membership()?;
        self.commit_positions().await
    }

    /// Commits the given offsets, each of which is the offset of the next record to read. All partitions must
    /// be assigned to this member. Use it without `auto_commit`, which would also commit the current positions.
    pub async fn commit_offsets(
        &mut self,
        offsets: &BTreeMap<PartitionName, Offset>,
    ) -> Result<(), ClientError> {
        self.check_membership()?;
        let commits = offsets
            .iter()
            .map(|(name, offset)| {
                let partition = self.holdings.claim(name).ok_or_else(|| not_held(name))?;
                let offset = *offset;
                Ok(OffsetCommit { partition, offset })
            })
            .collect::<Result<_, ClientError>>()?;
        self.send_commits(commits).await
    }

    /// Returns the positions after all records that were returned so far, for a transaction. Add them to it before the next
    /// `poll`, which may release partitions. If the transaction aborts, this member does not return its records again:
    /// [`leave`](Self::leave), and create a new one. Requires that `auto_commit` is off.
    pub fn offsets(&mut self) -> Result<GroupOffsets, ClientError> {
        if self.config.auto_commit.is_some() {
            return Err(ClientError::invalid("transactions need auto_commit: None"));
        }
        self.check_membership()?;
        self.note_positions();
        let commits = self.holdings.uncommitted();
        let commits = commits.iter().map(|one| write_commit(one, &self.missed));
        let (group, member) = (&self.config.group, self.holdings.member());
        Ok(GroupOffsets::of_member(group, member, commits.collect()))
    }

    /// Returns the committed offsets of the assigned partitions.
    pub async fn committed(&self) -> Result<BTreeMap<PartitionName, Offset>, ClientError> {
        let held = self.assignment();
        if held.is_empty() {
            return Ok(BTreeMap::new());
        }
        let topics: BTreeSet<_> = held.iter().map(|name| name.topic.clone()).collect();
        let mut committed = self.ask_committed(topics).await?;
        let held = held.into_iter().filter_map(|name| {
            let committed = committed.remove(&name)?;
            let claim = self.holdings.claim(&name)?;
            (committed.topic_id == claim.topic_id).then_some((name, committed.offset))
        });
        Ok(held.collect())
    }

    /// Returns the assigned partitions, sorted by topic and partition.
    pub fn assignment(&self) -> Vec<PartitionName> {
        match self.check_membership() {
            Ok(()) => self.holdings.names().cloned().collect(),
            Err(_) => Vec::new(),
        }
    }

    /// Commits offsets if `auto_commit` is enabled, and leaves the group, so that the partitions are reassigned
    /// immediately. Leaves the group even if the commit fails.
    pub async fn close(mut self) -> Result<(), ClientError> {
        let committed = match self.config.auto_commit {
            Some(_) => self.commit().await,
            None => Ok(()),
        };
        committed.and(self.leave().await)
    }

    /// Leaves the group without an offset commit. The next members continue at the last committed offsets.
    pub async fn leave(self) -> Result<(), ClientError> {
        // Fails if the session has ended, and so has already left the group.
        drop(self.commands.send(Command::Leave).await);
        self.session.await.unwrap_or_else(|_| Err(closed()))
    }

    /// Applies the state of the session, and stops reading partitions that are no longer assigned.
    fn follow_session(&mut self) -> Result<(), ClientError> {
        // If the session has ended, the state must still be read: the group may have refused the member.
        if matches!(self.view.has_changed(), Ok(false)) {
            return Ok(());
        }
        self.is_settled = false;
        self.note_positions();
        let view = self.view.borrow_and_update().clone();
        let (membership, refusal) = match &view.state {
            MembershipState::Outside => (None, None),
            MembershipState::Member(membership) => (Some(membership.as_ref()), None),
            MembershipState::Refused(error) => (None, Some(error)),
        };
        for name in self.holdings.apply(membership) {
            self.consumer.unassign(&name.topic, name.partition);
        }
        if let Some(error) = refusal {
            return Err(error.clone());
        }
        match view.failure {
            Some(failure) if failure.number > self.failures_returned => {
                self.failures_returned = failure.number;
                Err(failure.error)
            }
            _ => Ok(()),
        }
    }

    /// Commits the processed records of revoked partitions, and then releases the partitions.
    async fn give_up_revoked(&mut self) -> Result<(), ClientError> {
        let revoked = self.holdings.revoked();
        let Some(member) = self.holdings.member().filter(|_| !revoked.is_empty()) else {
            return Ok(());
        };
        let member = member.clone();
        let committed = match self.config.auto_commit {
            Some(_) => self.commit_automatically().await,
            None => Ok(()),
        };
        // Released even if the commit failed. Otherwise no member could read the partitions, while releasing
        // them only causes some records to be processed again.
        let release = Command::Release {
            member,
            partitions: revoked.clone(),
        };
        // Fails if the session has ended, and so holds no partitions.
        drop(self.commands.send(release).await);
        self.holdings.forget(&revoked);
        committed
    }

    /// Looks up the start positions of newly assigned partitions, and starts reading them.
    async fn begin_new(&mut self) -> Result<(), ClientError> {
        let new = self.holdings.new_partitions();
        if new.is_empty() {
            return Ok(());
        }
        let topics: BTreeSet<_> = new.iter().map(|held| held.name.topic.clone()).collect();
        let committed = self.ask_committed(topics).await?;
        for held in new {
            let committed = committed
                .get(&held.name)
                .filter(|committed| committed.topic_id == held.topic_id)
                .map(|committed| committed.offset);
            let start = committed.map_or(self.config.start, OffsetSpec::Offset);
            let topic = (&held.name.topic, held.topic_id);
            self.consumer.assign_in(topic, held.name.partition, start);
            self.holdings.begin(&held.name, committed);
        }
        Ok(())
    }

    /// Commits processed records. If partitions were lost meanwhile, `poll` does not fail, because the session
    /// reports the same.
    async fn commit_automatically(&mut self) -> Result<(), ClientError> {
        let committed = self.commit_positions().await;
        let interval = self.config.auto_commit;
        self.commit_at = interval.map(|interval| Instant::now() + interval);
        match committed {
            Err(error) if is_loss(error.code()) => {
                warn!(group = %self.config.group, %error, "cannot commit offsets");
                Ok(())
            }
            committed => committed,
        }
    }

    async fn commit_positions(&mut self) -> Result<(), ClientError> {
        self.note_positions();
        self.send_commits(self.holdings.uncommitted()).await
    }

    fn send_commits(
        &mut self,
        commits: Vec<OffsetCommit>,
    ) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            let Some(member) = self.holdings.member().filter(|_| !commits.is_empty()) else {
                return Ok(());
            };
            let group = &self.config.group;
            let write = |commit| write_commit(commit, &self.missed);
            let request = commits.iter().map(write).collect();
            let deadline = self.deadline();
            let outcomes =
                offsets::commit(&self.core, group, Some(member), request, deadline).await?;
            let mut failure: Option<ClientError> = None;
            for (commit, outcome) in commits.iter().zip(outcomes) {
                match outcome {
                    Ok(()) => {
                        self.holdings.note_committed(commit);
                        self.missed.note_counted(&commit.partition.name);
                    }
                    // Lost partitions are handled by the session. Other errors are returned.
                    Err(error)
                        if failure
                            .as_ref()
                            .is_none_or(|failure| is_loss(failure.code())) =>
                    {
                        failure = Some(error);
                    }
                    Err(_) => {}
                }
            }
            failure.map_or(Ok(()), Err)
        })
    }

    async fn ask_committed(
        &self,
        topics: BTreeSet<TopicName>,
    ) -> Result<BTreeMap<PartitionName, offsets::CommittedOffset>, ClientError> {
        let topics: Vec<_> = topics.into_iter().collect();
        // The offsets of a copy could be older than those of the previous member.
        let core = self.core.with_confirmed_reads();
        offsets::committed(&core, &self.config.group, &topics, self.deadline()).await
    }

    /// Checks that the membership that was applied last is still the current one.
    fn check_membership(&self) -> Result<(), ClientError> {
        let Some(followed) = self.holdings.member() else {
            return Ok(());
        };
        match &self.view.borrow().state {
            MembershipState::Member(now) if now.member == *followed => Ok(()),
            MembershipState::Outside | MembershipState::Member(_) | MembershipState::Refused(_) => {
                let group = &self.config.group;
                let message = format!(
                    "member {followed} of group {group} has lost its partitions: they may have been reassigned"
                );
                Err(ApiError::new(ErrorCode::UnknownMember, message).into())
            }
        }
    }

    fn note_positions(&mut self) {
        let consumer = &self.consumer;
        self.holdings
            .note_positions(|name| consumer.position(&name.topic, name.partition));
    }

    /// The deadline for requests. After the session timeout, their result would be useless.
    fn deadline(&self) -> Instant {
        Instant::now() + self.config.session_timeout.min(self.core.config.deadline)
    }
}

/// Whether the error means that the partition is no longer assigned to the member, or was deleted.
fn is_loss(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::StaleGeneration
            | ErrorCode::UnknownGroup
            | ErrorCode::UnknownMember
            | ErrorCode::UnknownPartition
            | ErrorCode::UnknownTopic
    )
}

fn write_commit(commit: &OffsetCommit, missed: &MissedLog) -> v1::OffsetCommit {
    let OffsetCommit { partition, offset } = commit;
    v1::OffsetCommit {
        topic: partition.name.topic.to_string(),
        topic_id: partition.topic_id.get(),
        partition: partition.name.partition.get(),
        generation: partition.generation.get(),
        offset: offset.get(),
        metadata: String::new(),
        missed_records: missed.uncounted(&partition.name),
    }
}

fn not_held(name: &PartitionName) -> ClientError {
    let message = format!("{name} is not assigned to this member: it may have been reassigned");
    ApiError::new(ErrorCode::StaleGeneration, message).into()
}

fn closed() -> ClientError {
    ClientError::Closed {
        what: "group consumer",
        definite: true,
    }
}

async fn passed(at: Option<Instant>) {
    match at {
        Some(at) => sleep_until(at).await,
        None => std::future::pending().await,
    }
}
