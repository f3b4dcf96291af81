//! The state of connectors, and requests that change it.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use flotilla_client::ErrorCode;
use flotilla_client::admin::{ConnectorChange, ConnectorDescription, ConnectorRequest};
use serde::Deserialize;

use super::bodies::{StatusBody, TaskBody, TaskStateBody};
use super::{TASK, known_name};
use crate::extract::{Caller, InPath, InQuery};
use crate::problem::Problem;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct RestartQuery {
    include_tasks: bool,
    only_failed: bool,
}

pub(super) async fn status(
    caller: Caller,
    InPath(name): InPath<String>,
) -> Result<Json<StatusBody>, Problem> {
    let connector = find(&caller, &name).await?;
    Ok(Json(StatusBody::from(&connector)))
}

pub(super) async fn tasks(
    caller: Caller,
    InPath(name): InPath<String>,
) -> Result<Json<[TaskBody; 1]>, Problem> {
    let connector = find(&caller, &name).await?;
    Ok(Json([TaskBody::from(&connector)]))
}

pub(super) async fn task_status(
    caller: Caller,
    InPath((name, task)): InPath<(String, String)>,
) -> Result<Json<TaskStateBody>, Problem> {
    let connector = find(&caller, &name).await?;
    refuse_other_task(&name, &task)?;
    Ok(Json(StatusBody::from(&connector).into_task()))
}

pub(super) async fn pause(
    caller: Caller,
    InPath(name): InPath<String>,
) -> Result<StatusCode, Problem> {
    set_paused(&caller, &name, true).await?;
    Ok(StatusCode::ACCEPTED)
}

/// In Kafka Connect, a stopped connector has no tasks. Here it is the same as a paused one, which uses no resources.
pub(super) async fn stop(
    caller: Caller,
    InPath(name): InPath<String>,
) -> Result<StatusCode, Problem> {
    set_paused(&caller, &name, true).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn resume(
    caller: Caller,
    InPath(name): InPath<String>,
) -> Result<StatusCode, Problem> {
    set_paused(&caller, &name, false).await?;
    Ok(StatusCode::ACCEPTED)
}

/// The response has a body only if the query asks for more than the connector itself.
pub(super) async fn restart(
    caller: Caller,
    InPath(name): InPath<String>,
    InQuery(query): InQuery<RestartQuery>,
) -> Result<Response, Problem> {
    let connector = find(&caller, &name).await?;
    let status = StatusBody::from(&connector);
    if status.has_failed() || !query.only_failed {
        request_restart(&caller, &connector).await?;
    }
    Ok(if query.include_tasks || query.only_failed {
        (StatusCode::ACCEPTED, Json(status)).into_response()
    } else {
        StatusCode::NO_CONTENT.into_response()
    })
}

pub(super) async fn restart_task(
    caller: Caller,
    InPath((name, task)): InPath<(String, String)>,
) -> Result<StatusCode, Problem> {
    let connector = find(&caller, &name).await?;
    refuse_other_task(&name, &task)?;
    request_restart(&caller, &connector).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn request_restart(
    Caller(caller): &Caller,
    connector: &ConnectorDescription,
) -> Result<(), Problem> {
    let admin = caller.client.admin();
    let request = ConnectorRequest::Restart;
    admin.request_connector(&connector.name, &request).await?;
    Ok(())
}

async fn set_paused(Caller(caller): &Caller, name: &str, is_paused: bool) -> Result<(), Problem> {
    let name = known_name(name)?;
    let change = ConnectorChange {
        paused: Some(is_paused),
        ..ConnectorChange::default()
    };
    caller.client.admin().alter_connector(&name, change).await?;
    Ok(())
}

async fn find(Caller(caller): &Caller, name: &str) -> Result<ConnectorDescription, Problem> {
    let name = known_name(name)?;
    Ok(caller.client.admin().describe_connector(&name).await?)
}

fn refuse_other_task(name: &str, task: &str) -> Result<(), Problem> {
    if task == TASK.to_string() {
        return Ok(());
    }
    let detail = format!("connector {name} has no task {task}: its only task is {TASK}");
    Err(Problem::of_code(ErrorCode::UnknownConnector, detail))
}
