//! Services as tables and as JSON.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_api_json::{GraphBody, ServiceBody};
use flotilla_client::{InboxStatus, ServiceDescription, ServiceGraph, ServiceList};
use serde_json::{Value, json};

use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table, one_line, or_dash, time_text_in_seconds};

pub(super) fn list(
    list: &ServiceList,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        let services: Vec<_> = list.services.iter().map(ServiceBody::for_cli).collect();
        return output.json(&json!({ "services": services }));
    }
    let mut table = Table::new(["TYPE", "STATUS", "HEALTHY", "VERSIONS", "SINCE"]);
    for service in &list.services {
        let instances = service.instances.iter();
        let versions: BTreeSet<_> = instances
            .map(|one| one.description.version.as_str())
            .collect();
        table.row([
            service.service.to_string(),
            service.health().as_str().to_owned(),
            healthy(service),
            joined(versions),
            or_dash(time_text_in_seconds(service.changed_at)),
        ]);
    }
    output.line(table)
}

pub(super) fn info(
    service: &ServiceDescription,
    inbox: Option<&InboxStatus>,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        let mut described = ServiceBody::for_cli(service);
        described["inbox"] = inbox.map_or(Value::Null, |inbox| {
            json!({
                "topic": inbox.topic.as_str(),
                "waiting": inbox.waiting,
                "dead_letter_topic": inbox.dead_letter_topic.as_str(),
                "dead_letters": inbox.dead_letters,
            })
        });
        return output.json(&described);
    }
    let (status, since) = (
        service.health().as_str(),
        or_dash(time_text_in_seconds(service.changed_at)),
    );
    output.line(format_args!(
        "service {}: {status}, last change at {since}",
        service.service
    ))?;
    if let Some(inbox) = inbox {
        output.line(format_args!(
            "waiting messages: {} in topic {}",
            inbox.waiting, inbox.topic
        ))?;
        output.line(format_args!(
            "dead letters: {} in topic {}",
            inbox.dead_letters, inbox.dead_letter_topic
        ))?;
    }
    let mut table = Table::new([
        "INSTANCE",
        "VERSION",
        "ADDRESS",
        "ENDPOINTS",
        "METADATA",
        "HEALTH",
    ]);
    for instance in &service.instances {
        let description = &instance.description;
        let metadata = description
            .metadata
            .iter()
            .map(|(key, value)| format!("{key}={value}"));
        table.row([
            instance.id.to_string(),
            description.version.clone(),
            joined([&description.address]),
            joined(&description.endpoints),
            joined(metadata),
            joined([instance.error.as_deref().unwrap_or("ok")]),
        ]);
    }
    output.line(table)
}

pub(super) fn health(
    list: &ServiceList,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        let services = list.services.iter().map(|service| {
            let health = json!({ "status": service.health().as_str(), "error": service.error() });
            (service.service.as_str(), health)
        });
        let services: BTreeMap<_, _> = services.collect();
        return output.json(&json!({ "status": list.health().as_str(), "services": services }));
    }
    let mut table = Table::new(["TYPE", "STATUS", "HEALTHY", "ERROR"]);
    for service in &list.services {
        let status = service.health().as_str().to_owned();
        table.row([
            service.service.to_string(),
            status,
            healthy(service),
            joined(service.error()),
        ]);
    }
    output.line(table)
}

pub(super) fn graph(
    graph: &ServiceGraph,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        return output.json(&json!(GraphBody::from(graph)));
    }
    let mut table = Table::new(["FROM", "TO", "KIND", "COUNT", "ERRORS", "MEAN"]);
    for edge in &graph.edges {
        table.row([
            edge.sender().to_owned(),
            edge.to.to_string(),
            edge.kind.as_str().to_owned(),
            edge.count.to_string(),
            edge.errors.to_string(),
            or_dash(edge.mean_ms().map(|mean_ms| format!("{mean_ms:.1} ms"))),
        ]);
    }
    output.line(table)
}

fn healthy(service: &ServiceDescription) -> String {
    format!("{}/{}", service.healthy().count(), service.instances.len())
}

/// Texts of instances in one cell, without characters that would control the terminal.
fn joined(texts: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let texts = texts.into_iter().map(|text| one_line(text.as_ref()));
    let text = texts.collect::<Vec<_>>().join(",");
    or_dash(Some(text).filter(|text| !text.is_empty()))
}
