//! Manifests: a declarative description of all topics, subscriptions and connectors of a cluster, which is applied
//! atomically.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_protocol::limits::MANIFEST_BYTES_MAX;
use flotilla_protocol::v1::manifests_client::ManifestsClient;
use flotilla_protocol::v1::topic_change::Kind;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{ErrorCode, TopicName, WorkName};
use futures::future::BoxFuture;
use tokio::time::Instant;
use tonic::Request;

use super::{Admin, Quota, QuotaChange, QuotaChanges};
use crate::core::{Core, Repeat};
use crate::{ClientError, NodeChannel};

/// Additional time for databases to drop replication slots.
const DROP_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout is one second longer for each this many bytes of a manifest.
const BYTES_PER_SECOND_MIN: usize = 256 << 10;

/// The intended topics, subscriptions and connectors of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// At most 1,000, with unique names.
    pub topics: Vec<TopicSpec>,
    /// At most 1,000, with unique names. `None`: subscriptions are unchanged, also with [`ApplyOptions::prune`].
    pub subscriptions: Option<Vec<SubscriptionSpec>>,
    /// At most 1,000, with unique names. `None`: connectors are unchanged, also with [`ApplyOptions::prune`].
    pub connectors: Option<Vec<ConnectorSpec>>,
}

impl Manifest {
    fn has_only_topics(&self) -> bool {
        let subscriptions = self.subscriptions.iter().flatten().count();
        let connectors = self.connectors.iter().flatten().count();
        subscriptions + connectors == 0
    }
}

/// The intended state of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSpec {
    pub name: TopicName,
    /// `None`: unchanged for an existing topic, 1 for a new topic.
    pub partitions: Option<u32>,
    /// `None`: unchanged for an existing topic. For a new topic 3, or the number of nodes if there are fewer
    /// than 3.
    pub replication_factor: Option<u32>,
    /// Configuration keys that differ from the default. All other keys are reset to their default.
    pub config: BTreeMap<String, String>,
    /// JSON Schema for the latest version of the topic's schema. `None`: unchanged.
    pub schema: Option<String>,
}

/// The intended state of a subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscriptionSpec {
    pub name: WorkName,
    /// It cannot be changed.
    pub topic: TopicName,
    /// Configuration keys that differ from the default. All other keys are reset to their default, except `paused`,
    /// which is unchanged. `endpoint` is required.
    pub config: BTreeMap<String, String>,
}

/// The intended state of a connector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectorSpec {
    pub name: WorkName,
    /// All properties. Others are removed. An exported manifest has `********` instead of secrets. This value keeps the
    /// stored secret.
    pub properties: BTreeMap<String, String>,
    /// `None`: unchanged for an existing connector, false for a new one.
    pub paused: Option<bool>,
}

impl TopicSpec {
    /// A topic with the default configuration. The partitions, replication factor and schema of an existing
    /// topic are unchanged.
    pub fn new(name: TopicName) -> Self {
        Self {
            name,
            partitions: None,
            replication_factor: None,
            config: BTreeMap::new(),
            schema: None,
        }
    }
}

/// The current topics, subscriptions and connectors of a cluster as a manifest. Applying it changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExportedManifest {
    /// Topics, subscriptions and connectors are sorted by name.
    pub manifest: Manifest,
    /// Identifies the exported state, for [`ApplyOptions::if_etag`].
    pub etag: String,
    /// 32 hexadecimal digits.
    pub cluster_id: String,
}

/// The result of [`Admin::export`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Export {
    pub exported: ExportedManifest,
    /// `None` if there are none, or if the caller may not describe access.
    pub quotas: Option<Vec<Quota>>,
    /// The cluster has further topics, subscriptions or connectors, which the caller may not describe.
    pub is_partial: bool,
    /// The access rules. Only [`Admin::export_with_rules`] returns them.
    pub rules: Option<Vec<String>>,
}

/// What a manifest does to the access rules.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RuleChanges {
    pub granted: Vec<String>,
    pub revoked: Vec<String>,
    /// Number of rules that the manifest names and that exist already.
    pub unchanged: u32,
}

/// Options for applying a manifest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApplyOptions {
    /// Delete the topics that the manifest does not name, with their records. Protected topics are kept.
    /// If the manifest has subscriptions or connectors, the ones that it does not name are deleted too.
    pub prune: bool,
    /// Return the changes without applying them.
    pub dry_run: bool,
    /// Fail if topics, subscriptions or connectors have changed since this etag was returned.
    pub if_etag: Option<String>,
    /// Fail if the cluster has a different id.
    pub cluster_id: Option<String>,
}

