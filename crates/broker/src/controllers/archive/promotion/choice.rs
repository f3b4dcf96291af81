//! Chooses the point that a standby continues, and finds what is wrong with it.

use bytes::Bytes;
use flotilla_archive::points::{self, Head};
use flotilla_archive::{ArchiveError, Point, read_blob};
use flotilla_protocol::internal::v1::ProbeArchiveRequest;
use flotilla_protocol::v1;
use flotilla_state::metadata::{FormatLevel, MetadataState, Promotion};

use super::error::{PromotionError, Refusal};
use crate::api::backups::{Adoption, Promoting, obstacles_to_promotion, probe_nodes};
use crate::controllers::archive::archiver::Archiver;
use crate::controllers::archive::checking::node_problems;
use crate::controllers::archive::differences::{Differences, Primary, Standby};
use crate::core::takeover::protection_of;

/// A cluster that has written no point this long after its takeover may be lost.
const TAKEOVER_MS: i64 = 60_000;

/// A promotion that has been decided on.
pub(super) struct Choice {
    pub(super) point: Point,
    pub(super) metadata: Bytes,
    pub(super) primary: Primary,
    pub(super) promoting: Promoting,
    /// The accepted problems of the point and of its metadata.
    pub(super) problems: Vec<String>,
    pub(super) accepts_problems: bool,
}

pub(super) async fn choose(
    archiver: &Archiver<'_>,
    head: &Head,
    request: v1::PromoteStandbyRequest,
) -> Result<Choice, PromotionError> {
    let node = &archiver.api.node;
    let origin = node.state().origin();
    let last = require_free(head, origin, request.takes_over, node.now().as_millis())?;
    let is_own = last.origin == origin;
    if !is_own
        && request
            .handed_over_by
            .is_some_and(|primary| primary != last.origin || !last.is_final)
    {
        return Err(Refusal::NoFinalPoint.into());
    }
    let point = points::restorable(&archiver.config.store, last.clone()).await?;
    let point = point.ok_or(Refusal::Empty)?;
    let metadata = match read_metadata(archiver, &point).await {
        Err(error) if error.is_loss() => return Err(PromotionError::Metadata(error)),
        read => read?,
    };
    let mut problems = point_problems(head, &point);
    problems.extend(archiver.latest_followed.problem_with(last));
    let (metadata_problems, primary) = examine_metadata(archiver, &point).await?;
    problems.extend(metadata_problems);
    // After the takeover, a refusal would leave no cluster that accepts writes.
    let accepts_problems = is_own || request.accepts_problems;
    if !accepts_problems && !problems.is_empty() {
        return Err(Refusal::Problems(problems).into());
    }
    let former = last
        .history
        .as_ref()
        .and_then(|history| history.former_origins.last());
    let promotion = Promotion {
        is_lossless: last.is_final && last.number == head.number,
        point_at_ms: point.restorable.unwrap_or_default().taken_at_ms,
        primary: match former {
            Some(former) if is_own => *former,
            Some(_) | None => last.origin,
        },
    };
    let takeover = Adoption::new(node, archiver.config).plan(last, head.number, request.takes_over);
    Ok(Choice {
        point,
        metadata,
        primary,
        promoting: Promoting {
            promotion,
            takeover,
        },
        problems,
        accepts_problems,
    })
}

/// What this cluster cannot use of the metadata of a point, and what its nodes are compared with.
pub(in crate::controllers::archive) async fn examine_metadata(
    archiver: &Archiver<'_>,
    point: &Point,
) -> Result<(Vec<String>, Primary), ArchiveError> {
    let image = read_metadata(archiver, point).await?;
    Ok(match MetadataState::decode(&image) {
        Ok(saved) if saved.format_level() <= FormatLevel::CURRENT => (
            obstacles_to_promotion(&archiver.api.node, &saved),
            Primary::of(&saved),
        ),
        Ok(_) | Err(_) => {
            let problem = "the primary runs a later release: upgrade this standby";
            (vec![problem.to_owned()], Primary::default())
        }
    })
}

/// Asks the nodes whether they can read the point and run its work. Returns the problems with the former, and the differences.
pub(in crate::controllers::archive) async fn compare_nodes(
    archiver: &Archiver<'_>,
    point: &Point,
    primary: &Primary,
) -> (Vec<String>, Differences) {
    let request = ProbeArchiveRequest {
        point_number: point.number,
        point_id: point.id,
        metadata: point.metadata.clone(),
    };
    let node = &archiver.api.node;
    let mut nodes = probe_nodes(&archiver.api.backups, request).await;
    // The settings of this node count even if its probe was too slow.
    let own = nodes.entry(node.id).or_default();
    own.protection = Some(protection_of(&node.config));
    let standby = Standby {
        nodes: &nodes,
        active_nodes: &Vec::from_iter(node.state().active_nodes()),
        retention: archiver.config.retention,
    };
    (
        node_problems(&nodes, standby.retention),
        Differences::between(point, primary, &standby),
    )
}

async fn read_metadata(archiver: &Archiver<'_>, point: &Point) -> Result<Bytes, ArchiveError> {
    let blob = point.metadata.clone().unwrap_or_default();
    let known = archiver.followed_metadata.lock().clone();
    if let Some((key, image)) = known
        && key == blob.key
    {
        return Ok(image);
    }
    let image = read_blob(&archiver.config.store, &blob).await?;
    *archiver.followed_metadata.lock() = Some((blob.key, image.clone()));
    Ok(image)
}

/// The last point, unless another standby has been faster.
fn require_free(
    head: &Head,
    origin: u64,
    takes_over: bool,
    now_ms: i64,
) -> Result<&Point, Refusal> {
    let last = match &head.point {
        Some(last) if last.interval_ms > 0 => last,
        Some(_) | None => return Err(Refusal::Empty),
    };
    let is_abandoned = takes_over && now_ms - last.written_at_ms > TAKEOVER_MS;
    if points::is_takeover(last) && last.origin != origin && !is_abandoned {
        return Err(Refusal::Overtaken);
    }
    Ok(last)
}

/// What a promotion from this recovery point would lack, beyond the last seconds.
fn point_problems(head: &Head, point: &Point) -> Vec<String> {
    let mut problems = Vec::new();
    if head
        .point
        .as_ref()
        .is_some_and(|last| last.number < head.number)
    {
        problems.push(format!(
            "point {} is damaged, so an earlier one would be used",
            head.number
        ));
    }
    if head.point.as_ref().is_some_and(|last| last.is_contested) {
        problems.push("two copies of the primary have written to the archive, and the last point may be of either".to_owned());
    }
    problems.extend(
        point
            .missing
            .iter()
            .map(|part| format!("the last point lacks {part}")),
    );
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_takeover_of_another_cluster_is_respected_for_a_minute() {
        let fork = Point {
            number: 5,
            origin: 2,
            recovery: 1,
            interval_ms: 1,
            forks: vec![5],
            ..Point::default()
        };
        let head = Head {
            point: Some(fork),
            number: 5,
        };
        let refusal =
            |origin, takes_over, now_ms| require_free(&head, origin, takes_over, now_ms).err();
        assert_eq!(refusal(2, false, 0), None);
        assert_eq!(refusal(3, true, 0), Some(Refusal::Overtaken));
        assert_eq!(refusal(3, false, 2 * TAKEOVER_MS), Some(Refusal::Overtaken));
        assert_eq!(refusal(3, true, 2 * TAKEOVER_MS), None);
    }
}
