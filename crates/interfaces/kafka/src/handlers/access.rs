//! DescribeAcls, CreateAcls and DeleteAcls.

use flotilla_client::{Client, ClientError, ErrorCode};

use super::response_error::{Fault, write_fault};
use super::{Exchange, Handled};
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::mapping::acl::Acl;

pub(super) async fn describe(client: &Client, (request, answer): Exchange<'_>) -> Handled {
    let found = find(client, &read_acl(request)?).await;
    answer.i32(0);
    write_fault(answer, found.as_ref().err());
    answer.array(found.unwrap_or_default().1, |answer, acl| {
        write_resource(answer, &acl);
        answer.array([&acl], write_entry);
        answer.end();
    });
    answer.end();
    Ok(())
}

pub(super) async fn create(client: &Client, (request, answer): Exchange<'_>) -> Handled {
    let mut faults = Vec::new();
    for acl in request.structures(read_acl)? {
        faults.push(match acl.to_rule() {
            Ok(rule) => client
                .admin()
                .change_access_rules(vec![rule], Vec::new())
                .await
                .err()
                .map(refused),
            Err(message) => Some(Fault::new(KafkaError::INVALID_REQUEST, message)),
        });
    }
    answer.i32(0);
    answer.array(faults, |answer, fault| {
        write_fault(answer, fault.as_ref());
        answer.end();
    });
    answer.end();
    Ok(())
}

pub(super) async fn delete(client: &Client, (request, answer): Exchange<'_>) -> Handled {
    let mut outcomes = Vec::new();
    for filter in request.structures(read_acl)? {
        outcomes.push(revoke(client, &filter).await);
    }
    answer.i32(0);
    answer.array(outcomes, |answer, deleted| {
        write_fault(answer, deleted.as_ref().err());
        answer.array(deleted.unwrap_or_default(), |answer, acl| {
            write_fault(answer, None);
            write_resource(answer, &acl);
            write_entry(answer, &acl);
        });
        answer.end();
    });
    answer.end();
    Ok(())
}

/// The rules that a filter finds, and the same as ACLs.
async fn find(client: &Client, filter: &Acl) -> Result<(Vec<String>, Vec<Acl>), Fault> {
    let rules = client.admin().list_access_rules().await.map_err(refused)?;
    let found = rules.into_iter().filter_map(|rule| {
        let acl = Acl::from_rule(&rule).filter(|acl| filter.finds(acl))?;
        Some((rule, acl))
    });
    Ok(found.unzip())
}

async fn revoke(client: &Client, filter: &Acl) -> Result<Vec<Acl>, Fault> {
    let (rules, acls) = find(client, filter).await?;
    client
        .admin()
        .change_access_rules(Vec::new(), rules)
        .await
        .map_err(refused)?;
    Ok(acls)
}

fn refused(error: ClientError) -> Fault {
    match error.code() {
        ErrorCode::PermissionDenied => {
            Fault::new(KafkaError::CLUSTER_AUTHORIZATION_FAILED, error.to_string())
        }
        _ => error.into(),
    }
}

fn read_acl(request: &mut Reader) -> Read<Acl> {
    Ok(Acl {
        resource_type: request.i8()?,
        name: request.nullable_string()?,
        pattern_type: request.i8()?,
        principal: request.nullable_string()?,
        host: request.nullable_string()?,
        operation: request.i8()?,
        permission: request.i8()?,
    })
}

fn write_resource(answer: &mut Writer, acl: &Acl) {
    answer.i8(acl.resource_type);
    answer.nullable_string(acl.name.as_deref());
    answer.i8(acl.pattern_type);
}

fn write_entry(answer: &mut Writer, acl: &Acl) {
    answer.nullable_string(acl.principal.as_deref());
    answer.nullable_string(acl.host.as_deref());
    answer.i8(acl.operation);
    answer.i8(acl.permission);
    answer.end();
}
