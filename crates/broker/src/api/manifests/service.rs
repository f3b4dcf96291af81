//! The `Manifests` service.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::limits::MANIFEST_BYTES_MAX;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::limits::TRANSACTION_PARTS_MAX;
use flotilla_state::metadata::{
    FormatLevel, MetadataCommand, MetadataState, Topic, TransactionPart, WorkKind,
};
use flotilla_types::limits::MANIFEST_TOPICS_MAX;
use flotilla_types::{ClusterId, ErrorCode, TopicName};
use futures::{StreamExt, TryStreamExt};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::access;
use super::factors::changed_factors;
use super::messages::{Versions, write_manifest, write_plan};
use super::plan::{ChangeKind, Plan, Rules};
use super::subscriptions::TopicEnds;
use super::wanted::{Wanted, invalid};
use crate::api::cluster::availability;
use crate::api::connectors::drop_slot;
use crate::api::jobs::JobService;
use crate::api::subscriptions::{start_offsets, work_id};
use crate::api::topics::check_tiering;
use crate::core::audit::Change;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::compute::compute;
use crate::core::majority;
use crate::core::metadata::level_for_factors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::{MANIFEST_PLAN_MS_MAX, METADATA_COMMAND_BYTES_MAX};

/// Timeout for a decision of the metadata group.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of times that a plan is recomputed because topics have changed.
const ATTEMPTS_MAX: usize = 5;

/// The timeout is one second longer for each this many bytes of a manifest.
const BYTES_PER_SECOND_MIN: usize = 256 << 10;
/// Size of the parts of a change that exceeds the size of one log entry, in bytes.
const PART_BYTES: usize = METADATA_COMMAND_BYTES_MAX / 2;
/// Number of connectors whose replication slots are dropped concurrently, and of topics whose ends are read.
const CONCURRENT_MAX: usize = 16;

pub(crate) struct ManifestService {
    node: Arc<Node>,
    jobs: Arc<JobService>,
    /// Permit to hold a manifest that exceeds the size of one message: one at a time.
    pub(super) receiving: Semaphore,
}

impl ManifestService {
    pub(crate) fn new(node: Arc<Node>, jobs: Arc<JobService>) -> Self {
        Self {
            node,
            jobs,
            receiving: Semaphore::new(1),
        }
    }

    pub(super) async fn apply(
        &self,
        request: v1::ApplyManifestRequest,
        origin: &Origin,
    ) -> Result<v1::ApplyManifestResponse, ApiError> {
        refuse_other_cluster(&request.cluster_id, self.node.peers.cluster().id)?;
        // A missing manifest must not be treated as an empty one: with `prune`, that would delete all topics.
        let manifest = request.manifest;
        let mut manifest = manifest.ok_or_else(|| invalid("the request has no manifest"))?;
        access::allow_names(&self.node, origin, &manifest)?;
        let topics = manifest.topics.iter_mut();
        // Invalid names are refused below.
        let topics = topics.filter(|topic| TopicName::parse(&topic.name).is_ok());
        let topics = topics.map(|topic| (topic.name.as_str(), &mut topic.config));
        self.node.leave_out_later_settings(topics).await;
        let timeout =
            CHANGE_TIMEOUT + Duration::from_secs((manifest.size() / BYTES_PER_SECOND_MIN) as u64);
        let wanted = Arc::new(compute_in_time(origin, move || Wanted::read(manifest)).await?);
        self.check_tiered_topics(&wanted).await?;
        let factors = wanted.topics.values();
        let factors: Vec<_> = factors
            .filter_map(|topic| topic.replication_factor)
            .collect();
        level_for_factors(&self.node, &factors).await;
        let mut deadline = Instant::now() + timeout;
        let mut attempts_left = ATTEMPTS_MAX;
        loop {
            attempts_left -= 1;
            let state = self.caught_up().await?;
            refuse_other_etag(&request.if_etag, &state)?;
            let ends = if request.dry_run {
                None
            } else {
                Some(self.ends(&state, &wanted, origin).await?)
            };
            let (mut plan, entries) = self
                .plan(state, wanted.clone(), request.prune, origin, ends)
                .await?;
            if Instant::now() >= deadline && !request.dry_run {
                return Err(not_in_time());
            }
            if entries.len() > 1 {
                let feature = "changes that exceed the size of one log entry";
                self.node
                    .require_level(FormatLevel::new(2), feature)
                    .await?;
            }
            self.check_quotas(&mut plan, &wanted, request.dry_run, origin)
                .await?;
            if let Some(rules) = &plan.access_rules {
                rules.check(&self.node, origin, request.dry_run).await?;
            }
            if request.dry_run || plan.commands.is_empty() {
                let before = plan.before;
                return Ok(write_plan(plan, before));
            }
            access::allow_topic_changes(&self.node, origin, &plan)?;
            self.allow_work(&plan, &wanted, origin)?;
            if plan.deleted_connectors().next().is_some() {
                self.drop_slots(&plan).await?;
                deadline = Instant::now() + timeout;
            }
            match self.propose(&plan, &entries, deadline).await {
                Err(error) if error.code == ErrorCode::VersionConflict => {
                    if !request.if_etag.is_empty() || attempts_left == 0 {
                        return Err(error);
                    }
                }
                result => {
                    let after = plan.after;
                    return result.map(|()| write_plan(plan, after));
                }
            }
        }
    }

