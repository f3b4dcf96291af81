//! Prefers a node that reaches a majority to the copy of one that does not.
//!
//! A network partition can separate the nodes from each other, while the client reaches all of them.

use std::time::Duration;

use flotilla_protocol::{ApiError, MissingMajority};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tonic::{Response, Status};

use super::Core;
use crate::{NodeChannel, StaleReads};

/// How long the other nodes may take. Those that do not respond are not asked again until they are reachable.
const ASK_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Why a response may be behind.
pub(crate) fn missing_majority<T>(response: &Response<T>) -> Option<MissingMajority> {
    MissingMajority::read(response.metadata().as_ref())
}

/// The content of a response. The caller's observer learns whether it may be behind.
pub(crate) fn accept<T>(response: Response<T>) -> T {
    if let Some(missing) = missing_majority(&response) {
        StaleReads::note(&missing);
    }
    response.into_inner()
}

/// Returns `response` of the node at `address`, unless it may be behind and another node has one that is not. Only reads are
/// marked in this way, so `send` can be repeated.
pub(crate) async fn best_response<T, F, Fut>(
    core: &Core,
    address: &str,
    response: Response<T>,
    send: &F,
) -> Result<Response<T>, ApiError>
where
    F: Fn(NodeChannel, Duration) -> Fut,
    Fut: Future<Output = Result<Response<T>, Status>>,
{
    if missing_majority(&response).is_none() {
        return Ok(response);
    }
    let mut others = core.metadata.addresses();
    others.retain(|other| other != address && !core.metadata.is_unreachable(other));
    let mut asking = FuturesUnordered::new();
    for other in others {
        asking.push(async move {
            // A node with an empty disk would return empty lists without a mark.
            if !core.metadata.responds(&other).await {
                return None;
            }
            let response = core.send_once(&other, ASK_TIMEOUT, send).await;
            Some((other, response))
        });
    }
    while let Some(asked) = asking.next().await {
        let Some((other, result)) = asked else {
            continue;
        };
        match result {
            Ok(confirmed) if missing_majority(&confirmed).is_none() => return Ok(confirmed),
            Ok(_) => {}
            Err(error) if !error.code.is_retryable() => return Err(error),
            Err(error) if error.missing_majority().is_some() => {}
            Err(_) => core.metadata.note_unreachable(&other),
        }
    }
    Ok(response)
}
