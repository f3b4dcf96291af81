//! Reads, sets and resets the offsets of connectors.
//!
//! A change is a request, which the node that captures carries out when the connector is resumed. That node checks a new
//! offset beforehand, so that the caller learns why it is refused.

use flotilla_protocol::v1::connector::OffsetChange;
use flotilla_protocol::v1::connector_offset::Transaction;
use flotilla_protocol::{ApiError, OffsetReply, connector_progress_topic, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::Work;
use flotilla_types::WorkName;

use super::change::existing;
use super::config::{Config, LIFECYCLE_LEVEL};
use super::service::ConnectorService;
use super::{messages, questions, work_id};
use crate::api::owners::authorize_request;
use crate::api::work::{finish_request, request_as_owner, work_states};
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::{errors, majority};

const REQUEST: &str = "offset";

impl Call for v1::DescribeConnectorOffsetRequest {
    type Service = ConnectorService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Connector(&self.name))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::DescribeConnectorOffsetRequest {
    async fn handle(
        self,
        service: &ConnectorService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let name = messages::read_name(&self.name)?;
        majority::catch_up_to_read(&service.node, &origin).await?;
        let state = service.node.state();
        let work = existing(&state, &name)?;
        let at = |lsn| v1::ConnectorOffset {
            lsn,
            ..v1::ConnectorOffset::default()
        };
        let mut offset = match pending(work) {
            Some(change) => change.offset,
            None => position(service, &name, work, &origin).await?.map(at),
        };
        if let Some(offset) = &mut offset {
            offset.server = server_of(&name, work);
        }
        Ok(v1::DescribeConnectorOffsetResponse { offset })
    }
}

impl Call for v1::SetConnectorOffsetRequest {
    type Service = ConnectorService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Connector(&self.name))
    }

    fn audit(&self) -> Audit {
        let change = Change::new("SetConnectorOffset", Resource::Job(&self.name));
        let lsn = self.offset.as_ref().map(|offset| offset.lsn);
        let change = change.with_some("lsn", lsn);
        Audit::Entry(change.with_some("reset", lsn.is_none().then_some(true)))
    }
}

impl LocalCall for v1::SetConnectorOffsetRequest {
    async fn handle(
        self,
        service: &ConnectorService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let name = messages::read_name(&self.name)?;
        change(service, &name, self.offset, &origin).await?;
        Ok(v1::SetConnectorOffsetResponse {})
    }
}

/// `None` resets the offset.
pub(super) async fn change(
    service: &ConnectorService,
    name: &WorkName,
    offset: Option<v1::ConnectorOffset>,
    origin: &Origin,
) -> Result<(), ApiError> {
    let (node, id) = (&service.node, work_id(name.clone()));
    node.catch_up().await?;
    let state = node.state();
    let work = existing(&state, name)?;
    require_support(node).await?;
    require_paused(name, work)?;
    let request = write_change(offset.as_ref());
    // The check uses the secrets of the connector.
    authorize_request(node, &id, &request, origin)?;
    if offset.is_some() {
        let reply = questions::offset(&service.jobs, name, work.version, offset).await?;
        if let OffsetReply::Failed(reason) = reply {
            return Err(errors::invalid(format!("the offset is refused: {reason}")));
        }
        // The check can take a while.
        node.catch_up().await?;
        require_paused(name, existing(&node.state(), name)?)?;
    }
    request_as_owner(node, id.clone(), &request, origin).await?;
    for replaced in changes(work) {
        finish_request(node, id.clone(), replaced.number).await?;
    }
    Ok(())
}

pub(super) async fn require_support(node: &Node) -> Result<(), ApiError> {
    let required = node.require_level(LIFECYCLE_LEVEL, "offsets of connectors");
    // Clients would retry until their deadline.
    (required.await).map_err(|error| errors::invalid(error.message))
}

fn require_paused(name: &WorkName, work: &Work) -> Result<(), ApiError> {
    if Config::read(work).activity.is_paused() {
        return Ok(());
    }
    Err(errors::invalid(format!(
        "the offset of connector {name} cannot be changed while it runs: pause it first"
    )))
}

