//! Offsets that are committed with a transaction. They wait at the coordinator of their group, which is usually not that of
//! the transaction.

use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::internal::v1::{Refusal, TransactionRefusal};
use flotilla_raft::Coordinator;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::groups::transactions::{ParticipantCommand, ParticipantStep, StageRejection};
use flotilla_state::groups::{CoordinatorCommand, CoordinatorOutcome};
use flotilla_state::transaction::TransactionNumber;
use flotilla_types::{GroupId, ProducerId, TopicId};

use super::TransactionService;
use super::service::read_verdict;
use super::subjects::{ByGroup, read_id};
use crate::api::kafka_messages::{commit_change, read_claim, read_commit, refusal_message};
use crate::core::audit::Change;
use crate::core::call::{
    Access, Audit, Call, CoordinatorCall, Local, LocalCall, ToCoordinator, route,
};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

impl Call for internal::AddOffsetsRequest {
    type Service = TransactionService;
    type Route = Local;

    /// The handler also requires `Consume` on the group and on each topic.
    fn access(&self) -> Access<'_> {
        let resource = Resource::Transaction(&self.transactional_id);
        Access::Needs(AccessAction::Publish, resource)
    }

    fn audit(&self) -> Audit {
        self.commit.as_ref().and_then(commit_change).into()
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        read_id(&self.transactional_id).map(drop)
    }

    fn amend_audit(change: Change, response: &Self::Response) -> Option<Change> {
        (*response == internal::AddOffsetsResponse::default()).then_some(change)
    }
}

impl LocalCall for internal::AddOffsetsRequest {
    async fn handle(
        self,
        service: &TransactionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let mut commit = self.commit.unwrap_or_default();
        GroupId::parse(&commit.group_id)?;
        if denial(node, &origin, &commit).is_some() {
            // The topic or the rule may be newer than the metadata of this node.
            node.catch_up().await?;
            if let Some(refusal) = denial(node, &origin, &commit) {
                return Ok(refused(refusal));
            }
        }
        let metadata = node.state();
        commit
            .offsets
            .retain(|one| !metadata.was_deleted(TopicId::new(one.topic_id)));
        let enlist = internal::EnlistRequest {
            transactional_id: self.transactional_id,
            producer: self.producer,
            partitions: Vec::new(),
            group_ids: vec![commit.group_id.clone()],
            only_verifies: !self.enlists,
        };
        let enlisted = route(service, enlist.clone(), Origin::default()).await?;
        if enlisted.refusal() != TransactionRefusal::None {
            return Ok(refused(enlisted.refusal()));
        }
        let stage = internal::StageOffsetsRequest {
            number: enlisted.number,
            producer_id: self.producer.unwrap_or_default().id,
            commit: Some(commit),
        };
        let staged = route(service, stage, Origin::default()).await?;
        if staged.refusal() != TransactionRefusal::NotEnlisted {
            return Ok(staged);
        }
        // The marker has overtaken the offsets. Only the coordinator knows whether it has fenced the producer.
        let verify = internal::EnlistRequest {
            only_verifies: true,
            ..enlist
        };
        match route(service, verify, Origin::default()).await?.refusal() {
            TransactionRefusal::None => Ok(staged),
            refusal => Ok(refused(refusal)),
        }
    }
}

fn denial(
    node: &Node,
    origin: &Origin,
    commit: &internal::KafkaCommitRequest,
) -> Option<TransactionRefusal> {
    let (metadata, caller) = (node.state(), origin.caller());
    let group = Resource::Group(&commit.group_id);
    if !node.may(caller, AccessAction::Consume, group) {
        return Some(TransactionRefusal::GroupDenied);
    }
    let mut topics = commit.offsets.chunk_by(|a, b| a.topic_id == b.topic_id);
    topics.find_map(|of_topic| {
        let id = TopicId::new(of_topic[0].topic_id);
        let Some(topic) = metadata.topic(id) else {
            return (!metadata.was_deleted(id)).then_some(TransactionRefusal::UnknownPartition);
        };
        let topic = Resource::Topic(topic.name.as_str());
        let may = node.may(caller, AccessAction::Consume, topic);
        (!may).then_some(TransactionRefusal::TopicDenied)
    })
}

