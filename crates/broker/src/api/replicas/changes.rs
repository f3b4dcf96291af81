//! The calls that change replication factors and choose replicas.

use flotilla_config::topic_spelling::exact_settings;
use flotilla_protocol::limits::TOPICS_PER_REQUEST_MAX;
use flotilla_protocol::topics::parse_settings;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{
    Assignment, ChosenReplicas, MetadataCommand, ReplicaCommand, ReplicaGoal,
};
use flotilla_types::limits::TOPIC_PARTITIONS_MAX;
use flotilla_types::{NodeId, PartitionIndex, TopicName};

use super::{ReplicaService, refuse_many};
use crate::api::cluster::{PlanOptions, change_placement};
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::PARTITIONS_PER_REQUEST_MAX;

impl Call for v1::SetReplicationFactorRequest {
    type Service = ReplicaService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        if self.all_topics {
            return Access::Needs(AccessAction::Alter, Resource::Cluster);
        }
        let topics = self.topics.iter();
        let needed = topics.map(|topic| (AccessAction::Alter, Resource::Topic(topic)));
        Access::NeedsAll(needed.collect())
    }

    fn audit(&self) -> Audit {
        let resource = match self.topics.as_slice() {
            [topic] => Resource::Topic(topic),
            _ => Resource::Cluster,
        };
        let change = Change::new("SetReplicationFactor", resource)
            .with("replication_factor", self.replication_factor)
            .with_some("all_topics", self.all_topics.then_some(true))
            .with_list("topics", self.topics.iter().take(TOPICS_PER_REQUEST_MAX));
        (!self.dry_run).then_some(change).into()
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        if self.all_topics != self.topics.is_empty() {
            return Err(errors::invalid(
                "name topics or ask for all topics, but not both",
            ));
        }
        refuse_many("topics", self.topics.len(), TOPICS_PER_REQUEST_MAX)
    }
}

impl LocalCall for v1::SetReplicationFactorRequest {
    async fn handle(
        self,
        service: &ReplicaService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let factor = self.replication_factor;
        let goal = if self.all_topics {
            ReplicaGoal::FactorOfAll(factor)
        } else {
            let names = self.topics.iter();
            let factors = names.map(|name| Ok((TopicName::parse(name)?, factor)));
            ReplicaGoal::Factors(factors.collect::<Result<_, ApiError>>()?)
        };
        let options = PlanOptions {
            dry_run: self.dry_run,
            if_placement_version: self.if_placement_version,
        };
        let node = &service.node;
        node.require_level(ReplicaCommand::LEVEL, "changes of the replication factor")
            .await?;
        let change = Some(change_placement(node, goal, options, &origin).await?);
        Ok(v1::SetReplicationFactorResponse { change })
    }
}

impl Call for v1::ReassignPartitionsRequest {
    type Service = ReplicaService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Cluster)
    }

    fn audit(&self) -> Audit {
        let details = self.reassignments.iter().filter_map(|one| {
            let partition = one.partition.as_ref()?;
            let target = one.replicas.as_ref().map(describe);
            let name = format!("{}/{}", partition.topic, partition.index);
            Some((name, target.unwrap_or_else(|| "cancel".to_owned())))
        });
        let change = Change::new("ReassignPartitions", Resource::Cluster).with_all(details);
        (!self.dry_run).then_some(change).into()
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        if self.reassignments.is_empty() {
            return Err(errors::invalid(
                "the request changes nothing: name a partition",
            ));
        }
        refuse_many(
            "partitions",
            self.reassignments.len(),
            PARTITIONS_PER_REQUEST_MAX,
        )
    }
}

impl LocalCall for v1::ReassignPartitionsRequest {
    async fn handle(
        self,
        service: &ReplicaService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let assignments = self.reassignments.iter().map(read_assignment);
        let goal = ReplicaGoal::Reassign(assignments.collect::<Result<_, _>>()?);
        let options = PlanOptions {
            dry_run: self.dry_run,
            if_placement_version: self.if_placement_version,
        };
        let node = &service.node;
        node.require_level(ReplicaCommand::LEVEL, "chosen replicas")
            .await?;
        let change = Some(change_placement(node, goal, options, &origin).await?);
        Ok(v1::ReassignPartitionsResponse { change })
    }
}

