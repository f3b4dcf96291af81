//! `/connectors`: list, create, describe, configure, delete.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::RawQuery;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use flotilla_cdc_config::{ConnectorFile, InitialState, PropertyChanges};
use flotilla_client::admin::{
    ConnectorActivity, ConnectorChange, ConnectorDescription, NewConnector,
};
use flotilla_client::{Client, ClientError, ErrorCode, WorkName};
use serde::{Deserialize, Serialize};

use super::bodies::{self, InfoBody, StatusBody};
use super::errors::invalid_config;
use super::file::{name_in, refuse_other_name};
use super::{known_name, offsets, warnings};
use crate::extract::{Caller, InPath, InQuery, work_name};
use crate::problem::Problem;

#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum ListBody {
    Names(Vec<String>),
    Expanded(BTreeMap<String, ExpandedBody>),
}

#[derive(Serialize)]
pub(super) struct ExpandedBody {
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<StatusBody>,
    #[serde(skip_serializing_if = "Option::is_none")]
    info: Option<InfoBody>,
}

#[derive(Deserialize)]
pub(super) struct DeleteQuery {
    /// Kafka Connect does not have this parameter.
    #[serde(default)]
    force: bool,
}

pub(super) async fn list(
    Caller(caller): Caller,
    RawQuery(query): RawQuery,
) -> Result<Json<ListBody>, Problem> {
    let connectors = caller.client.admin().list_connector_details(false).await?;
    let query = query.unwrap_or_default();
    // The parameter can be repeated.
    let expansions = query
        .split('&')
        .filter_map(|pair| pair.strip_prefix("expand="));
    let expansions: Vec<_> = expansions.collect();
    if expansions.is_empty() {
        let names = connectors
            .iter()
            .map(|(connector, _)| connector.name.to_string());
        return Ok(Json(ListBody::Names(names.collect())));
    }
    let expanded = connectors.iter().map(|(connector, details)| {
        let body = ExpandedBody {
            status: expansions
                .contains(&"status")
                .then(|| StatusBody::new(connector, details)),
            info: expansions
                .contains(&"info")
                .then(|| InfoBody::new(connector, details.activity)),
        };
        (connector.name.to_string(), body)
    });
    Ok(Json(ListBody::Expanded(expanded.collect())))
}

pub(super) async fn create(
    Caller(caller): Caller,
    file: ConnectorFile,
) -> Result<Response, Problem> {
    let name = name_in(&file)?;
    create_from(&caller.client, &name, &file).await
}

async fn create_from(
    client: &Client,
    name: &WorkName,
    file: &ConnectorFile,
) -> Result<Response, Problem> {
    let properties = &file.properties.set;
    let mut new = NewConnector::new(name.clone(), properties.clone());
    let activity = match file.initial_state {
        InitialState::Running => ConnectorActivity::Running,
        InitialState::Paused => ConnectorActivity::Paused,
        InitialState::Stopped => ConnectorActivity::Stopped,
    };
    new.activity = activity;
    if let Some(json) = &file.initial_offsets {
        new.offset = offsets::read(json.as_bytes())?;
    }
    match client.admin().create_connector_with(new).await {
        Ok(created) => Ok(respond(StatusCode::CREATED, &created, activity)),
        Err(error) => Err(invalid_config(client, error, name, properties).await),
    }
}

pub(super) async fn describe(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
) -> Result<Json<InfoBody>, Problem> {
    let name = known_name(&name)?;
    let admin = caller.client.admin();
    let (connector, details) = admin.describe_connector_details(&name).await?;
    Ok(Json(InfoBody::new(&connector, details.activity)))
}

pub(super) async fn config(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
) -> Result<Json<BTreeMap<String, String>>, Problem> {
    let name = known_name(&name)?;
    let connector = caller.client.admin().describe_connector(&name).await?;
    Ok(Json(bodies::config(&connector)))
}

/// Creates the connector if it does not exist.
pub(super) async fn replace(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
    file: ConnectorFile,
) -> Result<Response, Problem> {
    refuse_other_name(&file, &name)?;
    let name = work_name(&name)?;
    let admin = caller.client.admin();
    let change = ConnectorChange {
        set: file.properties.set.clone(),
        replaces: true,
        ..ConnectorChange::default()
    };
    match admin.alter_connector(&name, change).await {
        Ok(changed) => Ok(respond_to_change(&caller.client, &changed).await),
        Err(error) if error.code() == ErrorCode::UnknownConnector => {
            create_from(&caller.client, &name, &file).await
        }
        Err(error) => Err(invalid_config(&caller.client, error, &name, &file.properties.set).await),
    }
}

pub(super) async fn change(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
    file: ConnectorFile,
) -> Result<Response, Problem> {
    refuse_other_name(&file, &name)?;
    let name = known_name(&name)?;
    let admin = caller.client.admin();
    let PropertyChanges { set, reset } = file.properties;
    let change = ConnectorChange {
        set,
        reset,
        ..ConnectorChange::default()
    };
    match admin.alter_connector(&name, change.clone()).await {
        Ok(changed) => Ok(respond_to_change(&caller.client, &changed).await),
        Err(error) => Err(invalid_change(&caller.client, &name, change, error).await),
    }
}

/// The errors of the properties as they would be after the change.
async fn invalid_change(
    client: &Client,
    name: &WorkName,
    change: ConnectorChange,
    error: ClientError,
) -> Problem {
    let present = match error.code() {
        ErrorCode::ConfigInvalid => client.admin().describe_connector(name).await.ok(),
        _ => None,
    };
    let mut properties = present.map_or_else(BTreeMap::new, |present| present.properties);
    properties.retain(|key, _| !change.reset.contains(key));
    properties.extend(change.set);
    invalid_config(client, error, name, &properties).await
}

pub(super) async fn delete(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
    InQuery(query): InQuery<DeleteQuery>,
) -> Result<StatusCode, Problem> {
    let name = known_name(&name)?;
    let admin = caller.client.admin();
    // Kafka Connect does not need the database for this.
    match query.force {
        true => admin.delete_connector(&name, true).await?,
        false => admin.delete_connector_now(&name).await?,
    };
    Ok(StatusCode::NO_CONTENT)
}

async fn respond_to_change(client: &Client, changed: &ConnectorDescription) -> Response {
    let mut activity = ConnectorActivity::Running;
    if changed.is_paused {
        let admin = client.admin();
        let described = admin.describe_connector_details(&changed.name).await;
        activity = described.map_or(ConnectorActivity::Paused, |(_, details)| details.activity);
    }
    respond(StatusCode::OK, changed, activity)
}

fn respond(
    status: StatusCode,
    connector: &ConnectorDescription,
    activity: ConnectorActivity,
) -> Response {
    let mut response = (status, Json(InfoBody::new(connector, activity))).into_response();
    let headers = response.headers_mut();
    if status == StatusCode::CREATED {
        let location = HeaderValue::try_from(format!("/connectors/{}", connector.name))
            .expect("invariant: a name has no characters that headers have not");
        headers.insert(header::LOCATION, location);
    }
    warnings::report(connector, headers);
    response
}
