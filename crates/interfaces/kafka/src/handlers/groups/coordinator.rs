//! FindCoordinator and ListGroups. Any node serves any group, but only the leader of its coordinator does so without forwarding.
//!
//! Clients ask all nodes for their groups and expect each group once. Nodes can disagree about leaders, so a hash decides which one
//! lists a group.

use std::collections::HashSet;

use flotilla_client::Client;
use flotilla_client::internal::group_names::name_of;
use flotilla_client::kafka_groups::GroupSummary;
use flotilla_local::AclTarget;
use flotilla_types::internal_names::PREFIX;
use flotilla_types::kafka_acl::AclOperation;
use flotilla_types::partition_of_key;

use super::describe::group_type;
use super::{group_error, parse_group};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;
use crate::handlers::acl_checks;
use crate::handlers::cluster::{Broker, Brokers, NO_NODE, number, write_broker};
use crate::handlers::concurrent::{self, SMALL_PARTS_MAX};
use crate::handlers::repeats::distinct;
use crate::handlers::response_error::{ResponseError, code_of, write_error};
use crate::handlers::{Call, Handled, share};

/// The kinds of keys.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

pub(in crate::handlers) async fn find(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let version = call.version;
    let only_key = (version <= 3).then(|| request.string()).transpose()?;
    let kind = if version >= 1 { request.i8()? } else { GROUP };
    let brokers = match kind {
        GROUP | TRANSACTION if is_misdirected(call, client).await => Err(unavailable()),
        GROUP | TRANSACTION => Brokers::read(call, client).await.map_err(|_| unavailable()),
        _ => Err(ResponseError::new(
            KafkaError::INVALID_REQUEST,
            "only groups and transactions have coordinators",
        )),
    };
    let no_broker = Broker {
        rack: None,
        id: NO_NODE,
        host: String::new(),
        port: -1,
    };
    if version >= 1 {
        response.throttle_time();
    }
    if let Some(key) = only_key {
        let found = find_one(call, &brokers, kind, &key).await;
        match version {
            0 => response.i16(code_of(&found)),
            _ => write_error(response, found.as_ref().err()),
        }
        write_broker(response, found.unwrap_or(&no_broker));
    } else {
        let keys = distinct(request.array(Reader::string)?);
        let found = concurrent::each(&keys, SMALL_PARTS_MAX, |key| {
            Box::pin(find_one(call, &brokers, kind, key))
        })
        .await;
        response.array(
            Vec::from_iter(keys.iter().zip(found)),
            |response, (key, found)| {
                response.string(key);
                write_broker(response, found.as_ref().unwrap_or(&&no_broker));
                write_error(response, found.as_ref().err());
                response.end();
            },
        );
    }
    response.end();
    Ok(())
}

async fn find_one<'a>(
    call: &Call,
    brokers: &'a Result<Brokers, ResponseError>,
    kind: i8,
    key: &str,
) -> Result<&'a Broker, ResponseError> {
    let brokers = brokers.as_ref().map_err(ResponseError::clone)?;
    // Transactional ids are stored in the same form as group ids.
    let name = parse_group(key)?;
    let target = match kind {
        GROUP => AclTarget::Group(name.as_str()),
        _ => AclTarget::TransactionalId(name.as_str()),
    };
    acl_checks::require(call, AclOperation::Describe, target)?;
    let leader = call
        .session
        .local
        .coordinator_leader(&name)
        .await
        .map(number);
    let leader = brokers.reachable().find(|broker| Some(broker.id) == leader);
    leader
        .or_else(|| node_of(brokers, name.as_str()))
        .ok_or_else(unavailable)
}

/// Whether the client has nothing to read in a cluster that is superseded, such as a standby. It would stay with its coordinator.
async fn is_misdirected(call: &Call, client: &Client) -> bool {
    if !call.session.local.is_superseded() {
        return false;
    }
    let topics = client.admin().describe_topics(&[]).await;
    let is_empty = topics.is_ok_and(|topics| {
        let mut topics = topics.into_iter();
        topics.all(|(name, _)| name.as_str().starts_with(PREFIX))
    });
    if is_empty {
        call.session.turn_away(&call.client_id);
    }
    is_empty
}

pub(in crate::handlers) async fn list(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let version = call.version;
    let mut filter = |from| {
        if version >= from {
            request.array(Reader::string)
        } else {
            Ok(Vec::new())
        }
    };
    let lowercase =
        |names: Vec<String>| HashSet::from_iter(names.iter().map(|name| name.to_ascii_lowercase()));
    let (states, types) = (lowercase(filter(4)?), lowercase(filter(5)?));
    let passes = |filter: &HashSet<String>, value: &str| {
        filter.is_empty() || filter.contains(&value.to_ascii_lowercase())
    };
    let listed = groups_here(call, client).await;
    if version >= 1 {
        response.throttle_time();
    }
    response.i16(code_of(&listed));
    let mut groups = listed.unwrap_or_default();
    groups.retain(|group| {
        passes(&states, &group.state) && passes(&types, group_type(&group.protocol))
    });
    response.array(groups, |response, group| {
        response.string(&name_of(&group.group_id, group.full_name.as_deref()));
        response.string(&group.protocol_type);
        if version >= 4 {
            response.string(&group.state);
        }
        if version >= 5 {
            response.string(group_type(&group.protocol));
        }
        response.end();
    });
    response.end();
    Ok(())
}

async fn groups_here(call: &Call, client: &Client) -> Result<Vec<GroupSummary>, ResponseError> {
    let brokers = Brokers::read(call, client)
        .await
        .map_err(|_| unavailable())?;
    let listed = client.kafka_groups().list().await;
    let mut groups = listed.map_err(|error| {
        if error.code().is_retryable() {
            unavailable()
        } else {
            group_error(error)
        }
    })?;
    let here = number(call.session.config.node);
    let is_here = |group: &str| node_of(&brokers, group).is_some_and(|node| node.id == here);
    groups.retain(|group| is_here(&group.group_id));
    groups.extend(share::list_groups(client, is_here).await?);
    Ok(groups)
}

/// Rendezvous hashing: if a node fails, only its own groups move.
pub(in crate::handlers) fn node_of<'a>(brokers: &'a Brokers, group: &str) -> Option<&'a Broker> {
    let weight =
        |broker: &&Broker| partition_of_key(format!("{}/{group}", broker.id).as_bytes(), 1 << 30);
    brokers.reachable().max_by_key(weight)
}

fn unavailable() -> ResponseError {
    ResponseError::new(
        KafkaError::COORDINATOR_NOT_AVAILABLE,
        "the cluster is not ready: try again",
    )
}
