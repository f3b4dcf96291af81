//! DescribeAcls, CreateAcls and DeleteAcls.

use std::collections::HashSet;

use flotilla_client::Client;

use super::response_error::{ResponseError, write_error};
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::limits::KAFKA_ACL_FILTERS_MAX;
use crate::mapping::acl::{Acl, LITERAL};

/// The first version with patterns. In version 0, all names are literal.
const PATTERNS_SINCE: i16 = 1;

pub(super) async fn describe(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let found = find(client, &read_acl(call, request)?).await;
    response.throttle_time();
    write_error(response, found.as_ref().err());
    response.array(found.unwrap_or_default().1, |response, acl| {
        write_resource(call, response, &acl);
        response.array([&acl], write_entry);
        response.end();
    });
    response.end();
    Ok(())
}

pub(super) async fn create(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let mut errors = Vec::new();
    for acl in request.structures(|request| read_acl(call, request))? {
        errors.push(grant(client, &acl).await.err());
    }
    response.throttle_time();
    response.array(errors, |response, error| {
        write_error(response, error.as_ref());
        response.end();
    });
    response.end();
    Ok(())
}

pub(super) async fn delete(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let mut outcomes = Vec::new();
    for filter in request.structures(|request| read_acl(call, request))? {
        // Each filter reads all rules.
        outcomes.push(match outcomes.len() {
            ..KAFKA_ACL_FILTERS_MAX => revoke(client, &filter).await,
            _ => {
                let message = format!("a request can have {KAFKA_ACL_FILTERS_MAX} filters");
                Err(ResponseError::new(KafkaError::INVALID_REQUEST, message))
            }
        });
    }
    response.throttle_time();
    response.array(outcomes, |response, deleted| {
        write_error(response, deleted.as_ref().err());
        response.array(deleted.unwrap_or_default(), |response, acl| {
            write_error(response, None);
            write_resource(call, response, &acl);
            write_entry(response, &acl);
        });
        response.end();
    });
    response.end();
    Ok(())
}

async fn grant(client: &Client, acl: &Acl) -> Result<(), ResponseError> {
    let rules = acl
        .to_rules()
        .map_err(|error| ResponseError::new(KafkaError::INVALID_REQUEST, error.to_string()))?;
    client
        .admin()
        .change_access_rules(rules, Vec::new())
        .await
        .map_err(ResponseError::of_cluster)?;
    Ok(())
}

/// The rules that a filter finds, and the ACLs that they form.
async fn find(client: &Client, filter: &Acl) -> Result<(Vec<String>, Vec<Acl>), ResponseError> {
    let rules = client
        .admin()
        .list_access_rules()
        .await
        .map_err(ResponseError::of_cluster)?;
    let all: HashSet<_> = rules.iter().map(String::as_str).collect();
    let found = rules.iter().filter_map(|rule| {
        let acl = Acl::from_rule(rule, &all).filter(|acl| filter.finds(acl))?;
        Some((rule.clone(), acl))
    });
    let (rules, mut acls): (Vec<_>, Vec<_>) = found.unzip();
    let mut listed = HashSet::new();
    acls.retain(|acl| listed.insert(acl.clone()));
    Ok((rules, acls))
}

async fn revoke(client: &Client, filter: &Acl) -> Result<Vec<Acl>, ResponseError> {
    let (rules, acls) = find(client, filter).await?;
    client
        .admin()
        .change_access_rules(Vec::new(), rules)
        .await
        .map_err(ResponseError::of_cluster)?;
    Ok(acls)
}

fn read_acl(call: &Call, request: &mut Reader) -> Read<Acl> {
    Ok(Acl {
        resource_type: request.i8()?,
        name: request.nullable_string()?,
        pattern_type: match call.version {
            PATTERNS_SINCE.. => request.i8()?,
            _ => LITERAL,
        },
        principal: request.nullable_string()?,
        host: request.nullable_string()?,
        operation: request.i8()?,
        permission: request.i8()?,
    })
}

fn write_resource(call: &Call, response: &mut Writer, acl: &Acl) {
    response.i8(acl.resource_type);
    response.nullable_string(acl.name.as_deref());
    if call.version >= PATTERNS_SINCE {
        response.i8(acl.pattern_type);
    }
}

fn write_entry(response: &mut Writer, acl: &Acl) {
    response.nullable_string(acl.principal.as_deref());
    response.nullable_string(acl.host.as_deref());
    response.i8(acl.operation);
    response.i8(acl.permission);
    response.end();
}
