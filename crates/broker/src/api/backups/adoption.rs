//! Lets a restored cluster continue the archive of the lost one, so that the records can stay there.
//!
//! The takeover retires that cluster and cannot be undone. So it is planned first, and carried out when everything is loaded.

use std::time::Duration;

use bytes::Bytes;
use flotilla_archive::points::{Head, Successor};
use flotilla_archive::{ArchiveError, ArchiveStore, Point, SavedTopic, describe_damage, points};
use flotilla_protocol::{ApiError, ErrorReason, v1};
use flotilla_state::metadata::{ArchiveStanding, Promotion, Takeover};
use flotilla_types::ErrorCode;
use tokio::time::sleep;

use super::BackupService;
use crate::core::archive::owner_of;
use crate::core::call::LocalCall;
use crate::core::config::ArchiveConfig;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// A cluster counts as lost after two intervals and this time without a point.
const SILENCE_MARGIN: Duration = Duration::from_secs(1);
/// A cluster that is catching up writes points less often than this, but objects more often.
const SILENCE_MIN: Duration = Duration::from_secs(3);
/// A restore does not wait longer.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// For how long requests are repeated while the store is unavailable.
const PATIENCE: Duration = Duration::from_secs(10);
/// How often a takeover races with a cluster that goes on writing.
const ATTEMPTS_MAX: u32 = 5;

/// What a restore that promotes a standby has been decided on.
#[derive(Clone, Copy)]
pub(crate) struct Promoting {
    pub(crate) promotion: Promotion,
    pub(crate) takeover: Takeover,
}

/// The steps with which this cluster takes its archive over.
pub(crate) struct Adoption<'a> {
    node: &'a Node,
    config: &'a ArchiveConfig,
    store: ArchiveStore,
}

/// The point of the restore, if the archive of this node has it.
pub(super) async fn own_point(
    node: &Node,
    number: u64,
    id: u64,
) -> Result<Option<Point>, ApiError> {
    let Some(config) = &node.config.archive else {
        return Ok(None);
    };
    let point = points::read_exactly(&config.store, number, id).await;
    point.map_err(|error| unusable(node, config, &error))
}

impl<'a> Adoption<'a> {
    pub(crate) fn new(node: &'a Node, config: &'a ArchiveConfig) -> Self {
        Self {
            node,
            config,
            store: config.store.with_patience(PATIENCE),
        }
    }

    /// `last` is the last intact point, and `number` that of the last one. A takeover that `is_forced` lets its writer go on meanwhile.
    pub(crate) fn plan(&self, last: &Point, number: u64, is_forced: bool) -> Takeover {
        Takeover {
            writer: last.origin,
            // The point after a final one cancels the handover.
            last_point: (last.is_final || !is_forced).then_some(number),
            recovery: points::next_recovery(last, self.node.state().origin()),
        }
    }

    /// Plans the takeover for a restore of the point `from`, if the cluster of the archive is gone.
    pub(super) async fn prepare(
        &self,
        from: &Point,
        is_forced: bool,
    ) -> Result<Takeover, ApiError> {
        let head = self.head_since(from).await?;
        let last = head.point.as_ref().unwrap_or(from);
        if !is_forced {
            self.require_silence(last, head.number).await?;
        }
        Ok(self.plan(last, head.number, is_forced))
    }

    /// Whether the takeover can be left to the last step of a restore. A node of an earlier release would omit it, and a cluster that
    /// goes on writing could delete an old point meanwhile.
    pub(super) fn can_wait(&self, from: &Point, takeover: Takeover) -> bool {
        let may_expire = takeover.last_point.is_none()
            && age_of(from, self.node.now().as_millis()) > self.config.retention / 2;
        self.node.state().format_level() >= Takeover::LEVEL && !may_expire
    }

