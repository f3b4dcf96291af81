//! Kafka's classic group protocol. All members join a generation, and one of them, the group leader, assigns the work.
//!
//! ```text
//!   first member ──► Gathering ── time is over ─────────────► Syncing ── the group leader assigns ──► Stable
//!                    Joining ──── all have joined, or ──────►    │                                      │
//!                       ▲         time is over                   │                                      │
//!                       └───────── a member joins, leaves or changes its metadata ──────────────────────┘
//! ```
//!
//! A generation begins with `Syncing`. Cooperative rebalancing needs no rule here: the members do it in two generations.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use flotilla_types::MemberId;
use minicbor::{Decode, Encode};

use super::apply::Applied;
use super::{
    Applicant, AssignmentProtocol, ClassicMember, ClassicShare, GroupProtocol, KafkaRejection,
    MemberClaim, Role, stored,
};
use crate::groups::{Group, Member};
use crate::limits::GROUP_METADATA_BYTES_MAX;

/// How long a new group waits for further members, so that members which start together need only one rebalance.
const GATHERING_MS: u32 = 250;

/// The state of a classic group.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Classic {
    /// `consumer`, or for example `connect`.
    #[n(0)]
    pub protocol_type: String,
    /// The assignment protocol of the current generation.
    #[n(1)]
    pub protocol: Option<String>,
    #[cbor(n(2), with = "stored")]
    pub leader: Option<MemberId>,
    #[n(3)]
    pub phase: Phase,
    /// Changes whenever the time for a phase begins.
    #[n(4)]
    pub step: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Phase {
    #[n(0)]
    Gathering,
    #[n(1)]
    Joining,
    #[n(2)]
    Syncing,
    #[n(3)]
    Stable,
}

impl Phase {
    /// Whether members must join the next generation.
    pub const fn collects_members(self) -> bool {
        matches!(self, Self::Gathering | Self::Joining)
    }
}

impl Group {
    pub fn classic(&self) -> Option<&Classic> {
        match &self.protocol {
            GroupProtocol::Classic(classic) => Some(classic),
            GroupProtocol::Flotilla | GroupProtocol::Consumer => None,
        }
    }

    /// Checks that a request comes from a member of the current generation.
    pub fn classic_member(
        &self,
        claim: &MemberClaim,
    ) -> Result<(&Classic, &ClassicMember), KafkaRejection> {
        let member = self.kafka_member(&claim.member, claim.instance.as_deref())?;
        let found = self.classic().zip(member.classic());
        let found = found.ok_or(KafkaRejection::UnknownMember)?;
        if claim.generation != self.generation {
            return Err(KafkaRejection::IllegalGeneration);
        }
        Ok(found)
    }

    /// The step of a rebalance in progress, and the milliseconds after which it must be ended.
    pub fn phase_limit(&self) -> Option<(u64, u32)> {
        let classic = self.classic()?;
        let members = self.members.values().flat_map(|member| &member.kafka);
        let longest_ms = members.map(|member| member.rebalance_timeout_ms).max()?;
        match classic.phase {
            Phase::Gathering => Some((classic.step, GATHERING_MS)),
            Phase::Joining | Phase::Syncing => Some((classic.step, longest_ms)),
            Phase::Stable => None,
        }
    }

    pub(super) fn join_classic(
        &mut self,
        applicant: &Applicant,
        protocol_type: &str,
        protocols: &[AssignmentProtocol],
        joins: &mut u64,
    ) -> Applied {
        let is_same_type = self
            .classic()
            .is_some_and(|classic| classic.protocol_type == protocol_type);
        if !is_same_type && !self.members.is_empty() {
            return Err(KafkaRejection::InconsistentProtocol);
        }
        let predecessor = self.predecessor(applicant)?;
        let predecessor = predecessor.as_ref();
        self.check_protocols(predecessor, protocols)?;
        if self.members.is_empty() {
            self.protocol = GroupProtocol::Classic(Classic {
                protocol_type: protocol_type.to_owned(),
                protocol: None,
                leader: None,
                phase: Phase::Gathering,
                step: self
                    .classic()
                    .map_or(0, |classic| classic.step.wrapping_add(1)),
            });
        }
        let kept = predecessor.and_then(|id| self.kept_assignment(id, applicant, protocols));
        let is_waiting = kept.is_none();
        let role = Role::Classic(ClassicMember {
            protocols: protocols.to_vec(),
            is_waiting,
            assignment: kept.unwrap_or_default(),
        });
        self.admit(applicant, predecessor, role, joins);
        if let GroupProtocol::Classic(classic) = &mut self.protocol
            && classic.leader.as_ref() == predecessor
        {
            classic.leader = Some(applicant.member.clone());
        }
        if is_waiting {
            self.rebalance_classic();
        }
        Ok(())
    }

    pub(super) fn assign_classic(
        &mut self,
        claim: &MemberClaim,
        shares: &[ClassicShare],
    ) -> Applied {
        let (classic, _) = self.classic_member(claim)?;
        if classic.phase != Phase::Syncing || classic.leader.as_ref() != Some(&claim.member) {
            return Ok(());
        }
        let shares: BTreeMap<_, _> = shares.iter().map(|share| (&share.member, share)).collect();
        // An assignor may give a partition to several members. It is then shown for the first one.
        let mut taken = BTreeSet::new();
        for (id, member) in &mut self.members {
            let share = shares.get(id);
            let partitions = share.iter().flat_map(|share| &share.partitions);
            let partitions = partitions.filter(|partition| taken.insert(**partition));
            member.held = partitions.map(|of| (*of, self.generation)).collect();
            if let Some(member) = member.classic_mut() {
                member.assignment = share
                    .map(|share| share.assignment.clone())
                    .unwrap_or_default();
            }
        }
        self.enter(Phase::Stable);
        Ok(())
    }