    async fn check_tiered_topics(&self, wanted: &Wanted) -> Result<(), ApiError> {
        for (name, topic) in &wanted.topics {
            // An exported file must apply even if the archive has been turned off.
            let state = self.node.state();
            if state
                .topic_named(name)
                .and_then(Topic::local_retention)
                .is_none()
            {
                check_tiering(&self.node, name, &topic.optional_settings).await?;
            }
        }
        Ok(())
    }

    /// Returns the current metadata of the cluster.
    async fn caught_up(&self) -> Result<Arc<MetadataState>, ApiError> {
        self.node.refuse_when_stopping()?;
        self.node.catch_up().await?;
        Ok(self.node.state())
    }

    /// Returns the ends of the existing topics that get a new subscription, which starts there.
    async fn ends(
        &self,
        state: &MetadataState,
        wanted: &Wanted,
        origin: &Origin,
    ) -> Result<TopicEnds, ApiError> {
        let mut topics = BTreeMap::new();
        for (name, subscription) in wanted.subscriptions.iter().flatten() {
            let is_new = state.work().get(&work_id(name.clone())).is_none();
            if let Some(topic) = state.topic_named(&subscription.topic).filter(|_| is_new) {
                topics.insert(topic.name.clone(), topic.partition_count());
            }
        }
        let reading = topics.into_iter().map(|(name, partitions)| async move {
            let offsets = start_offsets(&self.node, &name, partitions, None, origin).await?;
            Ok::<_, ApiError>((name, offsets))
        });
        futures::stream::iter(reading)
            .buffer_unordered(CONCURRENT_MAX)
            .try_collect()
            .await
    }

    /// Requires the same access as changing each subscription and connector by itself.
    fn allow_work(&self, plan: &Plan, wanted: &Wanted, origin: &Origin) -> Result<(), ApiError> {
        for change in &plan.work_changes {
            let name = &change.id.name;
            let (resource, create) = match change.id.kind {
                WorkKind::Subscription => (Resource::Group(name.as_str()), AccessAction::Alter),
                WorkKind::Connector => (Resource::Connector(name.as_str()), AccessAction::Create),
            };
            let action = match change.kind {
                ChangeKind::Create => create,
                ChangeKind::Update => AccessAction::Alter,
                ChangeKind::Delete => AccessAction::Delete,
            };
            self.node.allow(origin, action, resource)?;
            if change.id.kind == WorkKind::Connector {
                continue;
            }
            let named = wanted.subscriptions.as_ref();
            let named = named.and_then(|named| named.get(name));
            if let (ChangeKind::Create, Some(named)) = (change.kind, named) {
                let topic = Resource::Topic(named.topic.as_str());
                self.node.allow(origin, AccessAction::Consume, topic)?;
            }
        }
        Ok(())
    }

    /// Drops the replication slots of the connectors that the plan deletes. If one cannot be dropped, nothing is deleted.
    async fn drop_slots(&self, plan: &Plan) -> Result<(), ApiError> {
        let names: Vec<_> = plan.deleted_connectors().cloned().collect();
        let dropping = names.into_iter().map(|name| async move {
            let detail = drop_slot(&self.jobs, &name).await?;
            tracing::info!(connector = %name, detail, "connector stopped");
            Ok::<_, ApiError>(())
        });
        // An error does not cancel the others: a database would be left in an unknown state.
        let dropped = futures::stream::iter(dropping).buffer_unordered(CONCURRENT_MAX);
        let dropped: Vec<_> = dropped.collect().await;
        dropped.into_iter().collect()
    }