/// The report is a few seconds old. A paused connector may be moved elsewhere, so its database is asked.
async fn position(
    service: &ConnectorService,
    name: &WorkName,
    work: &Work,
    origin: &Origin,
) -> Result<Option<u64>, ApiError> {
    let is_supported = service.node.state().format_level() >= LIFECYCLE_LEVEL;
    let mut failure = None;
    if is_supported && Config::read(work).activity.is_paused() {
        match questions::offset(&service.jobs, name, work.version, None).await {
            Ok(OffsetReply::At(lsn)) => return Ok(Some(lsn)),
            Ok(OffsetReply::NoSlot) => return Ok(None),
            Ok(OffsetReply::Failed(reason)) => failure = Some(reason),
            Err(error) => failure = Some(error.message),
        }
    }
    let mut states = work_states(&service.jobs, origin, v1::ConnectorState::from_bytes).await?;
    let state = states.remove(connector_progress_topic(name).as_str());
    match (
        state.and_then(|state| parse_lsn(&state.confirmed_lsn)),
        failure,
    ) {
        (None, Some(reason)) => Err(errors::invalid(format!(
            "the offset of connector {name} is unknown: {reason}"
        ))),
        (reported, _) => Ok(reported),
    }
}

/// Debezium's name for the database.
fn server_of(name: &WorkName, work: &Work) -> String {
    let config = Config::read(work);
    let settings = config.generation.outline(name.as_str(), &config.properties);
    settings.map_or_else(|| name.to_string(), |settings| settings.topics.prefix)
}

/// Reads `16/B374D848`, which are the two halves of a number in hexadecimal digits.
fn parse_lsn(text: &str) -> Option<u64> {
    let (high, low) = text.split_once('/')?;
    let half = |text| u32::from_str_radix(text, 16).ok().map(u64::from);
    Some(half(high)? << 32 | half(low)?)
}

/// The latest change that has not been carried out.
pub(super) fn pending(work: &Work) -> Option<OffsetChange> {
    changes(work).pop()
}

fn changes(work: &Work) -> Vec<OffsetChange> {
    let requests = work.requests.iter();
    let changes = requests.filter_map(|(number, text)| read_change(*number, text));
    changes.collect()
}

/// The format in the metadata: `offset`, followed by no number, by the position, or by that and the fields of the transaction.
pub(super) fn write_change(offset: Option<&v1::ConnectorOffset>) -> String {
    let Some(offset) = offset else {
        return REQUEST.to_owned();
    };
    match offset.transaction {
        Some(Transaction { id, lsn, changes }) => {
            format!("{REQUEST} {} {id} {lsn} {changes}", offset.lsn)
        }
        None => format!("{REQUEST} {}", offset.lsn),
    }
}

fn read_change(number: u64, text: &str) -> Option<OffsetChange> {
    let words = text.strip_prefix(REQUEST)?.split_whitespace();
    let numbers: Vec<u64> = words.map(|word| word.parse().ok()).collect::<Option<_>>()?;
    let transaction = match numbers[..] {
        [_, id, lsn, changes] => Some(Transaction {
            id: id.try_into().ok()?,
            lsn,
            changes,
        }),
        _ => None,
    };
    let offset = numbers.first().map(|lsn| v1::ConnectorOffset {
        server: String::new(),
        lsn: *lsn,
        transaction,
    });
    Some(OffsetChange { number, offset })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_changes_round_trip() {
        for text in ["offset", "offset 7", "offset 9 4294967295 8 2"] {
            let change = read_change(1, text).unwrap();
            assert_eq!(write_change(change.offset.as_ref()), text);
        }
        assert_eq!(read_change(1, "copy "), None);
    }

    #[test]
    fn positions_are_numbers_as_in_debezium() {
        assert_eq!(parse_lsn("16/B374D848"), Some(0x16_B374_D848));
        assert_eq!(parse_lsn(""), None);
    }
}
