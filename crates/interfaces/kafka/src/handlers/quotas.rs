//! DescribeClientQuotas and AlterClientQuotas.

use flotilla_client::admin::{Quota, QuotaOptions};
use flotilla_client::{Client, ClientError, ErrorCode};
use flotilla_local::AclTarget;
use flotilla_types::kafka_acl::AclOperation;

use super::acl_checks;
use super::response_error::{ResponseError, write_error};
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::mapping::quotas::{EntityPart, USER, key_of, principal_named, to_update, user_named};

/// How a filter matches the name of an entity.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;
/// Each entry of a request is a change of the metadata.
const ENTRIES_MAX: usize = 1_000;

/// The type of an entity, how its name is matched, and the name.
type Component = (String, i8, Option<String>);
/// An entity, and the values of its keys. `None` removes a key.
type Entry = (Vec<EntityPart>, Vec<(String, Option<f64>)>);

pub(super) async fn describe(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let filter = request
        .structures(|request| Ok((request.string()?, request.i8()?, request.nullable_string()?)))?;
    let found = find(call, client, &filter, request.bool()?).await;
    response.throttle_time();
    write_error(response, found.as_ref().err());
    response.array(found.unwrap_or_default(), |response, quota| {
        write_entity(response, &[(USER.to_owned(), user_named(&quota.principal))]);
        let limits: Vec<_> = quota.limits.iter().collect();
        response.array(limits, |response, (kind, value)| {
            response.string(key_of(kind));
            response.f64(value as f64);
            response.end();
        });
        response.end();
    });
    response.end();
    Ok(())
}

pub(super) async fn alter(client: &Client, request: &mut Reader, response: &mut Writer) -> Handled {
    let entries = request.structures(read_entry)?;
    // Tools create users and their quotas in any order. `doctor` reports a quota that limits nobody.
    let options = QuotaOptions::default().force(true).dry_run(request.bool()?);
    let mut errors = Vec::with_capacity(entries.len());
    for entry in &entries {
        errors.push(match entries.len() > ENTRIES_MAX {
            true => Some(invalid(format!("at most {ENTRIES_MAX} entities at a time"))),
            false => alter_one(client, entry, options).await.err(),
        });
    }
    response.throttle_time();
    response.array(
        entries.iter().zip(errors),
        |response, ((entity, _), error)| {
            write_error(response, error.as_ref());
            write_entity(response, entity);
            response.end();
        },
    );
    response.end();
    Ok(())
}

/// A strict filter finds only entities that have no other parts than it has.
async fn find(
    call: &Call,
    client: &Client,
    filter: &[Component],
    is_strict: bool,
) -> Result<Vec<Quota>, ResponseError> {
    acl_checks::require(call, AclOperation::DescribeConfigs, AclTarget::Cluster)?;
    let wanted = match filter {
        _ if filter.iter().any(|(kind, ..)| kind != USER) => return Ok(Vec::new()),
        [] if is_strict => return Ok(Vec::new()),
        [] | [(_, ANY, None)] => None,
        [(_, DEFAULT, None)] => Some(principal_named(None)),
        [(_, EXACT, Some(name))] => Some(principal_named(Some(name))),
        _ => {
            return Err(invalid(
                "a filter names the entity type user once, and has a name only for an exact match",
            ));
        }
    };
    let mut quotas = client.admin().list_quotas().await.map_err(refused)?;
    quotas.retain(|quota| {
        wanted
            .as_ref()
            .is_none_or(|wanted| quota.principal == *wanted)
    });
    Ok(quotas)
}

async fn alter_one(
    client: &Client,
    entry: &Entry,
    options: QuotaOptions,
) -> Result<(), ResponseError> {
    let update = to_update(&entry.0, &entry.1).map_err(invalid)?;
    let changed = client.admin().change_quotas(&[update], options).await;
    for quota in changed.map_err(refused)? {
        // The response has no place for it.
        if let Some(warning) = quota.warning {
            tracing::warn!(
                principal = quota.principal,
                warning,
                "a Kafka client has set a quota without full effect"
            );
        }
    }
    Ok(())
}

fn read_entry(request: &mut Reader) -> Read<Entry> {
    let entity =
        request.structures(|request| Ok((request.string()?, request.nullable_string()?)))?;
    let operations = request.structures(|request| {
        let (key, value, is_removed) = (request.string()?, request.f64()?, request.bool()?);
        Ok((key, (!is_removed).then_some(value)))
    })?;
    Ok((entity, operations))
}

fn write_entity(response: &mut Writer, entity: &[EntityPart]) {
    response.array(entity, |response, (kind, name)| {
        response.string(kind);
        response.nullable_string(name.as_deref());
        response.end();
    });
}

fn invalid(message: impl Into<String>) -> ResponseError {
    ResponseError::new(KafkaError::INVALID_REQUEST, message)
}

fn refused(error: ClientError) -> ResponseError {
    let code = match error.code() {
        ErrorCode::PermissionDenied => KafkaError::CLUSTER_AUTHORIZATION_FAILED,
        ErrorCode::UnknownKey => KafkaError::INVALID_REQUEST,
        _ => KafkaError::of(&error),
    };
    ResponseError::new(code, error.to_string())
}
