//! The task that maintains a group membership: it joins the group and then sends heartbeats.
//!
//! ```text
//!             ┌───────────── the coordinator does not know the member ─────────────┐
//!             ▼                                                                    │
//!   (start) Join ──────────────────────────▶ Heartbeats ───────────────────────────┘
//!             ▲                                  │ poll is not called
//!             └──────── poll is called ───────  Away
//! ```
//!
//! The session reports the partitions that the member holds. It must never report a partition that may have
//! been reassigned. Therefore, a member that cannot reach the coordinator for the session timeout holds no
//! partitions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_types::{ErrorCode, MemberId};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use tracing::{debug, info, warn};

use super::assignment::{Assignment, HeldPartition};
use super::config::GroupConfig;
use super::holdings::Membership;
use super::poll_monitor::PollMonitor;
use crate::ClientError;
use crate::awake::AwakeClock;
use crate::backoff::Backoff;
use crate::core::{Core, Repeat};
use crate::identity::new_identity;

/// Timeout of a heartbeat in addition to its wait time.
const HEARTBEAT_GRACE: Duration = Duration::from_secs(2);

/// The state that the session reports to the consumer.
#[derive(Clone, Debug, Default)]
pub(super) struct SessionView {
    pub(super) state: MembershipState,
    /// Set if the coordinator was unreachable for a whole session timeout. The session continues to retry.
    pub(super) failure: Option<CoordinatorError>,
}

#[derive(Clone, Debug, Default)]
pub(super) enum MembershipState {
    /// The member holds no partitions.
    #[default]
    Outside,
    Member(Arc<Membership>),
    /// The group has refused the member. The session has ended.
    Refused(ClientError),
}

#[derive(Clone, Debug)]
pub(super) struct CoordinatorError {
    /// Increases with each failure.
    pub(super) number: u64,
    pub(super) error: ClientError,
}

/// Commands from the consumer.
#[derive(Debug)]
pub(super) enum Command {
    /// The member has stopped reading these partitions.
    Release {
        member: MemberId,
        partitions: Vec<HeldPartition>,
    },
    /// Leave the group and end.
    Leave,
}

pub(super) struct Session {
    core: Arc<Core>,
    config: GroupConfig,
    poll_monitor: Arc<PollMonitor>,
    commands: mpsc::Receiver<Command>,
    view: watch::Sender<SessionView>,
    /// Number of failed attempts. Each attempt goes to another node.
    failures: usize,
    /// The value of `failures` when the coordinator last responded.
    failures_at_contact: usize,
    backoff: Backoff,
    /// When the session last had contact with the coordinator (measured from the request), or last gave up its
    /// partitions.
    quiet_since: Instant,
    clock: AwakeClock,
    /// When the session last had contact with the coordinator or reported a failure, by the clock that excludes
    /// pauses of this process. After a pause, the membership may be lost, but the coordinator still gets time
    /// to respond.
    waiting_since: Duration,
    errors_reported: u64,
}

/// The state of a membership.
struct Heartbeats {
    member: MemberId,
    session_timeout: Duration,
    assignment: Assignment,
    to_release: BTreeSet<HeldPartition>,
    /// The session timeout has passed without contact, so the partitions may have been reassigned.
    is_lost: bool,
}

/// Why a membership has ended.
enum Ended {
    /// The coordinator has removed the member.
    Expelled,
    Idle,
    /// The consumer is closed.
    Closed,
}

enum Event {
    Command(Option<Command>),
    Idle,
    Silence,
    Response(Result<Assignment, ApiError>),
}

impl Session {
    pub(super) fn new(
        core: Arc<Core>,
        config: GroupConfig,
        poll_monitor: Arc<PollMonitor>,
        commands: mpsc::Receiver<Command>,
        view: watch::Sender<SessionView>,
    ) -> Self {
        Self {
            backoff: Backoff::new(&core.config),
            core,
            config,
            poll_monitor,
            commands,
            view,
            failures: 0,
            failures_at_contact: 0,
            quiet_since: Instant::now(),
            clock: AwakeClock::start(),
            waiting_since: Duration::ZERO,
            errors_reported: 0,
        }
    }

    /// Runs until the consumer is closed or refused. Returns the outcome of leaving the group.
    pub(super) async fn run(mut self) -> Result<(), ClientError> {
        loop {
            let mut heartbeats = match self.join().await {
                Ok(Some(heartbeats)) => heartbeats,
                Ok(None) => return Ok(()),
                Err(refusal) => {
                    self.set_state(MembershipState::Refused(refusal));
                    return Ok(());
                }
            };
            let ended = self.beat(&mut heartbeats).await;
            let ended_at = Instant::now();
            if !matches!(ended, Ended::Closed) {
                self.set_state(MembershipState::Outside);
            }
            let group = &self.config.group;
            match ended {
                Ended::Expelled => {
                    warn!(%group, member = %heartbeats.member, "the group has removed this member: joining again");
                }
                Ended::Idle => {
                    warn!(%group, member = %heartbeats.member, "the application does not call poll: leaving the group");
                    if let Err(error) = self.leave(&heartbeats).await {
                        debug!(%error, "cannot leave the group: the membership ends with its session timeout");
                    }
                    if !self.wait_for_poll(ended_at).await {
                        return Ok(());
                    }
                }
                Ended::Closed => return self.leave(&heartbeats).await,
            }
        }
    }

