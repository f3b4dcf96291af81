//! DescribeConfigs, AlterConfigs and IncrementalAlterConfigs.

use flotilla_client::admin::KafkaNode;
use flotilla_client::internal::{describe_topic_with_keys, list_kafka_nodes_with_zones};
use flotilla_client::{Client, TopicName};
use flotilla_local::AclTarget;
use flotilla_types::kafka_acl::{AclOperation, AclPurpose};
use futures::FutureExt;
use tokio::sync::OnceCell;

use super::acl_checks;
use super::admin::group_settings::{self, GROUP};
use super::admin::require_alter_cluster;
use super::broker_configs::BrokerChanges;
use super::each_topic::{NO_TIMEOUT, change_all};
use super::repeats::merged;
use super::response_error::{ResponseError, parse_name, write_error};
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::mapping::broker_settings::{self, NodeFacts};
use crate::mapping::setting::{Setting, Source};
use crate::mapping::topic_settings::{self, Changes, ClusterDefaults, Operation};

/// The kinds of resources.
pub(super) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
/// What to do with a setting.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// The default replication factor of a cluster with enough nodes.
const USUAL_REPLICATION_FACTOR: usize = 3;
const WITHOUT_EFFECT: &str = "Has no effect in Flotilla.";

/// A kind and a name.
type Resource = (i8, String);
pub(super) type Operations = Vec<(String, Operation)>;
/// All nodes with their zones, which a request reads once.
type Nodes = OnceCell<Vec<(KafkaNode, Option<String>)>>;

/// The defaults of the cluster, which a request reads once.
#[derive(Default)]
pub(super) struct Defaults(OnceCell<ClusterDefaults>);

impl Defaults {
    pub(super) async fn read(&self, client: &Client) -> Result<&ClusterDefaults, ResponseError> {
        let admin = client.admin();
        Ok(self.0.get_or_try_init(|| admin.topic_defaults()).await?)
    }
}

/// What happens to the settings that a request does not name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Others {
    Stay,
    AreReset,
}

pub(super) async fn describe(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let resources = request.structures(|request| {
        let resource = (request.i8()?, request.string()?);
        Ok((resource, vec![request.array(Reader::string)?]))
    })?;
    let with_synonyms = call.version >= 1 && request.bool()?;
    let with_documentation = call.version >= 3 && request.bool()?;
    let (mut described, nodes) = (Vec::with_capacity(resources.len()), Nodes::new());
    let defaults = Defaults::default();
    for ((kind, name), key_lists) in merged(resources) {
        let mut settings = match kind {
            TOPIC => describe_topic(client, &name, &defaults).await,
            BROKER => describe_broker(call, client, &name, &nodes, &defaults).await,
            GROUP => group_settings::describe(client, &name).await,
            _ => Err(unknown_kind()),
        };
        // An empty list means all settings.
        if let (Ok(settings), false) = (&mut settings, key_lists.iter().any(Vec::is_empty)) {
            settings.retain(|setting| key_lists.iter().flatten().any(|key| key == setting.name));
        }
        described.push((kind, name, settings));
    }
    response.throttle_time();
    response.array(described, |response, (kind, name, settings)| {
        write_error(response, settings.as_ref().err());
        response.i8(kind);
        response.string(&name);
        response.array(settings.unwrap_or_default(), |response, setting| {
            let is_default_of_topics =
                || broker_settings::with_cluster_default().any(|(_, name)| name == setting.name);
            let is_read_only = kind == BROKER && !is_default_of_topics();
            write_setting(call, response, &setting, is_read_only);
            if call.version >= 1 {
                let synonyms = with_synonyms.then(|| setting.synonyms());
                response.array(synonyms.unwrap_or_default(), write_synonym);
            }
            if call.version >= 3 {
                response.i8(setting.value_type as i8);
                response.nullable_string(
                    (with_documentation && !setting.has_effect).then_some(WITHOUT_EFFECT),
                );
            }
            response.end();
        });
        response.end();
    });
    response.end();
    Ok(())
}

/// Name, value and source, as in the responses of several requests.
pub(super) fn write_setting(
    call: &Call,
    response: &mut Writer,
    setting: &Setting,
    is_read_only: bool,
) {
    response.string(setting.name);
    response.string(&setting.value);
    response.bool(is_read_only);
    if call.version >= 1 {
        response.i8(setting.source as i8);
    } else {
        let is_default = setting.source == Source::Default;
        response.bool(is_default);
    }
    let is_sensitive = false;
    response.bool(is_sensitive);
}

fn write_synonym(response: &mut Writer, (name, value, source): (&str, &str, Source)) {
    response.string(name);
    response.string(value);
    response.i8(source as i8);
    response.end();
}

async fn describe_topic(
    client: &Client,
    name: &str,
    defaults: &Defaults,
) -> Result<Vec<Setting>, ResponseError> {
    let name = parse_name(name)?;
    let defaults = defaults.read(client).await?;
    let (topic, keys) = describe_topic_with_keys(&client.admin(), &name).await?;
    Ok(topic_settings::describe(&topic, &keys, defaults))
}

