//! The state of connectors, and requests that change it.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use flotilla_client::ErrorCode;
use flotilla_client::admin::{
    ConnectorActivity, ConnectorChange, ConnectorDescription, ConnectorDetails, ConnectorRequest,
};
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
    let (connector, details) = find(&caller, &name).await?;
    Ok(Json(StatusBody::new(&connector, &details)))
}

pub(super) async fn tasks(
    caller: Caller,
    InPath(name): InPath<String>,
) -> Result<Json<Vec<TaskBody>>, Problem> {
    let (connector, details) = find(&caller, &name).await?;
    let has_task = details.activity != ConnectorActivity::Stopped;
    let task = has_task.then(|| TaskBody::from(&connector));
    Ok(Json(Vec::from_iter(task)))
}

pub(super) async fn task_status(
    caller: Caller,
    InPath((name, task)): InPath<(String, String)>,
) -> Result<Json<TaskStateBody>, Problem> {
    let (connector, details) = find(&caller, &name).await?;
    refuse_other_task(&name, &task)?;
    let task = StatusBody::new(&connector, &details).into_task();
    task.map(Json).ok_or_else(|| {
        let detail = format!("connector {name} has no task, because it is stopped");
        Problem::of_code(ErrorCode::UnknownConnector, detail)
    })
}

pub(super) async fn pause(
    caller: Caller,
    InPath(name): InPath<String>,
) -> Result<StatusCode, Problem> {
    set_paused(&caller, &name, true).await?;
    Ok(StatusCode::ACCEPTED)
}

/// A stopped connector is a paused one that shows no task, and whose offsets can be changed.
pub(super) async fn stop(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
) -> Result<StatusCode, Problem> {
    let name = known_name(&name)?;
    caller.client.admin().stop_connector(&name).await?;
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
    let (connector, details) = find(&caller, &name).await?;
    let status = StatusBody::new(&connector, &details);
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
    let (connector, _) = find(&caller, &name).await?;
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

async fn find(
    Caller(caller): &Caller,
    name: &str,
) -> Result<(ConnectorDescription, ConnectorDetails), Problem> {
    let name = known_name(name)?;
    Ok(caller
        .client
        .admin()
        .describe_connector_details(&name)
        .await?)
}

fn refuse_other_task(name: &str, task: &str) -> Result<(), Problem> {
    if task == TASK.to_string() {
        return Ok(());
    }
    let detail = format!("connector {name} has no task {task}: its only task is {TASK}");
    Err(Problem::of_code(ErrorCode::UnknownConnector, detail))
}
