//! Lets a restored cluster continue the archive of the lost one, so that the records can stay there.

use std::time::Duration;

use flotilla_archive::{ArchiveError, Point, points};
use flotilla_protocol::{ApiError, ErrorReason, v1};
use flotilla_types::ErrorCode;
use tokio::time::sleep;

use crate::core::node::Node;

/// A cluster counts as lost after two intervals and this time without a point.
const SILENCE_MARGIN: Duration = Duration::from_secs(1);
/// A cluster that is catching up writes points less often than this, but objects more often.
const SILENCE_MIN: Duration = Duration::from_secs(3);
/// A restore does not wait longer.
const SILENCE_MAX: Duration = Duration::from_secs(20);

/// Takes the archive of this node over if it has the point of the restore. Returns the number of the recovery then.
pub(super) async fn adopt(
    node: &Node,
    request: &v1::BeginRestoreRequest,
) -> Result<Option<u32>, ApiError> {
    let Some(store) = node.config.archive.as_ref().map(|archive| &archive.store) else {
        return Ok(None);
    };
    let failed = |error| {
        ApiError::new(
            ErrorCode::ConfigInvalid,
            format!("node {} cannot use its archive {store}: {error}", node.id),
        )
        .with_reason(ErrorReason::ArchiveUnavailable)
    };
    let from = match points::read(store, request.point_number).await {
        Ok(point) if point.id == request.point_id => point,
        Ok(_) | Err(ArchiveError::Missing { .. }) => return Ok(None),
        Err(error) => return Err(failed(error)),
    };
    let (head, origin) = (
        points::head(store, from.number - 1).await.map_err(failed)?,
        node.state().origin(),
    );
    if let Some(last) = head
        .point
        .as_ref()
        .filter(|last| last.origin != origin && !request.takes_over)
    {
        let silence = silence_needed(last, node.now().as_millis());
        let refuse = |problem: String| {
            let message = format!("{problem}, or give this cluster another archive.url");
            Err(ApiError::new(ErrorCode::ConfigInvalid, message)
                .with_reason(ErrorReason::ArchiveUnavailable))
        };
        if silence > SILENCE_MAX {
            return refuse(format!(
                "another cluster may still write to {store}: add --take-over if it is gone, try again in {} s",
                silence.as_secs()
            ));
        }
        let before = points::unreferenced_objects(store, head.number)
            .await
            .map_err(failed)?;
        sleep(silence).await;
        if points::unreferenced_objects(store, head.number)
            .await
            .map_err(failed)?
            != before
            || !points::list(store, head.number)
                .await
                .map_err(failed)?
                .is_empty()
        {
            return refuse(format!("another cluster still writes to {store}: stop it"));
        }
    }
    points::adopt(store, head, from, origin, node.now().as_millis())
        .await
        .map(Some)
        .map_err(failed)
}

/// How long the archive must stay unchanged from now on.
fn silence_needed(last: &Point, now_ms: i64) -> Duration {
    let age = Duration::from_millis(u64::try_from(now_ms - last.written_at_ms).unwrap_or(0));
    let whole = Duration::from_millis(last.interval_ms) * 2 + SILENCE_MARGIN;
    whole.saturating_sub(age).max(SILENCE_MIN.min(whole))
}