    /// Returns the plan, and the log entries that execute it. A dry run has no `ends`, and assigns no owners.
    async fn plan(
        &self,
        state: Arc<MetadataState>,
        wanted: Arc<Wanted>,
        prune: bool,
        origin: &Origin,
        ends: Option<TopicEnds>,
    ) -> Result<(Plan, Vec<MetadataCommand>), ApiError> {
        let default_replication_factor = self.node.default_replication_factor();
        let now = self.node.now();
        let format_level = self.node.settled_format_level().await;
        let secret_keys = self.node.config.secret_keys.clone();
        let creator = origin.caller().to_string();
        let spared = prune.then(|| access::spared(&self.node, origin, &state, &wanted));
        let changes_factors = !changed_factors(&state, &wanted).is_empty();
        let nodes = availability(&self.node, changes_factors).await;
        let (node, caller) = (Arc::clone(&self.node), origin.clone());
        compute_in_time(origin, move || {
            let is_dry_run = ends.is_none();
            let ends = ends.unwrap_or_default();
            let rules = Rules {
                prune,
                spared: &spared.unwrap_or_default(),
                default_replication_factor,
                nodes: &nodes,
                now,
                format_level,
                creator: &creator,
                secret_keys: secret_keys.as_ref(),
                ends: &ends,
            };
            let mut plan = Plan::make(&state, &wanted, &rules)?;
            if !is_dry_run {
                plan.assign_owners(&node, &state, &wanted, &caller)?;
            }
            let entries = log_entries(&plan)?;
            Ok((plan, entries))
        })
        .await
    }

    /// Proposes the plan and waits until this node has applied it.
    async fn propose(
        &self,
        plan: &Plan,
        entries: &[MetadataCommand],
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let mut version = 0;
        for entry in entries {
            version = self.node.propose(entry, deadline).await?.version;
        }
        let (topics, work) = (plan.changes.len(), plan.work_changes.len());
        tracing::info!(
            topics,
            subscriptions_and_connectors = work,
            "manifest applied"
        );
        // The change was made. It is not an error if this node applies it slightly later.
        if let Err(error) = self.node.wait_for_version(version, deadline).await {
            tracing::warn!(%error, "a manifest was applied, but this node has not applied the change yet");
        }
        Ok(())
    }
}

/// Checking many schemas and connectors can take long.
async fn compute_in_time<T: Send + 'static>(
    origin: &Origin,
    work: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    let (share, limit) = (origin.share(), Duration::from_millis(MANIFEST_PLAN_MS_MAX));
    let computed = tokio::time::timeout(limit, compute(&share, work)).await;
    computed.map_err(|_| {
        invalid(&format!(
            "the manifest was not checked within {} s, which is the limit: divide it into several files",
            limit.as_secs()
        ))
    })?
}

impl ApiService for ManifestService {
    fn node(&self) -> &Node {
        &self.node
    }
}

impl Call for v1::ExportManifestRequest {
    type Service = ManifestService;
    type Route = Local;

    /// The response has only what the caller may describe.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ExportManifestRequest {
    async fn handle(
        self,
        service: &ManifestService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.node.refuse_when_stopping()?;
        service.node.require_some_rule(&origin)?;
        majority::catch_up_to_read(&service.node, &origin).await?;
        let state = service.node.state();
        let mut manifest = write_manifest(&state)?;
        let is_partial = access::retain_visible(&service.node, &origin, &mut manifest);
        manifest.quotas = super::quotas::export(&service.node, &origin, &state);
        let versions = if self.with_rules {
            service
                .node
                .allow(&origin, AccessAction::Describe, Resource::Access)?;
            let rules = state
                .access_rules()
                .iter()
                .map(ToString::to_string)
                .collect();
            manifest.rules = Some(v1::RuleSpecs { rules });
            Versions::with_access(&state)
        } else {
            Versions::of(&state)
        };
        refuse_large_export(&manifest)?;
        Ok(v1::ExportManifestResponse {
            manifest: Some(manifest),
            etag: versions.to_etag(),
            cluster_id: service.node.peers.cluster().to_string(),
            is_partial,
        })
    }
}

impl Call for v1::ApplyManifestRequest {
    type Service = ManifestService;
    type Route = Local;

    /// `Describe` on everything in the manifest, and for each change what its own call needs.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        let change = (!self.dry_run).then(|| Change::new("ApplyManifest", Resource::Cluster));
        change.into()
    }

    fn amend_audit(change: Change, response: &Self::Response) -> Option<Change> {
        applied_changes(change, response)
    }
}

impl LocalCall for v1::ApplyManifestRequest {
    async fn handle(
        self,
        service: &ManifestService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.apply(self, &origin).await
    }
}

fn not_in_time() -> ApiError {
    let message = "comparing the manifest with the cluster took too long, and nothing was changed: \
                   split the manifest";
    ApiError::new(ErrorCode::Overloaded, message)
}