    /// Waits until the writer of the last point counts as lost. Fails if it writes meanwhile.
    pub(crate) async fn require_silence(&self, last: &Point, number: u64) -> Result<(), ApiError> {
        if last.origin == self.node.state().origin() {
            return Ok(());
        }
        let store = &self.store;
        let silence = silence_needed(last, self.node.now().as_millis());
        if silence > SILENCE_MAX {
            return Err(self.refusal(&format!(
                "another cluster may still write to {store}: add --take-over if it is gone, try again in {} s",
                silence.as_secs()
            )));
        }
        let failed = |error| self.unusable(&error);
        let before = points::unreferenced_objects(store, number)
            .await
            .map_err(failed)?;
        sleep(silence).await;
        let after = points::unreferenced_objects(store, number)
            .await
            .map_err(failed)?;
        let later_points = points::list(store, number).await.map_err(failed)?;
        if after != before || !later_points.is_empty() {
            return Err(self.still_written());
        }
        Ok(())
    }

    /// Writes the point that retires the other cluster. It can be repeated.
    pub(crate) async fn take_over(&self, from: &Point, takeover: Takeover) -> Result<(), ApiError> {
        let origin = self.node.state().origin();
        for _ in 0..ATTEMPTS_MAX {
            let head = self.head_since(from).await?;
            match next_step(&head, from, origin, takeover) {
                TakeoverStep::Write => {}
                TakeoverStep::Done => return Ok(()),
                TakeoverStep::StillWritten => break,
                TakeoverStep::Overtaken => {
                    let message =
                        "another cluster has taken the archive over meanwhile: use that one";
                    return Err(ApiError::new(ErrorCode::VersionConflict, message));
                }
            }
            // A cluster that has gone on writing has also gone on deleting.
            let exists = points::exists(&self.store, from.number, from.id).await;
            if !exists.map_err(|error| self.unusable(&error))? {
                return Err(expired_point());
            }
            let successor = Successor {
                origin,
                now_ms: self.node.now().as_millis(),
                retention: self.config.retention,
            };
            match Box::pin(points::adopt(&self.store, head, from.clone(), successor)).await {
                Ok(_) => return Ok(()),
                Err(ArchiveError::Conflict { .. }) => {}
                Err(error) => return Err(self.unusable(&error)),
            }
        }
        Err(self.still_written())
    }

    async fn head_since(&self, from: &Point) -> Result<Head, ApiError> {
        let head = Box::pin(points::head(&self.store, from.number - 1)).await;
        head.map_err(|error| self.unusable(&error))
    }

    fn still_written(&self) -> ApiError {
        self.refusal(&format!(
            "another cluster still writes to {}: stop it",
            self.store
        ))
    }

    fn refusal(&self, problem: &str) -> ApiError {
        let alternative = if self.config.is_standby {
            "run `flotilla cluster handover` there, which loses nothing"
        } else {
            "give this cluster another archive.url"
        };
        ApiError::new(
            ErrorCode::ConfigInvalid,
            format!("{problem}, or {alternative}"),
        )
        .with_reason(ErrorReason::ArchiveUnavailable)
    }

    fn unusable(&self, error: &ArchiveError) -> ApiError {
        unusable(self.node, self.config, error)
    }
}

#[derive(Debug, PartialEq, Eq)]
enum TakeoverStep {
    Write,
    /// An earlier attempt has written the point.
    Done,
    StillWritten,
    Overtaken,
}

/// What the cluster `origin` does at this end of the archive, in order to continue `from`.
fn next_step(head: &Head, from: &Point, origin: u64, takeover: Takeover) -> TakeoverStep {
    let last = head.point.as_ref().unwrap_or(from);
    let taken_at_ms = |point: &Point| point.restorable.unwrap_or_default().taken_at_ms;
    if points::next_recovery(last, origin) != takeover.recovery
        || ![origin, takeover.writer].contains(&last.origin)
    {
        return TakeoverStep::Overtaken;
    }
    if last.origin == origin {
        // An abandoned restore may have chosen another point.
        if points::is_takeover(last) && taken_at_ms(last) != taken_at_ms(from) {
            return TakeoverStep::Write;
        }
        return TakeoverStep::Done;
    }
    if takeover
        .last_point
        .is_some_and(|number| number != head.number)
    {
        return TakeoverStep::StillWritten;
    }
    TakeoverStep::Write
}

pub(super) fn expired_point() -> ApiError {
    let message = "the archive of this node no longer has the recovery point: stop the cluster that writes to it, and begin again";
    ApiError::new(ErrorCode::ConfigInvalid, message)
}