    /// Joins as a new member, and retries until it succeeds. `None` if the consumer was closed meanwhile.
    async fn join(&mut self) -> Result<Option<Heartbeats>, ClientError> {
        self.note_contact(Instant::now());
        let member = new_identity();
        loop {
            let began = Instant::now();
            match self.join_once(&member).await {
                Ok(heartbeats) => {
                    info!(group = %self.config.group, member = %heartbeats.member, "joined");
                    self.note_contact(began);
                    self.backoff.reset();
                    self.publish(&heartbeats);
                    return Ok(Some(heartbeats));
                }
                // The member may have joined and timed out before the response arrived.
                Err(error) if !error.is_retryable() && !is_expulsion(error.code()) => {
                    return Err(error);
                }
                Err(error) => {
                    self.report_lasting_error(self.config.session_timeout, error.into_api_error());
                }
            }
            self.backoff.pause().await;
            // A new membership has no partitions to release.
            while let Ok(command) = self.commands.try_recv() {
                if matches!(command, Command::Leave) {
                    return Ok(None);
                }
            }
        }
    }

    async fn join_once(&mut self, member: &MemberId) -> Result<Heartbeats, ClientError> {
        let request = v1::JoinGroupRequest {
            group_id: self.config.group.to_string(),
            member_id: member.to_string(),
            client_name: self.config.client_name.clone(),
            subscription: Some(self.config.subscription.write()),
            session_timeout_ms: self.config.session_timeout.as_millis() as u32,
            start: Some(self.config.start.into()),
        };
        let timeout = self.core.config.attempt_timeout;
        let response = self.core.attempt_nth(self.failures, timeout, request).await;
        let response = response.inspect_err(|_| self.failures += 1)?;
        let session_timeout = Duration::from_millis(response.session_timeout_ms.into());
        Ok(Heartbeats {
            member: member.clone(),
            session_timeout: if session_timeout.is_zero() {
                self.config.session_timeout
            } else {
                session_timeout
            },
            assignment: Assignment::read(response.assignment)?,
            to_release: BTreeSet::new(),
            is_lost: false,
        })
    }

    /// Sends heartbeats until the membership ends.
    async fn beat(&mut self, heartbeats: &mut Heartbeats) -> Ended {
        let mut has_failed = false;
        loop {
            let sent_at = Instant::now();
            let lost_at = self.quiet_since + heartbeats.session_timeout;
            let request = heartbeats.heartbeat(&self.config, has_failed);
            let wait = Duration::from_millis(request.max_wait_ms.into());
            // Leaves time for a third attempt before the session times out, after two nodes that do not
            // respond.
            let timeout = wait + HEARTBEAT_GRACE.min(heartbeats.session_timeout / 8);
            let sent = self.core.attempt_nth(self.failures, timeout, request);
            let event = tokio::select! {
                biased;
                command = self.commands.recv() => Event::Command(command),
                () = self.poll_monitor.idle_for(self.config.poll_interval_max) => Event::Idle,
                response = sent => Event::Response(response.and_then(read_heartbeat)),
                () = sleep_until(lost_at) => Event::Silence,
            };
            match event {
                Event::Command(Some(Command::Release { member, partitions })) => {
                    if member == heartbeats.member {
                        // Revoked partitions may have been assigned again meanwhile. Those are read again.
                        let revoked = &heartbeats.assignment.revoked;
                        let released = partitions.into_iter();
                        (heartbeats.to_release)
                            .extend(released.filter(|partition| revoked.contains(partition)));
                    }
                }
                Event::Command(Some(Command::Leave) | None) => return Ended::Closed,
                Event::Idle => return Ended::Idle,
                Event::Silence => {
                    self.failures += 1;
                    has_failed = true;
                    let silent = ApiError::new(ErrorCode::Timeout, "no node answers");
                    self.on_silence(heartbeats, silent);
                }
                Event::Response(Ok(assignment)) => {
                    has_failed = false;
                    self.note_contact(sent_at);
                    self.on_heartbeat(heartbeats, assignment);
                }
                Event::Response(Err(error)) if is_expulsion(error.code) => return Ended::Expelled,
                Event::Response(Err(error)) => {
                    debug!(code = %error.code, message = error.message, "heartbeat failed");
                    self.failures += 1;
                    has_failed = true;
                    self.on_silence(heartbeats, error);
                    self.backoff.pause().await;
                }
            }
        }
    }

