//! The times of the last heartbeats of members and job owners, kept in memory by the leader of their
//! coordinator.

mod fields;

pub(crate) use fields::{read_client_name, read_session_timeout};

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use bytes::Bytes;
use flotilla_raft::Coordinator;
use flotilla_types::{
    Generation, GroupId, JobName, LeaderEpoch, MemberId, Principal, RaftGroupId, ServiceType,
};
use parking_lot::Mutex;
use tokio::time::Instant;

/// A membership or ownership that ends when it times out. Joining or acquiring again starts a new session
/// without any heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Session {
    Member {
        group: GroupId,
        member: MemberId,
        joined: u64,
    },
    Owner {
        job: JobName,
        acquired: u64,
    },
    /// The lease of an instance of a service.
    Instance {
        service: ServiceType,
        id: String,
        registered: u64,
    },
    /// A phase of the rebalance of a classic group. Heartbeats do not extend it.
    Phase {
        group: GroupId,
        step: u64,
    },
    /// The time in which a member of the consumer protocol must release partitions. Heartbeats do not extend it.
    Revocation {
        group: GroupId,
        member: MemberId,
        joined: u64,
        epoch: Generation,
    },
}

impl Session {
    fn job(&self) -> Option<&JobName> {
        match self {
            Self::Owner { job, .. } => Some(job),
            Self::Member { .. }
            | Self::Instance { .. }
            | Self::Phase { .. }
            | Self::Revocation { .. } => None,
        }
    }
}

#[derive(Default)]
pub(crate) struct Sessions {
    led: Mutex<HashMap<RaftGroupId, Led>>,
}

/// Identifies one leadership of a coordinator.
#[derive(Clone, Copy)]
pub(crate) struct CoordinatorEpoch {
    pub(crate) coordinator: RaftGroupId,
    pub(crate) epoch: LeaderEpoch,
}

/// The sessions of one leadership. Heartbeats of an earlier leadership are ignored, because the members sent
/// heartbeats to another leader in between.
struct Led {
    epoch: LeaderEpoch,
    heard: HashMap<Session, Instant>,
    /// The job owners that have timed out, until their end is applied.
    expiring: HashSet<Session>,
    /// The last report of each job owner.
    reports: HashMap<JobName, Bytes>,
    /// The last caller of each member with a pattern. Its rights decide what the pattern matches.
    callers: HashMap<Session, Principal>,
    /// The groups in which such a caller has become known or has changed.
    with_new_callers: HashSet<GroupId>,
}

/// A session in the coordinator's state, and its session timeout.
pub(crate) type Known = (Session, Duration);

impl CoordinatorEpoch {
    fn of(coordinator: &Coordinator) -> Self {
        Self {
            coordinator: coordinator.raft_group(),
            epoch: coordinator.leadership().epoch,
        }
    }
}

impl Sessions {
    fn note(&self, leadership: CoordinatorEpoch, session: Session, now: Instant) {
        let mut led = self.led.lock();
        let led = led_in(&mut led, leadership);
        led.heard.insert(session, now);
    }

    /// The sessions that have timed out. For a session without a heartbeat in this leadership, the time starts
    /// now.
    pub(crate) fn silent(
        &self,
        leadership: CoordinatorEpoch,
        known: Vec<Known>,
        now: Instant,
    ) -> Vec<Session> {
        let mut led = self.led.lock();
        let led = led_in(&mut led, leadership);
        let mut heard = std::mem::take(&mut led.heard);
        let mut silent = Vec::new();
        led.reports.retain(|job, _| {
            let mut owners = known.iter().filter_map(|(session, _)| session.job());
            owners.any(|owned| owned == job)
        });
        for (session, timeout) in known {
            let at = heard.remove(&session).unwrap_or(now);
            led.heard.insert(session.clone(), at);
            if now.saturating_duration_since(at) >= timeout || led.expiring.contains(&session) {
                silent.push(session);
            }
        }
        led.callers
            .retain(|session, _| led.heard.contains_key(session));
        let owners = silent.iter().filter(|session| session.job().is_some());
        led.expiring = owners.cloned().collect();
        silent
    }

    /// Whether this job owner has timed out. No heartbeat changes that, because its end may already be proposed.
    pub(crate) fn is_expiring(&self, coordinator: &Coordinator, session: &Session) -> bool {
        let led = CoordinatorEpoch::of(coordinator);
        led_in(&mut self.led.lock(), led).expiring.contains(session)
    }

    /// Removes coordinators that this node no longer leads.
    pub(crate) fn keep_led(&self, is_led: impl Fn(RaftGroupId) -> bool) {
        self.led
            .lock()
            .retain(|coordinator, _| is_led(*coordinator));
    }

    /// Records a heartbeat of this session.
    pub(crate) fn note_heartbeat(&self, coordinator: &Coordinator, session: Session) {
        let led = CoordinatorEpoch::of(coordinator);
        self.note(led, session, Instant::now());
    }

    /// Records on whose behalf a member of this group acts.
    pub(crate) fn note_caller(
        &self,
        coordinator: &Coordinator,
        group: &GroupId,
        session: Session,
        caller: &Principal,
    ) {
        let led = CoordinatorEpoch::of(coordinator);
        let mut sessions = self.led.lock();
        let led = led_in(&mut sessions, led);
        if led.callers.get(&session) != Some(caller) {
            led.callers.insert(session, caller.clone());
            led.with_new_callers.insert(group.clone());
        }
    }

