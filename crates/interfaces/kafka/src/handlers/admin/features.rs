//! UpdateFeatures. The levels follow from the release of the nodes, so only the present ones are accepted.

use flotilla_client::Client;

use super::require_alter_cluster;
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;
use crate::handlers::api_versions::FEATURES;
use crate::handlers::response_error::{ResponseError, write_error};
use crate::handlers::{Call, Handled};

pub(super) async fn update(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let _timeout = request.i32()?;
    let mut updates = request.structures(|request| {
        let update = (request.string()?, request.i16()?);
        let _may_downgrade = request.i8()?;
        Ok(update)
    })?;
    let outcome = check(call, client, &updates).await;
    response.throttle_time();
    write_error(response, outcome.as_ref().err());
    if call.version < 2 {
        if outcome.is_err() {
            updates.clear();
        }
        response.array(updates, |response, (name, _)| {
            response.string(&name);
            write_error(response, None);
            response.end();
        });
    }
    response.end();
    Ok(())
}

async fn check(
    call: &Call,
    client: &Client,
    updates: &[(String, i16)],
) -> Result<(), ResponseError> {
    require_alter_cluster(client).await?;
    let has_features = call.session.has_transactions().await;
    for (name, wanted) in updates {
        let known = FEATURES
            .into_iter()
            .find(|(known, _)| has_features && *known == name.as_str());
        let level = known.map_or(0, |(_, level)| level);
        if *wanted != level {
            let message =
                format!("{name} has level {level}, which only an upgrade of all nodes changes");
            return Err(ResponseError::new(
                KafkaError::INVALID_UPDATE_VERSION,
                message,
            ));
        }
    }
    Ok(())
}
