//! Replies to questions about the offset of a paused connector.

use flotilla_client::admin::ConnectorOffset;
use flotilla_client::internal::read_connector_offset;
use flotilla_protocol::{OffsetQuestion, OffsetReply};
use tokio::sync::watch;

use super::adoption::{SlotCheck, idle_slot};
use crate::access::OwnedConnector;
use crate::context::Context;
use crate::error::CaptureError;
use crate::report::Report;
use crate::{resolve, setup};

pub(crate) async fn reply(
    question: OffsetQuestion,
    config: &watch::Receiver<OwnedConnector>,
    context: &Context,
    report: &Report,
) -> OffsetReply {
    if !report.is_paused_since(question.version).await {
        let reason = "the connector has not paused yet: look at its status, and try again";
        return OffsetReply::Failed(reason.to_owned());
    }
    let connector = config.borrow().clone();
    let reply = match question.proposal.map(read_connector_offset) {
        Some(offset) => check(&connector, &offset, context, report).await,
        None => position(&connector, context, report).await,
    };
    reply.unwrap_or_else(|error| OffsetReply::Failed(error.to_string()))
}

async fn check(
    connector: &OwnedConnector,
    offset: &ConnectorOffset,
    context: &Context,
    report: &Report,
) -> Result<OffsetReply, CaptureError> {
    let (session, settings) = resolve::connect(connector, context, &report.slot()).await?;
    let check = SlotCheck {
        client: &context.client,
        session: &session,
        settings: &settings,
        connector: &connector.work.name,
        is_first_slot: !report.slot().is_own,
    };
    check.run(Some(offset)).await?;
    Ok(OffsetReply::At(offset.lsn))
}

/// The capture has confirmed all that is stored before it paused.
async fn position(
    connector: &OwnedConnector,
    context: &Context,
    report: &Report,
) -> Result<OffsetReply, CaptureError> {
    let own = report.slot();
    if !own.is_own {
        return Ok(OffsetReply::NoSlot);
    }
    let (session, settings) = resolve::connect(connector, context, &own).await?;
    let slot = idle_slot(&session, resolve::own_name(&settings, &own)).await?;
    Ok(match slot {
        Some(slot) if setup::is_here(&session, &own).await? => {
            OffsetReply::At(slot.confirmed.get())
        }
        _ => OffsetReply::Failed("the database does not have the slot of the connector".to_owned()),
    })
}
