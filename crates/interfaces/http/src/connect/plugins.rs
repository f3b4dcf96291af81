//! `/connector-plugins`: the only kind of connector, its properties, and the check of a configuration.

use std::collections::BTreeSet;

use axum::Json;
use flotilla_cdc_config::{ConnectorFile, HIDDEN, Properties, PropertyReport, check, is_secret};
use flotilla_client::ErrorCode;
use flotilla_client::internal::compute_share;
use serde::Serialize;

use super::file::name_in;
use crate::extract::{Caller, InPath};
use crate::problem::Problem;

/// Flotilla captures changes as this connector does, with the same properties.
const CLASS: &str = "io.debezium.connector.postgresql.PostgresConnector";
const CLASS_PROPERTY: &str = "connector.class";

#[derive(Serialize)]
pub(super) struct PluginBody {
    class: &'static str,
    #[serde(rename = "type")]
    kind: &'static str,
    version: &'static str,
}

#[derive(Serialize)]
pub(super) struct ValidationBody {
    name: &'static str,
    error_count: usize,
    groups: BTreeSet<&'static str>,
    configs: Vec<PropertyBody>,
}

#[derive(Serialize)]
struct PropertyBody {
    definition: DefinitionBody,
    value: ValueBody,
}

#[derive(Serialize)]
pub(super) struct DefinitionBody {
    name: String,
    #[serde(rename = "type")]
    kind: &'static str,
    required: bool,
    default_value: Option<&'static str>,
    importance: &'static str,
    documentation: &'static str,
    group: &'static str,
    width: &'static str,
    display_name: String,
    dependents: [String; 0],
    order: usize,
}

#[derive(Serialize)]
struct ValueBody {
    name: String,
    value: Option<String>,
    recommended_values: &'static [&'static str],
    errors: Vec<String>,
    visible: bool,
}

impl DefinitionBody {
    fn new(order: usize, report: &PropertyReport) -> Self {
        let definition = &report.definition;
        Self {
            name: report.name.clone(),
            kind: definition.kind.as_str(),
            required: report.is_required,
            default_value: report.default,
            importance: definition.importance.as_str(),
            documentation: definition.documentation,
            group: definition.group.as_str(),
            width: "MEDIUM",
            display_name: report.name.clone(),
            dependents: [],
            order,
        }
    }
}

impl PropertyBody {
    fn new(order: usize, report: PropertyReport) -> Self {
        let hide = |value: String| match is_secret(&report.name) && !value.is_empty() {
            true => HIDDEN.to_owned(),
            false => value,
        };
        Self {
            definition: DefinitionBody::new(order, &report),
            value: ValueBody {
                value: report.value.map(hide),
                recommended_values: report.definition.values,
                errors: report.errors,
                visible: true,
                name: report.name,
            },
        }
    }
}

pub(super) async fn list(_: Caller) -> Json<[PluginBody; 1]> {
    Json([PluginBody {
        class: CLASS,
        kind: "source",
        version: env!("CARGO_PKG_VERSION"),
    }])
}

pub(super) async fn definitions(
    _: Caller,
    InPath(plugin): InPath<String>,
) -> Result<Json<Vec<DefinitionBody>>, Problem> {
    refuse_other_plugin(&plugin)?;
    let class = Properties::from([(CLASS_PROPERTY.to_owned(), CLASS.to_owned())]);
    let reports = check("connector", &class).into_iter().enumerate();
    let definitions = reports.map(|(order, report)| DefinitionBody::new(order, &report));
    Ok(Json(definitions.collect()))
}

pub(super) async fn validate(
    Caller(caller): Caller,
    InPath(plugin): InPath<String>,
    file: ConnectorFile,
) -> Result<Json<ValidationBody>, Problem> {
    refuse_other_plugin(&plugin)?;
    let name = name_in(&file).ok();
    let name = name.map_or_else(|| "connector".to_owned(), |name| name.to_string());
    let mut properties = file.properties.set;
    let class = properties.entry(CLASS_PROPERTY.to_owned());
    class.or_insert_with(|| CLASS.to_owned());
    let reports = flotilla_compute::run(&compute_share(&caller.client), move || {
        check(&name, &properties)
    })
    .await?;
    Ok(Json(ValidationBody {
        name: CLASS,
        error_count: reports.iter().map(|report| report.errors.len()).sum(),
        groups: reports
            .iter()
            .map(|report| report.definition.group.as_str())
            .collect(),
        configs: reports
            .into_iter()
            .enumerate()
            .map(|(order, report)| PropertyBody::new(order, report))
            .collect(),
    }))
}

/// Kafka Connect also accepts the class without its package, and without the word `Connector`.
fn refuse_other_plugin(plugin: &str) -> Result<(), Problem> {
    let short = CLASS.rsplit('.').next().unwrap_or(CLASS);
    let names = [CLASS, short, short.trim_end_matches("Connector")];
    if names.contains(&plugin) {
        return Ok(());
    }
    let detail = format!("there is no connector plugin {plugin}: the only one is {CLASS}");
    Err(Problem::of_code(ErrorCode::UnknownConnector, detail))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plugin_accepts_kafka_connect_aliases() {
        for name in [CLASS, "PostgresConnector", "Postgres"] {
            assert!(refuse_other_plugin(name).is_ok(), "{name}");
        }
        assert!(refuse_other_plugin("FileStreamSource").is_err());
    }
}