/// The changes that were made or, in a dry run, would be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedManifest {
    /// Sorted by topic name. Unchanged topics are absent.
    pub changes: Vec<TopicChange>,
    /// Etag of the state after the change or, in a dry run, of the state that was compared.
    pub etag: String,
    /// Number of topics that the manifest names and that are unchanged.
    pub unchanged: u32,
    /// Names of topics that `prune` did not delete because they are protected, sorted.
    pub protected: Vec<TopicName>,
    /// Sorted by name. Unchanged subscriptions are absent.
    pub subscription_changes: Vec<WorkChange>,
    /// Number of subscriptions that the manifest names and that are unchanged.
    pub unchanged_subscriptions: u32,
    /// Sorted by name. Unchanged connectors are absent.
    pub connector_changes: Vec<WorkChange>,
    /// Number of connectors that the manifest names and that are unchanged.
    pub unchanged_connectors: u32,
}

/// The changes to one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicChange {
    pub topic: TopicName,
    pub kind: TopicChangeKind,
    /// Sorted by name: `partitions`, `replication_factor`, `schema`, and configuration keys.
    pub fields: Vec<FieldChange>,
}

/// The changes to one subscription or connector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkChange {
    pub name: WorkName,
    pub kind: TopicChangeKind,
    /// Sorted by name. Secrets are hidden.
    pub fields: Vec<FieldChange>,
}

/// What happens to a topic, a subscription or a connector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicChangeKind {
    Create,
    Update,
    Delete,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldChange {
    pub name: String,
    /// `None` if there was no value.
    pub before: Option<String>,
    /// `None` if the value is removed.
    pub after: Option<String>,
}

impl Admin {
    /// Returns the current topics, subscriptions and connectors that the caller may describe, as a manifest.
    pub async fn export_manifest(&self) -> Result<ExportedManifest, ClientError> {
        Ok(self.export().await?.exported)
    }

    /// Like [`export_manifest`](Self::export_manifest), with the quotas, and also says whether that is everything.
    pub async fn export(&self) -> Result<Export, ClientError> {
        self.request_export(v1::ExportManifestRequest { with_rules: false })
            .await
    }

    /// Like [`export`](Self::export), with the access rules. The etag also covers rules and keys.
    pub async fn export_with_rules(&self) -> Result<Export, ClientError> {
        let export = self
            .request_export(v1::ExportManifestRequest { with_rules: true })
            .await?;
        if export.rules.is_none() {
            return Err(ignored("access rules", true).into());
        }
        Ok(export)
    }

    async fn request_export(
        &self,
        request: v1::ExportManifestRequest,
    ) -> Result<Export, ClientError> {
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        let manifest = response.manifest;
        let mut manifest = manifest.ok_or_else(|| ClientError::missing("the manifest"))?;
        let quotas = manifest.quotas.take();
        let rules = manifest.rules.take().map(|all| all.rules);
        let exported = ExportedManifest {
            manifest: read_manifest(manifest)?,
            etag: response.etag,
            cluster_id: response.cluster_id,
        };
        Ok(Export {
            exported,
            quotas: quotas.map(|all| all.quotas.into_iter().map(Quota::read).collect()),
            is_partial: response.is_partial,
            rules,
        })
    }

    /// Changes the cluster's topics, subscriptions and connectors atomically, so that they match the manifest.
    pub async fn apply_manifest(
        &self,
        manifest: &Manifest,
        options: &ApplyOptions,
    ) -> Result<AppliedManifest, ClientError> {
        let applied = self.apply_manifest_with_quotas(manifest, None, options);
        Ok(applied.await?.0)
    }

    /// Like [`apply_manifest`](Self::apply_manifest), and changes quotas in the same step. Limits that a quota does not have
    /// are removed. With `None`, quotas are unchanged, also with [`ApplyOptions::prune`].
    pub async fn apply_manifest_with_quotas(
        &self,
        manifest: &Manifest,
        quotas: Option<&[Quota]>,
        options: &ApplyOptions,
    ) -> Result<(AppliedManifest, QuotaChanges), ClientError> {
        let (applied, quotas, _) = self
            .apply_manifest_boxed(manifest, quotas, None, options)
            .await?;
        Ok((applied, quotas))
    }

    /// Like [`apply_manifest_with_quotas`](Self::apply_manifest_with_quotas), and grants access rules in the same step.
    /// [`ApplyOptions::prune`] revokes all others, unless `rules` is `None`.
    pub async fn apply_manifest_with_rules(
        &self,
        manifest: &Manifest,
        quotas: Option<&[Quota]>,
        rules: Option<&[String]>,
        options: &ApplyOptions,
    ) -> Result<(AppliedManifest, QuotaChanges, RuleChanges), ClientError> {
        self.apply_manifest_boxed(manifest, quotas, rules, options)
            .await
    }