impl Call for v1::CreateAssignedTopicRequest {
    type Service = ReplicaService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::NeedsAll(vec![
            (AccessAction::Create, Resource::Topic(&self.name)),
            (AccessAction::Alter, Resource::Cluster),
        ])
    }

    fn audit(&self) -> Audit {
        let partitions = self.partitions.iter().take(TOPIC_PARTITIONS_MAX as usize);
        let change = Change::new("CreateAssignedTopic", Resource::Topic(&self.name))
            .with("partitions", self.partitions.len())
            .with_all(&self.config)
            .with_list("replicas", partitions.map(describe));
        (!self.dry_run).then_some(change).into()
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        refuse_many(
            "partitions",
            self.partitions.len(),
            TOPIC_PARTITIONS_MAX as usize,
        )
    }
}

impl LocalCall for v1::CreateAssignedTopicRequest {
    async fn handle(
        self,
        service: &ReplicaService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let (node, name) = (&service.node, TopicName::parse(&self.name)?);
        let config = exact_settings(&self.config)?;
        parse_settings(&config)?;
        node.require_level(ReplicaCommand::LEVEL, "chosen replicas")
            .await?;
        node.catch_up().await?;
        let partitions: Vec<_> = self.partitions.iter().map(read_nodes).collect();
        let state = node.state();
        let warnings = state.check_new_replicas(&partitions);
        let warnings = warnings.map_err(|error| errors::from_plan(&error))?;
        let command = MetadataCommand::Replicas(ReplicaCommand::CreateTopic {
            name: name.clone(),
            replicas: ChosenReplicas::Nodes(partitions),
            config: config.into_iter().collect(),
        });
        node.allow_topic_settings(&origin, &command)?;
        let topic = if self.dry_run {
            service.topics.rehearse(&command)?;
            None
        } else {
            Some(service.topics.create_by(&command, &name).await?)
        };
        let warnings = warnings.iter().map(ToString::to_string).collect();
        Ok(v1::CreateAssignedTopicResponse { topic, warnings })
    }
}

impl Call for v1::AddAssignedPartitionsRequest {
    type Service = ReplicaService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::NeedsAll(vec![
            (AccessAction::Alter, Resource::Topic(&self.name)),
            (AccessAction::Alter, Resource::Cluster),
        ])
    }

    fn audit(&self) -> Audit {
        let replicas = self.replicas.iter().take(TOPIC_PARTITIONS_MAX as usize);
        let change = Change::new("AddAssignedPartitions", Resource::Topic(&self.name))
            .with("partitions", self.partitions)
            .with_list("replicas", replicas.map(describe));
        (!self.dry_run).then_some(change).into()
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        refuse_many(
            "partitions",
            self.replicas.len(),
            TOPIC_PARTITIONS_MAX as usize,
        )
    }
}

impl LocalCall for v1::AddAssignedPartitionsRequest {
    async fn handle(self, service: &ReplicaService, _: Origin) -> Result<Self::Response, ApiError> {
        let (node, name) = (&service.node, TopicName::parse(&self.name)?);
        node.require_level(ReplicaCommand::LEVEL, "chosen replicas")
            .await?;
        node.catch_up().await?;
        let replicas: Vec<_> = self.replicas.iter().map(read_nodes).collect();
        let state = node.state();
        let checked = state.check_new_replicas(&replicas);
        checked.map_err(|error| errors::from_plan(&error))?;
        let topic = state.topic_named(&name);
        let topic = topic.ok_or_else(|| errors::unknown_topic(&name))?;
        let added = self.partitions.saturating_sub(topic.partition_count());
        let factor = topic.replication_factor;
        if replicas.len() != added as usize
            || replicas.iter().any(|nodes| nodes.len() != factor as usize)
        {
            return Err(errors::invalid(format!(
                "the chosen replicas do not fit topic {name}: name {factor} nodes for each of {added} new partitions"
            )));
        }
        let command = MetadataCommand::Replicas(ReplicaCommand::AddPartitions {
            name: name.clone(),
            total: self.partitions,
            replicas,
        });
        let topic = if self.dry_run {
            service.topics.rehearse(&command)?;
            None
        } else {
            Some(service.topics.create_by(&command, &name).await?)
        };
        Ok(v1::AddAssignedPartitionsResponse { topic })
    }
}

fn read_assignment(message: &v1::Reassignment) -> Result<Assignment, ApiError> {
    let partition = message.partition.as_ref();
    let partition =
        partition.ok_or_else(|| errors::invalid("a reassignment names no partition"))?;
    Ok(Assignment {
        topic: TopicName::parse(&partition.topic)?,
        index: PartitionIndex::new(partition.index),
        replicas: message.replicas.as_ref().map(read_nodes),
    })
}

fn read_nodes(replicas: &v1::ReplicaSet) -> Vec<NodeId> {
    replicas.node_ids.iter().copied().map(NodeId::new).collect()
}

fn describe(replicas: &v1::ReplicaSet) -> String {
    format!("{:?}", replicas.node_ids)
}
