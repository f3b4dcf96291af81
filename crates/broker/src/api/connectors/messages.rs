//! Converts connectors between API messages and metadata.

use std::collections::BTreeMap;

use flotilla_cdc_config::{ConnectorSettings, Properties, PropertyMessage, shown};
use flotilla_protocol::v1::connector_request::{CopyAgain, Kind, Restart};
use flotilla_protocol::{ApiError, v1};
use flotilla_state::limits::WORK_CONFIG_BYTES_MAX;
use flotilla_state::metadata::{MetadataRejection, MetadataState, Work, WorkId};
use flotilla_types::{ErrorCode, WorkName};

use crate::api::owners::{owner_message, owner_of};
use crate::api::stored_work::PAUSED;
use crate::core::compute::{compute, refuse_when_abandoned};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// The configuration of a connector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Config {
    /// Secrets are encrypted.
    pub(crate) properties: Properties,
    pub(crate) is_paused: bool,
}

impl Config {
    pub(crate) fn read(work: &Work) -> Self {
        let properties = work.config.iter().filter(|(key, _)| *key != PAUSED);
        Self {
            properties: properties
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect(),
            is_paused: work.config.contains_key(PAUSED),
        }
    }

    pub(crate) fn into_entries(self) -> BTreeMap<String, String> {
        let mut entries = self.properties;
        if self.is_paused {
            entries.insert(PAUSED.to_owned(), String::new());
        }
        entries
    }
}

/// Like [`check`], in the background.
pub(super) async fn check_for(
    origin: &Origin,
    name: &WorkName,
    properties: &Properties,
) -> Result<Vec<v1::PropertyWarning>, ApiError> {
    let (name, properties) = (name.clone(), properties.clone());
    compute(&origin.share(), move || check(&name, &properties)).await
}

/// Refuses invalid properties, with a message about each. It can take a second.
pub(crate) fn check(
    name: &WorkName,
    properties: &Properties,
) -> Result<Vec<v1::PropertyWarning>, ApiError> {
    // A topics file has many connectors.
    refuse_when_abandoned()?;
    let bytes = properties
        .iter()
        .map(|(key, value)| key.len() + value.len());
    let bytes = bytes.sum();
    if bytes > WORK_CONFIG_BYTES_MAX {
        let rejection = MetadataRejection::WorkConfigTooLarge { bytes };
        return Err(errors::from_metadata_rejection(&rejection));
    }
    let parsed = ConnectorSettings::parse(name.as_str(), properties)
        .map_err(|error| ApiError::new(ErrorCode::ConfigInvalid, error.to_string()))?;
    Ok(warning_messages(parsed.warnings))
}

fn warning_messages(warnings: Vec<PropertyMessage>) -> Vec<v1::PropertyWarning> {
    let messages = warnings.into_iter().map(|warning| v1::PropertyWarning {
        property: warning.property,
        message: warning.message,
    });
    messages.collect()
}

/// Secrets are hidden unless `sealed`, which returns them as they are stored.
pub(super) fn connector(
    node: &Node,
    state: &MetadataState,
    id: &WorkId,
    work: &Work,
    sealed: bool,
) -> v1::Connector {
    let config = Config::read(work);
    let properties = config.properties.iter().map(|(key, value)| {
        let value = if sealed {
            value.as_str()
        } else {
            shown(key, value)
        };
        (key.clone(), value.to_owned())
    });
    let requests = work.requests.iter();
    v1::Connector {
        name: id.name.to_string(),
        properties: properties.collect(),
        paused: config.is_paused,
        version: work.version,
        creator: owner_of(node, work).to_string(),
        owner: Some(owner_message(node, state, id, work, sealed)),
        created_at_ms: work.created_at.as_millis(),
        requests: requests
            .filter_map(|(number, text)| Some((*number, read_request(text)?)))
            .collect(),
        state: None,
        warnings: warning_messages(ConnectorSettings::warnings(
            id.name.as_str(),
            &config.properties,
        )),
    }
}

/// The format in the metadata: `copy`, `copy public.orders,public.items` or `restart`.
pub(super) fn write_request(request: &v1::ConnectorRequest) -> Result<String, ApiError> {
    match &request.kind {
        Some(Kind::CopyAgain(copy)) if copy.tables.iter().any(|table| table.contains(',')) => {
            Err(errors::invalid(
                "a table with a comma in its name can only be copied together with all others",
            ))
        }
        Some(Kind::CopyAgain(copy)) => Ok(format!("copy {}", copy.tables.join(","))),
        Some(Kind::Restart(_)) => Ok("restart ".to_owned()),
        None => Err(errors::invalid(
            "the request must be a new copy or a restart",
        )),
    }
}

fn read_request(text: &str) -> Option<v1::ConnectorRequest> {
    let kind = match text.split_once(' ')? {
        ("copy", tables) => {
            let tables = tables.split(',').filter(|table| !table.is_empty());
            let tables = tables.map(str::to_owned).collect();
            Kind::CopyAgain(CopyAgain { tables })
        }
        ("restart", _) => Kind::Restart(Restart {}),
        _ => return None,
    };
    Some(v1::ConnectorRequest { kind: Some(kind) })
}

pub(super) fn read_name(text: &str) -> Result<WorkName, ApiError> {
    WorkName::parse(text).map_err(|error| errors::invalid(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_requests_round_trip() {
        for text in ["copy ", "copy public.orders,public.items", "restart "] {
            assert_eq!(write_request(&read_request(text).unwrap()).unwrap(), text);
        }
        assert_eq!(read_request("drop x"), None);
    }
}