fn refuse_other_cluster(expected: &str, ours: ClusterId) -> Result<(), ApiError> {
    if expected.is_empty() || ClusterId::parse(expected) == Some(ours) {
        return Ok(());
    }
    Err(ApiError::new(
        ErrorCode::ClusterMismatch,
        format!(
            "this is cluster {ours}, but the manifest is for another one: connect to the other cluster, or \
             remove the cluster id"
        ),
    ))
}

fn refuse_other_etag(expected: &str, state: &MetadataState) -> Result<(), ApiError> {
    if expected.is_empty()
        || expected == Versions::of(state).to_etag()
        || expected == Versions::with_access(state).to_etag()
    {
        return Ok(());
    }
    Err(ApiError::new(
        ErrorCode::VersionConflict,
        "topics, subscriptions, connectors, quotas, rules or keys have changed since this etag: repeat the dry run, and use the \
         etag that it returns",
    ))
}

/// One entry if the plan fits into it. Otherwise parts, of which the last one executes all.
fn log_entries(plan: &Plan) -> Result<Vec<MetadataCommand>, ApiError> {
    let whole = plan.command();
    let bytes = whole.encode().len();
    if bytes <= METADATA_COMMAND_BYTES_MAX {
        return Ok(vec![whole]);
    }
    let parts = TransactionPart::split(
        rand::random(),
        plan.before.topics,
        &plan.commands,
        PART_BYTES,
    );
    if parts.len() <= TRANSACTION_PARTS_MAX {
        return Ok(parts.into_iter().map(MetadataCommand::Part).collect());
    }
    Err(invalid(&format!(
        "the changes take {bytes} bytes in the metadata log, but the limit is {}: split the manifest, and apply the \
         parts without prune",
        TRANSACTION_PARTS_MAX * PART_BYTES
    )))
}

/// No manifest is exported that could not be applied.
fn refuse_large_export(manifest: &v1::Manifest) -> Result<(), ApiError> {
    let (topics, bytes) = (manifest.topics.len(), manifest.size());
    if topics <= MANIFEST_TOPICS_MAX && bytes <= MANIFEST_BYTES_MAX {
        return Ok(());
    }
    Err(invalid(&format!(
        "the manifest of this cluster has {topics} topics and {bytes} bytes, but the limits are {MANIFEST_TOPICS_MAX} and \
         {MANIFEST_BYTES_MAX}: list the topics, subscriptions and connectors, and describe them individually"
    )))
}

/// The changes of a manifest are known only from its response. `None` if there were none.
fn applied_changes(change: Change, applied: &v1::ApplyManifestResponse) -> Option<Change> {
    let change = match &applied.rule_changes {
        Some(rules) => change
            .with_list("grant", &rules.granted)
            .with_list("revoke", &rules.revoked),
        None => change,
    };
    let topics = applied.changes.iter();
    let topics = topics.map(|one| ("topic", &one.topic, one.kind()));
    let subscriptions = applied.subscription_changes.iter();
    let subscriptions = subscriptions.map(|one| ("subscription", &one.subscription, one.kind()));
    let connectors = applied.connector_changes.iter();
    let connectors = connectors.map(|one| ("connector", &one.connector, one.kind()));
    let quotas = applied.quota_changes.iter();
    let quotas = quotas.map(|one| ("quota", &one.principal, one.kind()));
    let all = topics.chain(subscriptions).chain(connectors).chain(quotas);
    let change = change.with_all(all.map(|(what, name, kind)| {
        let kind = kind.as_str_name().trim_start_matches("KIND_");
        (format!("{what} {name}"), kind.to_lowercase())
    }));
    (change.has_details()).then_some(change)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manifest_for_another_cluster_is_refused() {
        let ours = ClusterId::new([7; 16]);
        let other = ClusterId::new([8; 16]);
        let code = |text: &str| refuse_other_cluster(text, ours).map_err(|error| error.code);
        assert_eq!(code(""), Ok(()));
        assert_eq!(code(&ours.to_string()), Ok(()));
        for wrong in [&other.to_string(), "07"] {
            assert_eq!(code(wrong), Err(ErrorCode::ClusterMismatch));
        }
    }

    #[test]
    fn stale_or_malformed_etag_is_refused() {
        let state = MetadataState::new();
        let code = |etag: &str| refuse_other_etag(etag, &state).map_err(|error| error.code);
        assert_eq!(code(""), Ok(()));
        assert_eq!(code(&Versions::of(&state).to_etag()), Ok(()));
        for wrong in ["1", "soon"] {
            assert_eq!(code(wrong), Err(ErrorCode::VersionConflict));
        }
    }
}
