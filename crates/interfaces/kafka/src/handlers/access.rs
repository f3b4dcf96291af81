//! DescribeAcls, CreateAcls and DeleteAcls.

use std::collections::HashSet;

use flotilla_client::{Client, ErrorCode};
use flotilla_types::kafka_acl;

use super::repeats::distinct;
use super::response_error::{ResponseError, write_error};
use super::{Call, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::limits::{KAFKA_ACL_FILTERS_MAX, KAFKA_REQUEST_ITEMS_MAX};
use crate::mapping::acl::{Acl, LITERAL};

/// The first version with patterns. In version 0, all names are literal.
const PATTERNS_SINCE: i16 = 1;
/// The number of ACLs in one change of the metadata.
const CHANGE_ACLS_MAX: usize = 500;

/// A stored rule, and the ACL to which it belongs.
struct ListedRule {
    text: String,
    acl: Acl,
    is_translated: bool,
}

pub(super) async fn describe(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let filter = read_acl(call, request)?;
    let listed = list(client).await;
    let found = listed.as_ref().map(|listed| acls_of(find(listed, &filter)));
    response.throttle_time();
    write_error(response, listed.as_ref().err());
    response.array(found.unwrap_or_default(), |response, acl| {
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
    let acls = request.structures(|request| read_acl(call, request))?;
    let errors = grant_all(call, client, &acls).await;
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
    let filters = request.structures(|request| read_acl(call, request))?;
    let outcomes = match revoke_all(client, &filters).await {
        Ok(outcomes) => outcomes,
        Err(error) => vec![Err(error); filters.len()],
    };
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

/// Returns the error of each ACL.
async fn grant_all(call: &Call, client: &Client, acls: &[Acl]) -> Vec<Option<ResponseError>> {
    let mut errors = vec![None; acls.len()];
    let mut valid = Vec::new();
    for (index, acl) in acls.iter().enumerate() {
        let rules = if call.session.config.keeps_acls {
            acl.to_stored()
        } else {
            acl.to_rules()
        };
        match rules {
            Ok(rules) => valid.push((index, rules)),
            Err(error) => errors[index] = Some(invalid(error.to_string())),
        }
    }
    // No allowance takes effect before the denials that restrict it.
    valid.sort_by_key(|(index, _)| !acls[*index].is_denial());
    let mut pending: Vec<_> = valid.chunks(CHANGE_ACLS_MAX).rev().collect();
    while let Some(change) = pending.pop() {
        let rules = change
            .iter()
            .flat_map(|(_, rules)| rules.iter().cloned())
            .collect();
        let Err(error) = client.admin().change_access_rules(rules, Vec::new()).await else {
            continue;
        };
        let may_be_about_one = error.code() == ErrorCode::InvalidArgument;
        if may_be_about_one && change.len() > 1 {
            pending.extend(change.chunks(1).rev());
            continue;
        }
        let others = if may_be_about_one {
            Vec::new()
        } else {
            std::mem::take(&mut pending)
        };
        let error = ResponseError::of_cluster(error);
        for (index, _) in change.iter().chain(others.into_iter().flatten()) {
            errors[*index] = Some(error.clone());
        }
    }
    errors
}

/// Returns the ACLs of each filter. As in Kafka, all filters see the same ACLs, and all are deleted at once.
async fn revoke_all(
    client: &Client,
    filters: &[Acl],
) -> Result<Vec<Result<Vec<Acl>, ResponseError>>, ResponseError> {
    let listed = list(client).await?;
    let mut rules = HashSet::new();
    let mut outcomes = Vec::new();
    let mut found_count = 0;
    for filter in filters {
        if outcomes.len() >= KAFKA_ACL_FILTERS_MAX || found_count >= KAFKA_REQUEST_ITEMS_MAX {
            let message = format!(
                "a request can have {KAFKA_ACL_FILTERS_MAX} filters, with {KAFKA_REQUEST_ITEMS_MAX} matches in all"
            );
            outcomes.push(Err(invalid(message)));
            continue;
        }
        let found = find(&listed, filter);
        found_count += found.len();
        rules.extend(found.iter().map(|rule| rule.text.clone()));
        outcomes.push(Ok(acls_of(found)));
        // Each filter reads all rules.
        tokio::task::yield_now().await;
    }
    let revoked = client
        .admin()
        .change_access_rules(Vec::new(), Vec::from_iter(rules))
        .await;
    revoked.map_err(ResponseError::of_cluster)?;
    Ok(outcomes)
}

/// The rules that can be shown as ACLs.
async fn list(client: &Client) -> Result<Vec<ListedRule>, ResponseError> {
    let rules = client.admin().list_access_rules().await;
    let rules = rules.map_err(ResponseError::of_cluster)?;
    let all: HashSet<_> = rules.iter().map(String::as_str).collect();
    let listed = rules.iter().filter_map(|text| {
        let stored = kafka_acl::Acl::parse(text);
        let acl = match &stored {
            Ok(acl) => Acl::from_stored(acl),
            Err(_) => Acl::from_rule(text, &all)?,
        };
        Some(ListedRule {
            text: text.clone(),
            acl,
            is_translated: stored.is_err(),
        })
    });
    Ok(listed.collect())
}

fn find<'a>(listed: &'a [ListedRule], filter: &Acl) -> Vec<&'a ListedRule> {
    let is_found = |rule: &&ListedRule| {
        if rule.is_translated {
            filter.finds_translated(&rule.acl)
        } else {
            filter.finds(&rule.acl)
        }
    };
    listed.iter().filter(is_found).collect()
}

/// Several rules can form one ACL.
fn acls_of(rules: Vec<&ListedRule>) -> Vec<Acl> {
    distinct(rules.into_iter().map(|rule| rule.acl.clone()).collect())
}

fn invalid(message: String) -> ResponseError {
    ResponseError::new(KafkaError::INVALID_REQUEST, message)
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