    /// Goes on without the members that are late. Static members stay until their sessions end.
    pub(super) fn end_phase(&mut self, step: u64) -> Applied {
        let classic = self.classic().filter(|classic| classic.step == step);
        let classic = classic.ok_or(KafkaRejection::IllegalGeneration)?;
        match (classic.phase, classic.leader.clone()) {
            (Phase::Gathering | Phase::Joining, _) => {
                self.members
                    .retain(|_, member| is_waiting(member) || member.instance().is_some());
                self.membership_version += 1;
                self.begin_generation();
            }
            (Phase::Syncing, Some(leader)) => {
                self.remove_member(&leader);
            }
            (Phase::Syncing | Phase::Stable, _) => {}
        }
        Ok(())
    }

    /// Begins or continues a rebalance after a change of the members. Has no effect on groups with other protocols.
    pub(in crate::groups) fn rebalance_classic(&mut self) {
        match self.classic().map(|classic| classic.phase) {
            None | Some(Phase::Gathering) => return,
            Some(Phase::Syncing | Phase::Stable) => self.enter(Phase::Joining),
            Some(Phase::Joining) => {}
        }
        if self.members.values().all(is_waiting) {
            self.begin_generation();
        }
    }

    /// All members must have an assignment protocol in common, and their metadata must fit into one response.
    fn check_protocols(
        &self,
        predecessor: Option<&MemberId>,
        protocols: &[AssignmentProtocol],
    ) -> Applied {
        let others = self
            .members
            .iter()
            .filter(|(id, _)| Some(*id) != predecessor);
        let others: Vec<_> = others.filter_map(|(_, member)| member.classic()).collect();
        if first_common(protocols, &others).is_none() {
            return Err(KafkaRejection::InconsistentProtocol);
        }
        let all = others
            .iter()
            .flat_map(|other| &other.protocols)
            .chain(protocols);
        let bytes: usize = all.map(|one| one.name.len() + one.metadata.len()).sum();
        if bytes > GROUP_METADATA_BYTES_MAX {
            return Err(KafkaRejection::GroupFull);
        }
        Ok(())
    }

    /// The assignment with which an applicant can stay in the current generation. `None` if it needs a rebalance.
    fn kept_assignment(
        &self,
        predecessor: &MemberId,
        applicant: &Applicant,
        protocols: &[AssignmentProtocol],
    ) -> Option<Bytes> {
        let (classic, member) = (self.classic()?, self.members.get(predecessor)?);
        let before = member.classic()?;
        let is_restart = *predecessor != applicant.member;
        let stays = match classic.phase {
            Phase::Gathering | Phase::Joining => false,
            // The group leader computes an assignment for the ids that it was told.
            Phase::Syncing => !is_restart && before.protocols == protocols,
            // The metadata of a restarted member differs anyway, because it no longer lists any partitions.
            Phase::Stable if is_restart => {
                let names = protocols.iter().map(|one| &one.name);
                names.eq(before.protocols.iter().map(|one| &one.name))
                    && member.subscription == applicant.subscription
            }
            // The group leader joins again when a topic has new partitions.
            Phase::Stable => {
                before.protocols == protocols && classic.leader.as_ref() != Some(predecessor)
            }
        };
        stays.then(|| before.assignment.clone())
    }

    fn begin_generation(&mut self) {
        let leader = self.classic().and_then(|classic| classic.leader.as_ref());
        let mut candidates = leader.into_iter().chain(self.members.keys());
        let leader = candidates
            .find(|id| self.members.get(*id).is_some_and(is_waiting))
            .cloned();
        if leader.is_none() {
            return self.enter(Phase::Joining);
        }
        let protocol = self.preferred_protocol();
        if let GroupProtocol::Classic(classic) = &mut self.protocol {
            (classic.leader, classic.protocol) = (leader, protocol);
        }
        for member in self.members.values_mut().filter_map(Member::classic_mut) {
            member.is_waiting = false;
        }
        self.next_generation();
        self.enter(Phase::Syncing);
    }

    /// Of the assignment protocols that all members support, the one that most of them prefer.
    fn preferred_protocol(&self) -> Option<String> {
        let members: Vec<_> = self.members.values().filter_map(Member::classic).collect();
        let mut votes = BTreeMap::<&str, usize>::new();
        for member in &members {
            *votes
                .entry(first_common(&member.protocols, &members)?)
                .or_default() += 1;
        }
        let (name, _) = votes.into_iter().max_by_key(|(_, count)| *count)?;
        Some(name.to_owned())
    }

    fn enter(&mut self, phase: Phase) {
        if let GroupProtocol::Classic(classic) = &mut self.protocol {
            classic.phase = phase;
            classic.step = classic.step.wrapping_add(1);
        }
    }
}

fn is_waiting(member: &Member) -> bool {
    member.classic().is_some_and(|member| member.is_waiting)
}

/// The first of the protocols that all members support.
fn first_common<'a>(
    protocols: &'a [AssignmentProtocol],
    members: &[&ClassicMember],
) -> Option<&'a str> {
    let mut names = protocols.iter().map(|one| one.name.as_str());
    names.find(|name| members.iter().all(|member| member.metadata(name).is_some()))
}