    /// `None` until the member has called this leader.
    pub(crate) fn caller(&self, coordinator: &Coordinator, session: &Session) -> Option<Principal> {
        let led = CoordinatorEpoch::of(coordinator);
        let mut sessions = self.led.lock();
        led_in(&mut sessions, led).callers.get(session).cloned()
    }

    /// The groups whose callers have changed since the last call.
    pub(crate) fn take_with_new_callers(&self, coordinator: &Coordinator) -> HashSet<GroupId> {
        let led = CoordinatorEpoch::of(coordinator);
        let mut sessions = self.led.lock();
        std::mem::take(&mut led_in(&mut sessions, led).with_new_callers)
    }

    /// Stores the report of a job owner, for the list of jobs.
    pub(crate) fn note_report(&self, coordinator: &Coordinator, job: JobName, report: Bytes) {
        let led = CoordinatorEpoch::of(coordinator);
        let mut sessions = self.led.lock();
        led_in(&mut sessions, led).reports.insert(job, report);
    }

    /// The reports that this node has received since it became leader of the coordinator.
    pub(crate) fn reports(&self, coordinator: &Coordinator) -> HashMap<JobName, Bytes> {
        let led = CoordinatorEpoch::of(coordinator);
        let mut sessions = self.led.lock();
        led_in(&mut sessions, led).reports.clone()
    }
}

fn led_in(led: &mut HashMap<RaftGroupId, Led>, leadership: CoordinatorEpoch) -> &mut Led {
    let epoch = leadership.epoch;
    let known = led.entry(leadership.coordinator).or_insert_with(|| Led {
        epoch,
        heard: HashMap::new(),
        expiring: HashSet::new(),
        reports: HashMap::new(),
        callers: HashMap::new(),
        with_new_callers: HashSet::new(),
    });
    if known.epoch != epoch {
        known.epoch = epoch;
        known.heard.clear();
        known.expiring.clear();
        known.reports.clear();
        known.callers.clear();
    }
    known
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);
    const COORDINATOR: RaftGroupId = RaftGroupId::new(5);

    fn led_in_epoch(epoch: u64) -> CoordinatorEpoch {
        CoordinatorEpoch {
            coordinator: COORDINATOR,
            epoch: LeaderEpoch::new(epoch),
        }
    }

    fn member(name: &str) -> Session {
        Session::Member {
            group: GroupId::parse("billing").unwrap(),
            member: MemberId::parse(name).unwrap(),
            joined: 1,
        }
    }

    fn owner(acquired: u64) -> Session {
        let job = JobName::parse("export").unwrap();
        Session::Owner { job, acquired }
    }

    fn silent(sessions: &Sessions, epoch: u64, names: &[&str], now: Instant) -> Vec<Session> {
        let known = names.iter().map(|name| (member(name), TIMEOUT));
        sessions.silent(led_in_epoch(epoch), known.collect(), now)
    }

    #[test]
    fn member_expires_after_session_timeout() {
        let sessions = Sessions::default();
        let start = Instant::now();
        sessions.note(led_in_epoch(1), member("a"), start);
        sessions.note(led_in_epoch(1), member("b"), start + TIMEOUT / 2);
        assert!(silent(&sessions, 1, &["a", "b"], start + TIMEOUT / 2).is_empty());
        assert_eq!(
            silent(&sessions, 1, &["a", "b"], start + TIMEOUT),
            [member("a")]
        );
    }

    #[test]
    fn late_renewal_does_not_save_an_owner() {
        let sessions = Sessions::default();
        let start = Instant::now();
        let silent =
            || sessions.silent(led_in_epoch(1), vec![(owner(1), TIMEOUT)], start + TIMEOUT);
        sessions.note(led_in_epoch(1), owner(1), start);
        assert_eq!(silent(), [owner(1)]);
        sessions.note(led_in_epoch(1), owner(1), start + TIMEOUT);
        assert_eq!(silent(), [owner(1)]);
    }

    #[test]
    fn new_leader_restarts_session_timeouts() {
        let sessions = Sessions::default();
        let start = Instant::now();
        sessions.note(led_in_epoch(1), member("a"), start);
        let elected = start + TIMEOUT * 2;
        assert!(silent(&sessions, 2, &["a"], elected).is_empty());
        assert!(silent(&sessions, 2, &["a"], elected + TIMEOUT / 2).is_empty());
        assert_eq!(
            silent(&sessions, 2, &["a"], elected + TIMEOUT),
            [member("a")]
        );
    }

    #[test]
    fn heartbeats_of_former_members_are_dropped() {
        let sessions = Sessions::default();
        let start = Instant::now();
        sessions.note(led_in_epoch(1), member("a"), start);
        assert!(silent(&sessions, 1, &[], start).is_empty());
        assert!(
            silent(&sessions, 1, &["a"], start + TIMEOUT).is_empty(),
            "it joined anew"
        );
    }

    #[test]
    fn acquiring_again_restarts_session_timeout() {
        let sessions = Sessions::default();
        let start = Instant::now();
        let led = led_in_epoch(1);
        sessions.note(led, owner(1), start);
        let silent = |acquired, now| {
            let known = vec![(owner(acquired), TIMEOUT), (member("a"), TIMEOUT * 9)];
            sessions.silent(led, known, now)
        };
        assert_eq!(silent(1, start + TIMEOUT), [owner(1)]);
        assert!(silent(2, start + TIMEOUT).is_empty());
        assert_eq!(silent(2, start + TIMEOUT * 2), [owner(2)]);
    }
}