fn refused(refusal: TransactionRefusal) -> internal::AddOffsetsResponse {
    internal::AddOffsetsResponse {
        refusal: refusal.into(),
        group_refusal: Refusal::None.into(),
    }
}

impl Call for internal::StageOffsetsRequest {
    type Service = TransactionService;
    type Route = ToCoordinator;

    fn access(&self) -> Access<'_> {
        Access::PeerPort
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for internal::StageOffsetsRequest {
    type Subject = ByGroup;
    const MAY_REPEAT: bool = true;

    fn subject(&self) -> &str {
        self.commit
            .as_ref()
            .map_or("", |commit| commit.group_id.as_str())
    }

    async fn handle(
        self,
        service: &TransactionService,
        coordinator: &Coordinator,
        ByGroup(group): ByGroup,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let commit = self.commit.unwrap_or_default();
        let commits = commit.offsets.into_iter().map(read_commit).collect();
        let step = match commit.claim {
            // Only Flotilla's own interfaces send an empty claim. Kafka's clients that are not members send none.
            Some(claim) if claim == internal::MemberClaim::default() => {
                Ok(ParticipantStep::StageIfEmpty(commits))
            }
            claim => {
                let claim = claim.map(|claim| read_claim(Some(claim))).transpose();
                claim.map(|claim| ParticipantStep::Stage { claim, commits })
            }
        };
        let staged = match step {
            Err(rejection) => Err(StageRejection::Group(rejection)),
            Ok(step) => {
                let command = ParticipantCommand {
                    group,
                    number: TransactionNumber::new(self.number),
                    producer: ProducerId::new(self.producer_id),
                    step,
                };
                propose_for_group(service, coordinator, command).await?
            }
        };
        Ok(match staged {
            Ok(()) => internal::AddOffsetsResponse::default(),
            Err(StageRejection::Ended) => refused(TransactionRefusal::NotEnlisted),
            Err(StageRejection::Group(rejection)) => internal::AddOffsetsResponse {
                refusal: TransactionRefusal::None.into(),
                group_refusal: refusal_message(rejection).into(),
            },
        })
    }
}

impl Call for internal::MarkGroupRequest {
    type Service = TransactionService;
    type Route = ToCoordinator;

    fn access(&self) -> Access<'_> {
        Access::PeerPort
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for internal::MarkGroupRequest {
    type Subject = ByGroup;
    const MAY_REPEAT: bool = true;

    fn subject(&self) -> &str {
        &self.group_id
    }

    async fn handle(
        self,
        service: &TransactionService,
        coordinator: &Coordinator,
        ByGroup(group): ByGroup,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let command = ParticipantCommand {
            group,
            number: TransactionNumber::new(self.number),
            producer: ProducerId::new(self.producer_id),
            step: ParticipantStep::Mark(read_verdict(self.commits)),
        };
        let marked = propose_for_group(service, coordinator, command).await?;
        marked.expect("invariant: a marker is never rejected");
        Ok(internal::MarkGroupResponse {})
    }
}

pub(super) async fn propose_for_group(
    service: &TransactionService,
    coordinator: &Coordinator,
    command: ParticipantCommand,
) -> Result<Result<(), StageRejection>, ApiError> {
    service.require_support().await?;
    let command = CoordinatorCommand::Participant(command, service.node.now());
    let outcome = Box::pin(coordinator.propose(&command)).await;
    match outcome.map_err(|error| errors::from_propose(&error))? {
        CoordinatorOutcome::Participant(outcome) => Ok(outcome),
        outcome => {
            unreachable!("invariant: the outcome is of the kind of its command, not {outcome:?}")
        }
    }
}
