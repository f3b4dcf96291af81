//! Asks the leader of a standby for its promotion, and reports how far that has come.

use std::time::Duration;

use flotilla_protocol::{ApiError, ErrorReason, v1};
use flotilla_state::access::Resource;
use flotilla_state::metadata::{ArchiveStanding, PromotionReport};
use flotilla_types::ErrorCode;
use tokio::time::timeout;

use super::ArchiveService;
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::origin::Origin;

/// A call waits this long for the end of the promotion.
const WAIT: Duration = Duration::from_secs(1);
const NO_REPORT: &str = "below format level 4, only the log of the leader of the metadata shows whether the promotion has met damage";

#[derive(Clone, Debug, Default)]
pub(crate) enum PromotionState {
    #[default]
    Idle,
    Running {
        request: v1::PromoteStandbyRequest,
        loaded_records: u64,
    },
    /// Until a caller has been told.
    Failed(ApiError),
}

impl Call for v1::PromoteStandbyRequest {
    type Service = ArchiveService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Administrator
    }

    fn audit(&self) -> Audit {
        let change = Change::new("PromoteStandby", Resource::Cluster);
        Audit::Entry(
            change
                .with("take_over", self.takes_over)
                .with("accept_problems", self.accepts_problems),
        )
    }

    /// The promotion replaces the audit log, so only a later entry stays.
    fn amend_audit(change: Change, response: &Self::Response) -> Option<Change> {
        response.is_done.then_some(change)
    }
}

impl LocalCall for v1::PromoteStandbyRequest {
    async fn handle(
        self,
        service: &ArchiveService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        service.require_level().await?;
        if let Some(response) = service.ask_writer(self, &origin).await? {
            return Ok(response);
        }
        if !node.is_standby() {
            return after_restore(service, self).await;
        }
        service.promotion.send_if_modified(|state| {
            let is_idle = matches!(state, PromotionState::Idle);
            if is_idle {
                *state = PromotionState::Running {
                    request: self,
                    loaded_records: 0,
                };
            }
            is_idle
        });
        let mut states = service.promotion.subscribe();
        let has_ended = |state: &PromotionState| !matches!(state, PromotionState::Running { .. });
        let _ = timeout(WAIT, states.wait_for(has_ended)).await.map(drop);
        let state = states.borrow().clone();
        match state {
            PromotionState::Idle => Ok(v1::PromoteStandbyResponse::default()),
            PromotionState::Running { loaded_records, .. } => Ok(v1::PromoteStandbyResponse {
                loaded_records,
                step: service.progress.lock().takeover.clone(),
                ..Default::default()
            }),
            PromotionState::Failed(error) => {
                service.promotion.send_replace(PromotionState::Idle);
                Err(error)
            }
        }
    }
}

/// A promoted cluster accepts writes when it has written its first point.
async fn after_restore(
    service: &ArchiveService,
    request: v1::PromoteStandbyRequest,
) -> Result<v1::PromoteStandbyResponse, ApiError> {
    let node = &service.node;
    let mut states = node.watch_state();
    let _ = timeout(
        WAIT,
        states.wait_for(|state| state.standing() != ArchiveStanding::Opening),
    )
    .await
    .map(drop);
    let state = node.state();
    let Some(promotion) = state.archive_info().promotion else {
        let message = "this cluster is no standby: connect to one that is new and empty, and has archive.standby=on";
        return Err(ApiError::new(ErrorCode::ConfigInvalid, message));
    };
    if request
        .handed_over_by
        .is_some_and(|primary| primary != promotion.primary || !promotion.is_lossless)
    {
        let message = "this cluster was promoted before, and not from the final point of that handover: run `flotilla \
             standby lost-records` on its former primary";
        return Err(ApiError::new(ErrorCode::ConfigInvalid, message));
    }
    let report = state.archive_info().promotion_report.clone();
    let report = report.unwrap_or_else(|| PromotionReport {
        warnings: vec![NO_REPORT.to_owned()],
        ..PromotionReport::default()
    });
    match state.standing() {
        ArchiveStanding::Opening => {
            let step = match &service.progress.lock().error {
                Some(error) => format!("waiting for the archive: {error}"),
                None => "writing the first recovery point".to_owned(),
            };
            Ok(v1::PromoteStandbyResponse {
                step: Some(step),
                ..Default::default()
            })
        }
        standing if standing.accepts_writes() => Ok(v1::PromoteStandbyResponse {
            is_done: true,
            loaded_records: 0,
            is_lossless: promotion.is_lossless && report.losses.is_empty(),
            point_at_ms: promotion.point_at_ms,
            losses: report.losses,
            warnings: report.warnings,
            step: None,
        }),
        _ => {
            let message = "another cluster has taken over from this one: to make it a standby again, empty its disks";
            Err(ApiError::new(ErrorCode::ConfigInvalid, message)
                .with_reason(ErrorReason::ClusterRetired))
        }
    }
}