    /// Processes a response: the releases of the request have arrived, and the assignment may have changed.
    fn on_heartbeat(&mut self, heartbeats: &mut Heartbeats, assignment: Assignment) {
        self.backoff.reset();
        heartbeats.to_release.clear();
        let was_lost = std::mem::take(&mut heartbeats.is_lost);
        if was_lost || assignment.version != heartbeats.assignment.version {
            heartbeats.assignment = assignment;
            self.publish(heartbeats);
        }
    }

    /// Gives up the partitions if the session timeout has passed.
    fn on_silence(&mut self, heartbeats: &mut Heartbeats, error: ApiError) {
        self.report_lasting_error(heartbeats.session_timeout, error);
        if self.quiet_since.elapsed() < heartbeats.session_timeout {
            return;
        }
        self.quiet_since = Instant::now();
        if !std::mem::replace(&mut heartbeats.is_lost, true) {
            warn!(
                group = %self.config.group,
                "the coordinator is unreachable: this member's partitions may have been reassigned"
            );
            self.set_state(MembershipState::Outside);
        }
    }

    /// Records that the coordinator has responded to a request that was sent at this time.
    fn note_contact(&mut self, asked_at: Instant) {
        self.quiet_since = asked_at;
        self.failures_at_contact = self.failures;
        self.waiting_since = self.clock.now().saturating_sub(asked_at.elapsed());
    }

    /// Reports a failure to the consumer if it has lasted for this long.
    fn report_lasting_error(&mut self, timeout: Duration, last: ApiError) {
        let waited = self.clock.now().saturating_sub(self.waiting_since);
        // The node that misses the majority may be cut off itself.
        let asked = self.failures - self.failures_at_contact;
        let has_asked_all = asked >= self.core.metadata.addresses().len();
        let is_early = has_asked_all && waited >= self.core.timeout_after(&last, timeout);
        if waited < timeout && !is_early {
            return;
        }
        self.waiting_since = self.clock.now();
        self.errors_reported += 1;
        let failure = CoordinatorError {
            number: self.errors_reported,
            error: ClientError::GaveUp {
                waited,
                definite: true,
                last,
            },
        };
        self.view.send_modify(|view| view.failure = Some(failure));
    }

    fn publish(&self, heartbeats: &Heartbeats) {
        self.set_state(MembershipState::Member(Arc::new(Membership {
            member: heartbeats.member.clone(),
            assignment: heartbeats.assignment.clone(),
        })));
    }

    fn set_state(&self, state: MembershipState) {
        self.view.send_modify(|view| view.state = state);
    }

    /// Returns false if the consumer was closed meanwhile.
    async fn wait_for_poll(&mut self, since: Instant) -> bool {
        loop {
            tokio::select! {
                () = self.poll_monitor.polled_after(since) => return true,
                command = self.commands.recv() => match command {
                    Some(Command::Release { .. }) => {}
                    Some(Command::Leave) | None => return false,
                },
            }
        }
    }

    /// Leaves the group, so that the partitions are reassigned immediately. The call is idempotent.
    async fn leave(&self, heartbeats: &Heartbeats) -> Result<(), ClientError> {
        let request = v1::LeaveGroupRequest {
            group_id: self.config.group.to_string(),
            member_id: heartbeats.member.to_string(),
        };
        // After this time the membership has ended anyway.
        let timeout = heartbeats.session_timeout.min(self.core.config.deadline);
        let deadline = Instant::now() + timeout;
        match self
            .core
            .call_until(deadline, Repeat::Always, request)
            .await
        {
            Err(error) if !is_expulsion(error.code()) => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

impl Heartbeats {
    fn heartbeat(&self, config: &GroupConfig, is_urgent: bool) -> v1::HeartbeatRequest {
        let max_wait = self.session_timeout / 3;
        let releases = self.to_release.iter();
        v1::HeartbeatRequest {
            group_id: config.group.to_string(),
            member_id: self.member.to_string(),
            // After a failure, a quick response matters more than a wait for changes.
            known_version: if is_urgent {
                0
            } else {
                self.assignment.version
            },
            max_wait_ms: max_wait.as_millis() as u32,
            released: releases.map(HeldPartition::write).collect(),
        }
    }
}

fn read_heartbeat(response: v1::HeartbeatResponse) -> Result<Assignment, ApiError> {
    Assignment::read(response.assignment).map_err(ClientError::into_api_error)
}

/// The membership has ended.
fn is_expulsion(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::UnknownGroup | ErrorCode::UnknownMember)
}