async fn describe_broker(
    call: &Call,
    client: &Client,
    name: &str,
    nodes: &Nodes,
    defaults: &Defaults,
) -> Result<Vec<Setting>, ResponseError> {
    acl_checks::require(call, AclOperation::DescribeConfigs, AclTarget::Cluster)?;
    let defaults = defaults.read(client).await?;
    if name.is_empty() {
        return Ok(broker_settings::describe_defaults(defaults));
    }
    let admin = client.admin();
    let read = || list_kafka_nodes_with_zones(&admin).map(|listed| listed.map(|(_, nodes)| nodes));
    let nodes = nodes.get_or_try_init(read).await?;
    let found = nodes
        .iter()
        .find(|(node, _)| node.id.get().to_string() == name);
    let (node, zone) = found.ok_or_else(|| invalid_request("there is no broker with this id"))?;
    let facts = NodeFacts {
        id: node.id.get(),
        zone: zone.as_deref(),
        default_replication_factor: nodes.len().min(USUAL_REPLICATION_FACTOR) as u32,
    };
    Ok(broker_settings::describe(
        &call.session.config,
        &facts,
        defaults,
    ))
}

/// Changes the named settings.
pub(super) async fn alter(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    change(call, client, request, response, Others::Stay).await
}

/// Sets the named settings, and resets all others.
pub(super) async fn replace(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    change(call, client, request, response, Others::AreReset).await
}

/// Reads a list of names and values.
pub(super) fn read_settings(request: &mut Reader) -> Read<Operations> {
    request.structures(|request| {
        Ok((
            request.string()?,
            Operation::set_or_reset(request.nullable_string()?),
        ))
    })
}

/// `None` if one of them is invalid.
fn read_operations(request: &mut Reader) -> Read<Option<Operations>> {
    let operations = request.structures(|request| {
        let name = request.string()?;
        Ok(match (request.i8()?, request.nullable_string()?) {
            (SET, value) => Some((name, Operation::set_or_reset(value))),
            (DELETE, _) => Some((name, Operation::Reset)),
            (APPEND, Some(items)) => Some((name, Operation::Append(items))),
            (SUBTRACT, Some(items)) => Some((name, Operation::Subtract(items))),
            _ => None,
        })
    })?;
    Ok(operations.into_iter().collect())
}

async fn change(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
    others: Others,
) -> Handled {
    let resources: Vec<(Resource, Option<Operations>)> = request.structures(|request| {
        let resource = (request.i8()?, request.string()?);
        Ok(match others {
            Others::Stay => (resource, read_operations(request)?),
            Others::AreReset => (resource, Some(read_settings(request)?)),
        })
    })?;
    let only_validates = request.bool()?;
    let altered = change_all(
        &resources,
        |(resource, _)| resource,
        |(resource, operations)| {
            change_one(
                call,
                client,
                resource,
                operations.as_deref(),
                others,
                only_validates,
            )
            .boxed()
        },
        NO_TIMEOUT,
    )
    .await;
    response.throttle_time();
    response.array(altered, |response, (((kind, name), _), outcome)| {
        write_error(response, outcome.as_ref().err());
        response.i8(*kind);
        response.string(name);
        response.end();
    });
    response.end();
    Ok(())
}

async fn change_one(
    call: &Call,
    client: &Client,
    resource: &Resource,
    operations: Option<&[(String, Operation)]>,
    others: Others,
    only_validates: bool,
) -> Result<(), ResponseError> {
    let operations =
        operations.ok_or_else(|| invalid_request("an operation is unknown, or has no value"))?;
    match resource {
        (TOPIC, name) => {
            change_topic(
                client,
                &parse_name(name)?,
                operations,
                others,
                only_validates,
            )
            .await
        }
        (GROUP, name) => {
            let mut changes = group_settings::changes(name, operations)?;
            if others == Others::AreReset {
                group_settings::reset_others(&mut changes);
            }
            changes.dry_run = only_validates;
            group_settings::change(client, &changes).await
        }
        (BROKER, name) => change_broker(call, name, operations, others, only_validates).await,
        _ => Err(unknown_kind()),
    }
}

async fn change_topic(
    client: &Client,
    name: &TopicName,
    operations: &[(String, Operation)],
    others: Others,
    only_validates: bool,
) -> Result<(), ResponseError> {
    let admin = client.admin();
    let mut current = Vec::new();
    if operations
        .iter()
        .any(|(_, operation)| operation.needs_current_value())
    {
        current = describe_topic(client, name.as_str(), &Defaults::default()).await?;
    }
    let mut changes = match Changes::of(operations, &current) {
        Ok(changes) => changes,
        Err(message) => {
            // As in Kafka, an unknown topic is reported first.
            admin.describe_topic(name).await?;
            return Err(ResponseError::new(KafkaError::INVALID_CONFIG, message));
        }
    };
    if others == Others::AreReset {
        changes.reset_others();
    }
    let (set, reset) = (changes.set.clone(), changes.reset.clone());
    if set.is_empty() && reset.is_empty() {
        admin.describe_topic(name).await?;
    } else if only_validates {
        admin.validate_alter_topic(name, set, reset).await?;
    } else {
        admin.alter_topic(name, set, reset).await?;
        changes.log_without_effect(name.as_str());
    }
    Ok(())
}

async fn change_broker(
    call: &Call,
    name: &str,
    operations: &[(String, Operation)],
    others: Others,
    only_validates: bool,
) -> Result<(), ResponseError> {
    let client = &call.session.client(AclPurpose::AlterClusterConfigs).await?;
    require_alter_cluster(client).await?;
    let mut changes = BrokerChanges::of(name, operations)?;
    if name.is_empty() {
        if others == Others::AreReset {
            changes.reset_others();
        }
        changes.skip_needless_resets(&client.admin().topic_defaults().await?);
    }
    if only_validates {
        changes.validate(client).await
    } else {
        changes.apply(client, &call.session.conditions).await
    }
}

fn unknown_kind() -> ResponseError {
    invalid_request("only topics, groups and brokers have settings here")
}

fn invalid_request(message: &str) -> ResponseError {
    ResponseError::new(KafkaError::INVALID_REQUEST, message)
}