impl LocalCall for v1::DescribeTakeoverRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        node.catch_up().await?;
        let state = node.state();
        let Some(config) = node
            .config
            .archive
            .as_ref()
            .filter(|_| state.standing() == ArchiveStanding::Retired)
        else {
            let message = "this cluster is not retired: connect to the former primary, and let it reach its archive";
            return Err(ApiError::new(ErrorCode::ConfigInvalid, message));
        };
        let continued = Box::pin(points::continued_point(&config.store, &owner_of(&state))).await;
        let Some(point) = continued.map_err(|error| unusable(node, config, &error))? else {
            let message = "the archive no longer has the point of the takeover: save this cluster with `flotilla backup`";
            return Err(ApiError::new(ErrorCode::ConfigInvalid, message));
        };
        let cut_of = |(id, saved): (u64, SavedTopic)| v1::TopicCut {
            id,
            name: saved.name,
            is_internal: saved.is_internal,
            is_compacted: saved.is_compacted,
            partitions: Vec::from_iter(saved.partitions.into_iter().map(|saved| {
                v1::PartitionCut {
                    tables: Bytes::new(),
                    ..saved.cut.unwrap_or_default()
                }
            })),
        };
        let damage = describe_damage(&point, &point.damage).into_iter();
        let damage = damage.map(|(id, description)| v1::DamagedRecords {
            topic_id: id.topic.get(),
            description,
        });
        Ok(v1::DescribeTakeoverResponse {
            damage: damage.collect(),
            topics: point.topics.into_iter().map(cut_of).collect(),
        })
    }
}

fn unusable(node: &Node, config: &ArchiveConfig, error: &ArchiveError) -> ApiError {
    let message = format!(
        "node {} cannot use its archive {}: {error}",
        node.id, config.store
    );
    ApiError::new(ErrorCode::ConfigInvalid, message).with_reason(ErrorReason::ArchiveUnavailable)
}

/// How long the archive must stay unchanged from now on.
fn silence_needed(last: &Point, now_ms: i64) -> Duration {
    let age = age_of(last, now_ms);
    let whole = Duration::from_millis(last.interval_ms) * 2 + SILENCE_MARGIN;
    whole.saturating_sub(age).max(SILENCE_MIN.min(whole))
}

fn age_of(point: &Point, now_ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(now_ms - point.written_at_ms).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use flotilla_archive::PointReference;

    use super::*;

    const PRIMARY: u64 = 1;
    const OWN: u64 = 2;
    const RIVAL: u64 = 3;

    /// A point of the primary, or the takeover of another cluster.
    fn point(origin: u64, number: u64, taken_at_ms: i64) -> Point {
        Point {
            origin,
            number,
            recovery: u32::from(origin != PRIMARY),
            forks: vec![number],
            restorable: Some(PointReference {
                taken_at_ms,
                ..PointReference::default()
            }),
            ..Point::default()
        }
    }

    fn step(last: Point, last_point: Option<u64>) -> TakeoverStep {
        let head = Head {
            number: last.number,
            point: Some(last),
        };
        let takeover = Takeover {
            writer: PRIMARY,
            last_point,
            recovery: 1,
        };
        next_step(&head, &point(PRIMARY, 5, 50), OWN, takeover)
    }

    #[test]
    fn only_a_forced_takeover_follows_later_points_of_the_primary() {
        assert_eq!(step(point(PRIMARY, 5, 50), Some(5)), TakeoverStep::Write);
        assert_eq!(
            step(point(PRIMARY, 6, 60), Some(5)),
            TakeoverStep::StillWritten
        );
        assert_eq!(step(point(PRIMARY, 6, 60), None), TakeoverStep::Write);
    }

    #[test]
    fn no_takeover_follows_a_faster_one() {
        for last_point in [Some(5), None] {
            assert_eq!(
                step(point(RIVAL, 6, 50), last_point),
                TakeoverStep::Overtaken
            );
        }
    }

    #[test]
    fn repeated_takeover_writes_only_for_another_point() {
        assert_eq!(step(point(OWN, 6, 50), Some(5)), TakeoverStep::Done);
        assert_eq!(step(point(OWN, 6, 40), Some(5)), TakeoverStep::Write);
    }
}