    fn apply_manifest_boxed<'a>(
        &'a self,
        manifest: &'a Manifest,
        quotas: Option<&'a [Quota]>,
        rules: Option<&'a [String]>,
        options: &'a ApplyOptions,
    ) -> BoxFuture<'a, Result<(AppliedManifest, QuotaChanges, RuleChanges), ClientError>> {
        Box::pin(async move {
            let request = v1::ApplyManifestRequest {
                manifest: Some(write_manifest(manifest, quotas, rules)),
                prune: options.prune,
                dry_run: options.dry_run,
                if_etag: options.if_etag.clone().unwrap_or_default(),
                cluster_id: options.cluster_id.clone().unwrap_or_default(),
            };
            let size = request.manifest.as_ref().map_or(0, v1::Manifest::size);
            let mut deadline =
                self.core.deadline() + Duration::from_secs((size / BYTES_PER_SECOND_MIN) as u64);
            if options.prune && manifest.connectors.is_some() {
                // The nodes drop the replication slots of connectors first.
                deadline += DROP_TIMEOUT;
            }
            // This call is not retried after an indefinite error. Applying a manifest twice leads to the same
            // state, but the second response would report no changes, or a conflict with an outdated etag.
            // Moreover, a topic that was created in between would be pruned with its records. A dry run could be
            // retried, but checking many schemas can take longer than the timeout of a single attempt.
            let mut response = if request.fits_one_message() {
                self.core
                    .call_until(deadline, Repeat::IfDefinite, request)
                    .await?
            } else {
                apply_in_parts(&self.core, deadline, &request).await?
            };
            if !manifest.has_only_topics() && response.unchanged_subscriptions.is_none() {
                return Err(ignored("subscriptions and connectors", options.dry_run).into());
            }
            if quotas.is_some_and(|all| !all.is_empty()) && response.unchanged_quotas.is_none() {
                return Err(ignored("quotas", options.dry_run).into());
            }
            let rule_changes = match response.rule_changes.take() {
                Some(changes) => RuleChanges {
                    granted: changes.granted,
                    revoked: changes.revoked,
                    unchanged: changes.unchanged,
                },
                None if rules.is_some() => {
                    return Err(ignored("access rules", options.dry_run).into());
                }
                None => RuleChanges::default(),
            };
            let quota_changes = read_quota_changes(&mut response)?;
            let subscription_changes = response.subscription_changes.into_iter();
            let subscription_changes = subscription_changes.map(|change| {
                let kind = change.kind();
                read_work_change(&change.subscription, kind, change.fields)
            });
            let connector_changes = response.connector_changes.into_iter();
            let connector_changes = connector_changes.map(|change| {
                let kind = change.kind();
                read_work_change(&change.connector, kind, change.fields)
            });
            let changes = response.changes.into_iter().map(read_change);
            let protected = response.protected.iter().map(|name| read_name(name));
            let applied = AppliedManifest {
                changes: changes.collect::<Result<_, _>>()?,
                etag: response.etag,
                unchanged: response.unchanged,
                protected: protected.collect::<Result<_, _>>()?,
                subscription_changes: subscription_changes.collect::<Result<_, _>>()?,
                unchanged_subscriptions: response.unchanged_subscriptions.unwrap_or_default(),
                connector_changes: connector_changes.collect::<Result<_, _>>()?,
                unchanged_connectors: response.unchanged_connectors,
            };
            Ok((applied, quota_changes, rule_changes))
        })
    }
}

/// A node of an earlier release applies only what it knows.
fn ignored(what: &str, dry_run: bool) -> ApiError {
    if dry_run {
        let message = format!(
            "the node is of an earlier release, which does not support {what} in manifests: upgrade it, or remove them"
        );
        ApiError::new(ErrorCode::ConfigInvalid, message)
    } else {
        let message = format!(
            "the topics were changed, but not the {what}: the node is of an earlier release, which does not support them \
             in manifests: upgrade it, and apply the manifest again"
        );
        ApiError::new(ErrorCode::Internal, message)
    }
}

fn read_quota_changes(
    response: &mut v1::ApplyManifestResponse,
) -> Result<QuotaChanges, ClientError> {
    let changes = response.quota_changes.drain(..).map(|change| {
        Ok(QuotaChange {
            kind: read_kind(change.kind())?,
            principal: change.principal,
            fields: read_fields(change.fields),
            warning: change.warning,
        })
    });
    Ok(QuotaChanges {
        changes: changes.collect::<Result<_, ClientError>>()?,
        unchanged: response.unchanged_quotas.unwrap_or_default(),
    })
}

