//! The errors that differ from those of the HTTP port.

use std::collections::BTreeMap;

use axum::extract::Request;
use flotilla_client::internal::compute_share;
use flotilla_client::{Client, ClientError, ErrorCode, WorkName};

use crate::problem::{Problem, ProblemCode};

pub(super) async fn route_not_found(request: Request) -> Problem {
    let detail = format!(
        "{} {} is not a path of Kafka Connect's REST interface, or Flotilla does not support it",
        request.method(),
        request.uri().path()
    );
    Problem::new(ProblemCode::RouteNotFound, detail)
}

/// The error for invalid properties, which programs recognize by its first and last line. Other errors stay as they are.
pub(super) async fn invalid_config(
    client: &Client,
    error: ClientError,
    name: &WorkName,
    properties: &BTreeMap<String, String>,
) -> Problem {
    if error.code() != ErrorCode::ConfigInvalid {
        return error.into();
    }
    let (name, properties) = (name.clone(), properties.clone());
    let check = move || flotilla_cdc_config::check(name.as_str(), &properties);
    let reports = flotilla_compute::run(&compute_share(client), check).await;
    let reports = reports.unwrap_or_default().into_iter();
    let mut errors: Vec<_> = reports
        .flat_map(|report| {
            let errors = report.errors.into_iter();
            errors.map(move |error| format!("{}: {error}", report.name))
        })
        .collect();
    if errors.is_empty() {
        // Only the cluster knows this error.
        errors.push(error.to_string());
    }
    let detail = format!(
        "Connector configuration is invalid and contains the following {} error(s):\n{}\nYou can also find the \
         above list of errors at the endpoint `/connector-plugins/{{connectorType}}/config/validate`",
        errors.len(),
        errors.join("\n")
    );
    Problem::of_code(ErrorCode::ConfigInvalid, detail)
}
