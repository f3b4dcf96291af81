//! Converts connectors between API messages and metadata.

use flotilla_cdc_config::{PropertyMessage, shown};
use flotilla_protocol::v1::connector::Deletion;
use flotilla_protocol::v1::connector_request::{AcceptGaps, CopyAgain, Kind, Restart};
use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::{MetadataState, Work, WorkId};
use flotilla_types::WorkName;

use super::config::{Activity, Config};
use super::offsets;
use crate::api::owners::owner_message;
use crate::core::errors;
use crate::core::node::Node;

pub(super) fn warning_messages(warnings: Vec<PropertyMessage>) -> Vec<v1::PropertyWarning> {
    let messages = warnings.into_iter().map(|warning| v1::PropertyWarning {
        property: warning.property,
        message: warning.message,
    });
    messages.collect()
}

/// Secrets are hidden unless `sealed`, which returns them as they are stored.
pub(crate) fn connector(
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
    let deletion = match config.activity {
        Activity::Running | Activity::Paused | Activity::Stopped => Deletion::Unspecified,
        Activity::SlotKept => Deletion::SlotKept,
        Activity::SlotToDrop => Deletion::SlotToDrop,
    };
    let exemptions = match sealed {
        true => Vec::new(),
        false => config.exemptions(&id.name, node.config.secret_keys.as_ref()),
    };
    let requests = work.requests.iter();
    v1::Connector {
        name: id.name.to_string(),
        properties: properties.collect(),
        paused: config.activity.is_paused(),
        stopped: config.activity == Activity::Stopped,
        deletion: deletion.into(),
        exemptions: warning_messages(exemptions),
        generation: config.generation.number(),
        offset_change: offsets::pending(work),
        version: work.version,
        creator: node.owner_of(work).to_string(),
        owner: Some(owner_message(node, state, id, work, sealed)),
        created_at_ms: work.created_at.as_millis(),
        requests: requests
            .filter_map(|(number, text)| Some((*number, read_request(text)?)))
            .collect(),
        state: None,
        warnings: warning_messages(
            config
                .generation
                .warnings(id.name.as_str(), &config.properties),
        ),
    }
}

/// The format in the metadata: `copy`, `copy public.orders,public.items`, the same with `accept`, or `restart`.
pub(super) fn write_request(request: &v1::ConnectorRequest) -> Result<String, ApiError> {
    let (verb, tables) = match &request.kind {
        Some(Kind::CopyAgain(copy)) => ("copy", copy.tables.as_slice()),
        Some(Kind::AcceptGaps(accept)) => ("accept", accept.tables.as_slice()),
        Some(Kind::Restart(_)) => ("restart", &[][..]),
        None => {
            return Err(errors::invalid(
                "the request must be a new copy, a restart, or to accept gaps",
            ));
        }
    };
    if tables.iter().any(|table| table.contains(',')) {
        return Err(errors::invalid(
            "a table with a comma in its name cannot be named: make the request for all tables",
        ));
    }
    Ok(format!("{verb} {}", tables.join(",")))
}

fn read_request(text: &str) -> Option<v1::ConnectorRequest> {
    let (verb, tables) = text.split_once(' ')?;
    let tables = tables.split(',').filter(|table| !table.is_empty());
    let tables = tables.map(str::to_owned).collect();
    let kind = match verb {
        "copy" => Kind::CopyAgain(CopyAgain { tables }),
        "accept" => Kind::AcceptGaps(AcceptGaps { tables }),
        "restart" => Kind::Restart(Restart {}),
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
        for text in [
            "copy ",
            "copy public.orders,public.items",
            "accept public.a",
            "restart ",
        ] {
            assert_eq!(write_request(&read_request(text).unwrap()).unwrap(), text);
        }
        assert_eq!(read_request("drop x"), None);
    }
}