/// Sends a manifest that is too large for one message as a stream.
async fn apply_in_parts(
    core: &Core,
    deadline: Instant,
    request: &v1::ApplyManifestRequest,
) -> Result<v1::ApplyManifestResponse, ClientError> {
    let send = |channel: NodeChannel, timeout| {
        let mut parts = Request::new(futures::stream::iter(request.clone().into_parts()));
        parts.set_timeout(timeout);
        // A list of changes has the values before and after.
        let mut client =
            ManifestsClient::new(channel).max_decoding_message_size(2 * MANIFEST_BYTES_MAX);
        async move { client.apply_manifest_in_parts(parts).await }
    };
    let timeout = core.config.attempt_timeout;
    let retried = core
        .send_with_retries(deadline, timeout, Repeat::IfDefinite, send)
        .await?;
    Ok(retried.response)
}

fn write_manifest(
    manifest: &Manifest,
    quotas: Option<&[Quota]>,
    rules: Option<&[String]>,
) -> v1::Manifest {
    let topics = manifest.topics.iter().map(|topic| v1::TopicSpec {
        name: topic.name.to_string(),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        config: topic.config.clone(),
        schema: topic.schema.clone(),
    });
    let subscriptions = manifest.subscriptions.as_ref().map(|all| {
        let all = all.iter().map(|subscription| v1::SubscriptionSpec {
            name: subscription.name.to_string(),
            topic: subscription.topic.to_string(),
            config: subscription.config.clone(),
        });
        v1::SubscriptionSpecs {
            subscriptions: all.collect(),
        }
    });
    let connectors = manifest.connectors.as_ref().map(|all| {
        let all = all.iter().map(|connector| v1::ConnectorSpec {
            name: connector.name.to_string(),
            properties: connector.properties.clone(),
            paused: connector.paused,
        });
        v1::ConnectorSpecs {
            connectors: all.collect(),
        }
    });
    v1::Manifest {
        topics: topics.collect(),
        subscriptions,
        connectors,
        rules: rules.map(|all| v1::RuleSpecs {
            rules: all.to_vec(),
        }),
        quotas: quotas.map(|all| v1::QuotaSpecs {
            quotas: all.iter().map(Quota::to_message).collect(),
        }),
    }
}

fn read_manifest(manifest: v1::Manifest) -> Result<Manifest, ClientError> {
    let topics = manifest.topics.into_iter().map(|topic| {
        Ok(TopicSpec {
            name: read_name(&topic.name)?,
            partitions: topic.partitions,
            replication_factor: topic.replication_factor,
            config: topic.config,
            schema: topic.schema,
        })
    });
    let subscriptions = manifest.subscriptions.map(|specs| {
        let specs = specs.subscriptions.into_iter().map(|subscription| {
            Ok(SubscriptionSpec {
                name: read_work_name(&subscription.name)?,
                topic: read_name(&subscription.topic)?,
                config: subscription.config,
            })
        });
        specs.collect::<Result<_, ClientError>>()
    });
    let connectors = manifest.connectors.map(|specs| {
        let specs = specs.connectors.into_iter().map(|connector| {
            Ok(ConnectorSpec {
                name: read_work_name(&connector.name)?,
                properties: connector.properties,
                paused: connector.paused,
            })
        });
        specs.collect::<Result<_, ClientError>>()
    });
    Ok(Manifest {
        topics: topics.collect::<Result<_, ClientError>>()?,
        subscriptions: subscriptions.transpose()?,
        connectors: connectors.transpose()?,
    })
}

fn read_change(change: v1::TopicChange) -> Result<TopicChange, ClientError> {
    Ok(TopicChange {
        topic: read_name(&change.topic)?,
        kind: read_kind(change.kind())?,
        fields: read_fields(change.fields),
    })
}

fn read_work_change(
    name: &str,
    kind: Kind,
    fields: Vec<v1::FieldChange>,
) -> Result<WorkChange, ClientError> {
    Ok(WorkChange {
        name: read_work_name(name)?,
        kind: read_kind(kind)?,
        fields: read_fields(fields),
    })
}

fn read_kind(kind: Kind) -> Result<TopicChangeKind, ClientError> {
    match kind {
        Kind::Create => Ok(TopicChangeKind::Create),
        Kind::Update => Ok(TopicChangeKind::Update),
        Kind::Delete => Ok(TopicChangeKind::Delete),
        Kind::Unspecified => Err(ClientError::missing("the kind of a change")),
    }
}

fn read_fields(fields: Vec<v1::FieldChange>) -> Vec<FieldChange> {
    let fields = fields.into_iter().map(|field| FieldChange {
        name: field.name,
        before: field.before,
        after: field.after,
    });
    fields.collect()
}

fn read_name(name: &str) -> Result<TopicName, ClientError> {
    Ok(TopicName::parse(name).map_err(ApiError::from)?)
}

fn read_work_name(name: &str) -> Result<WorkName, ClientError> {
    Ok(WorkName::parse(name).map_err(ApiError::from)?)
}
