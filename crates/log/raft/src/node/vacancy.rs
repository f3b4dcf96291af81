//! When a replica gives its leader up, and when it tries again after a campaign. This reads no clock.

use std::time::Duration;

use tokio::time::Instant;

use super::campaign::{CampaignOutcome, Failures};

/// What a replica knows of its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Contact {
    /// The leader has stepped down, or there is no other voter.
    Vacant { since: Instant },
    /// An election may be in progress.
    NoLeader { heard_at: Instant },
    /// The node of the leader answers pings, so its heartbeats may be left out or late.
    NodeResponds { heard_at: Instant },
    /// Only the messages of the group count.
    Silent { since: Instant },
}

/// How long a replica waits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Patience {
    pub(super) election: Duration,
    pub(super) lease: Duration,
    /// In addition to the lease, for a leader whose node responds.
    pub(super) grace: Duration,
}

/// The search of one replica for a leader.
#[derive(Default)]
pub(super) struct Vacancy {
    state: State,
    failures: Failures,
    /// Set by a campaign, until there is a leader.
    retry_at: Option<Instant>,
}

#[derive(Clone, Copy, Default)]
enum State {
    /// There is a leader, or another replica is being elected.
    #[default]
    Waiting,
    /// The replicas stand in turn from this time on.
    Open { since: Instant },
}

impl Contact {
    /// When the replica gives up waiting for a leader, unless it hears of one before.
    pub(super) fn lost_at(self, patience: Patience) -> Instant {
        match self {
            Self::Vacant { since } => since,
            Self::NoLeader { heard_at } => heard_at + patience.election,
            Self::NodeResponds { heard_at } => heard_at + patience.lease + patience.grace,
            Self::Silent { since } => since + patience.lease,
        }
    }
}

impl Vacancy {
    pub(super) fn note_leader(&mut self) {
        *self = Self::default();
    }

    /// Another replica stands. If it fails too, the earlier failures still count.
    pub(super) fn note_election(&mut self) {
        self.state = State::Waiting;
    }

    /// Returns when the vacancy was first noticed. Further pauses do not move that time, so a starved node still stands.
    pub(super) fn begin(&mut self, noticed_at: Instant) -> Instant {
        let since = self.since().unwrap_or(noticed_at);
        self.state = State::Open { since };
        since
    }

    pub(super) fn note_campaign(
        &mut self,
        outcome: CampaignOutcome,
        now: Instant,
        interval: Duration,
    ) {
        self.failures.note(outcome);
        self.retry_at = Some(now + interval * self.failures.pause());
    }

    pub(super) const fn since(&self) -> Option<Instant> {
        match self.state {
            State::Waiting => None,
            State::Open { since } => Some(since),
        }
    }

    pub(super) const fn failures(&self) -> Failures {
        self.failures
    }

    pub(super) const fn retry_at(&self) -> Option<Instant> {
        self.retry_at
    }

    pub(super) const fn has_campaigned(&self) -> bool {
        self.retry_at.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn only_a_leader_whose_node_responds_gets_more_than_its_lease() {
        let now = Instant::now();
        let patience = Patience {
            election: SECOND,
            lease: 2 * SECOND,
            grace: 4 * SECOND,
        };
        for (contact, seconds) in [
            (Contact::Vacant { since: now }, 0),
            (Contact::NoLeader { heard_at: now }, 1),
            (Contact::Silent { since: now }, 2),
            (Contact::NodeResponds { heard_at: now }, 6),
        ] {
            assert_eq!(
                contact.lost_at(patience),
                now + seconds * SECOND,
                "{contact:?}"
            );
        }
    }

    #[test]
    fn vacancy_keeps_its_beginning_until_another_replica_stands() {
        let now = Instant::now();
        let mut vacancy = Vacancy::default();
        assert_eq!(vacancy.begin(now), now);
        assert_eq!(vacancy.begin(now + SECOND), now);
        vacancy.note_election();
        assert_eq!(vacancy.begin(now + SECOND), now + SECOND);
    }

    #[test]
    fn pause_after_failed_campaigns_grows_until_there_is_a_leader() {
        let now = Instant::now();
        let mut vacancy = Vacancy::default();
        let fail = |vacancy: &mut Vacancy| {
            vacancy.note_campaign(CampaignOutcome::NoSupport, now, SECOND);
            vacancy.retry_at()
        };
        let first = fail(&mut vacancy);
        vacancy.note_election();
        assert!(fail(&mut vacancy) > first);
        vacancy.note_leader();
        assert!(!vacancy.has_campaigned());
        assert_eq!(fail(&mut vacancy), first);
    }
}
