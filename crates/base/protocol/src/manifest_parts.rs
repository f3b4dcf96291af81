//! Manifests that exceed the size of one gRPC message are sent in parts.

use std::collections::BTreeMap;

use prost::Message;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::server::{ClientStreamingService, Grpc};

use crate::codec::RoomyCodec;
use crate::limits::GRPC_MESSAGE_BYTES_MAX;
use crate::v1;

const PART_BYTES: usize = 2 << 20;
/// What a topic, a subscription or a connector takes in memory beside its strings, and the same for a setting.
const ITEM_BYTES: usize = 128;
const SETTING_BYTES: usize = 64;

/// Serves the call `ApplyManifestInParts`.
pub async fn serve_manifest_parts<S>(
    handler: S,
    request: http::Request<Body>,
) -> http::Response<Body>
where
    S: ClientStreamingService<v1::ManifestPart, Response = v1::ApplyManifestResponse>,
{
    let mut grpc =
        Grpc::new(RoomyCodec::default()).max_decoding_message_size(GRPC_MESSAGE_BYTES_MAX);
    grpc.client_streaming(handler, request).await
}

impl v1::Manifest {
    /// About what the manifest takes in memory, in bytes. This is more than its encoding.
    pub fn size(&self) -> usize {
        let subscriptions = self.subscriptions.iter().flat_map(|all| &all.subscriptions);
        let connectors = self.connectors.iter().flat_map(|all| &all.connectors);
        let sizes = self.topics.iter().map(topic_size);
        let sizes = sizes.chain(subscriptions.map(subscription_size));
        let quotas = self.quotas.iter().flat_map(|all| &all.quotas);
        let sizes = sizes.chain(quotas.map(quota_size));
        let rules = self.rules.iter().flat_map(|all| &all.rules);
        let sizes = sizes.chain(rules.map(|rule| ITEM_BYTES + rule.len()));
        sizes.chain(connectors.map(connector_size)).sum()
    }

    /// Adds the topics, subscriptions and connectors of a part.
    pub fn append(&mut self, part: Self) {
        self.topics.extend(part.topics);
        if let Some(more) = part.subscriptions {
            let all = self.subscriptions.get_or_insert_default();
            all.subscriptions.extend(more.subscriptions);
        }
        if let Some(more) = part.connectors {
            let all = self.connectors.get_or_insert_default();
            all.connectors.extend(more.connectors);
        }
        if let Some(more) = part.rules {
            self.rules.get_or_insert_default().rules.extend(more.rules);
        }
        if let Some(more) = part.quotas {
            let all = self.quotas.get_or_insert_default();
            all.quotas.extend(more.quotas);
        }
    }
}

impl v1::ApplyManifestRequest {
    /// Whether the request can be sent with `ApplyManifest`.
    pub fn fits_one_message(&self) -> bool {
        self.encoded_len() <= GRPC_MESSAGE_BYTES_MAX
    }

    /// The messages for `ApplyManifestInParts`.
    pub fn into_parts(mut self) -> Vec<v1::ManifestPart> {
        let whole = self
            .manifest
            .replace(v1::Manifest::default())
            .unwrap_or_default();
        let topics = divide(whole.topics, topic_size).into_iter();
        let mut manifests: Vec<_> = topics
            .map(|topics| v1::Manifest {
                topics,
                ..v1::Manifest::default()
            })
            .collect();
        if let Some(all) = whole.subscriptions {
            let parts = divide(all.subscriptions, subscription_size).into_iter();
            manifests.extend(parts.map(|subscriptions| v1::Manifest {
                subscriptions: Some(v1::SubscriptionSpecs { subscriptions }),
                ..v1::Manifest::default()
            }));
        }
        if let Some(all) = whole.connectors {
            let parts = divide(all.connectors, connector_size).into_iter();
            manifests.extend(parts.map(|connectors| v1::Manifest {
                connectors: Some(v1::ConnectorSpecs { connectors }),
                ..v1::Manifest::default()
            }));
        }
        if let Some(all) = whole.quotas {
            let parts = divide(all.quotas, quota_size).into_iter();
            manifests.extend(parts.map(|quotas| v1::Manifest {
                quotas: Some(v1::QuotaSpecs { quotas }),
                ..v1::Manifest::default()
            }));
        }
        if let Some(all) = whole.rules {
            let parts = divide(all.rules, |rule| ITEM_BYTES + rule.len()).into_iter();
            manifests.extend(parts.map(|rules| v1::Manifest {
                rules: Some(v1::RuleSpecs { rules }),
                ..v1::Manifest::default()
            }));
        }
        let more = manifests.into_iter().map(v1::manifest_part::Part::More);
        let parts = [v1::manifest_part::Part::Request(self)]
            .into_iter()
            .chain(more);
        let parts = parts.chain([v1::manifest_part::Part::End(v1::ManifestEnd {})]);
        parts
            .map(|part| v1::ManifestPart { part: Some(part) })
            .collect()
    }
}

/// Returns at least one list, because an empty list does not mean the same as an absent one.
fn divide<T>(items: Vec<T>, size: fn(&T) -> usize) -> Vec<Vec<T>> {
    let (mut parts, mut part, mut bytes) = (Vec::new(), Vec::new(), 0);
    for item in items {
        if bytes >= PART_BYTES {
            parts.push(std::mem::take(&mut part));
            bytes = 0;
        }
        bytes += size(&item);
        part.push(item);
    }
    parts.push(part);
    parts
}

fn topic_size(topic: &v1::TopicSpec) -> usize {
    item_size(&topic.name, &topic.config) + topic.schema.as_ref().map_or(0, String::len)
}

fn subscription_size(subscription: &v1::SubscriptionSpec) -> usize {
    item_size(&subscription.name, &subscription.config) + subscription.topic.len()
}

fn connector_size(connector: &v1::ConnectorSpec) -> usize {
    item_size(&connector.name, &connector.properties)
}

fn quota_size(quota: &v1::Quota) -> usize {
    let limits = quota.limits.keys().map(|key| SETTING_BYTES + key.len());
    let warning = quota.warning.as_ref().map_or(0, String::len);
    ITEM_BYTES + quota.principal.len() + warning + limits.sum::<usize>()
}

fn item_size(name: &str, settings: &BTreeMap<String, String>) -> usize {
    let settings = settings
        .iter()
        .map(|(key, value)| SETTING_BYTES + key.len() + value.len());
    ITEM_BYTES + name.len() + settings.sum::<usize>()
}
