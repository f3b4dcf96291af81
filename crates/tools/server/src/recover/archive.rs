//! Reads the last point of the archive, from which partitions without a surviving replica continue.

use flotilla_archive::{
    ArchiveError, Point, describe_damage, find_absent, points, saved_partitions,
};
use flotilla_raft::recovery::{ArchivedPoint, ArchivedRecords, Loss, Report};
use flotilla_types::Offset;

use crate::config::ServerConfig;

/// A report names this many partitions of which the archive has more than the survivor.
const NAMED_MAX: usize = 10;

pub(super) enum Archive {
    /// `archive.url` is not set.
    Off,
    Unusable(ArchiveError),
    /// With its damaged records, in words.
    Read(ArchivedPoint, Vec<String>),
}

/// A recovery would empty partitions whose records an archive may have.
#[derive(Debug, thiserror::Error)]
#[error(
    "no survivor has partition {partition}, and the archive, which may have its records, cannot be used: {cause}. To let it \
     begin again empty, add --force"
)]
pub(super) struct ArchiveNeeded {
    partition: String,
    cause: ArchiveError,
}

impl Archive {
    pub(super) async fn read(config: &ServerConfig) -> Self {
        read_last_point(config).await.unwrap_or_else(Self::Unusable)
    }

    pub(super) fn point(&self) -> Option<ArchivedPoint> {
        match self {
            Self::Read(point, _) => Some(point.clone()),
            Self::Off | Self::Unusable(_) => None,
        }
    }

    /// Fails if the cluster has written an archive that is needed now, and that is only out of reach.
    pub(super) fn require_usable(&self, report: &Report) -> Result<(), ArchiveNeeded> {
        let Self::Unusable(cause) = self else {
            return Ok(());
        };
        match first_emptied(report) {
            Some(partition) if report.archive_location.is_some() => Err(ArchiveNeeded {
                partition,
                cause: cause.clone(),
            }),
            Some(_) | None => Ok(()),
        }
    }

    /// What the archive has and the recovery does not use, and what it lacks.
    pub(super) fn warnings(&self, report: &Report) -> Vec<String> {
        let Some(location) = &report.archive_location else {
            return Vec::new();
        };
        let cause = match (self, report.archived_point) {
            (Self::Read(_, damage), Some(number)) => {
                let damage = damage
                    .iter()
                    .map(|records| format!("the archive lacks {records}"));
                return damage.chain(later_records(report, number)).collect();
            }
            (Self::Read(..), None) => "another cluster has taken it over".to_owned(),
            (Self::Unusable(error), _) => error.to_string(),
            (Self::Off, _) => "archive.url is not set for this command".to_owned(),
        };
        let consequence = first_emptied(report).map(|partition| {
            format!(", so lost partitions such as {partition} get no records from it")
        });
        vec![format!(
            "the archive {location} is not used{}: {cause}",
            consequence.unwrap_or_default()
        )]
    }
}

async fn read_last_point(config: &ServerConfig) -> Result<Archive, ArchiveError> {
    let Some(archive) = config.archive.open()? else {
        return Ok(Archive::Off);
    };
    let head = points::head(&archive.store, 0).await?;
    let point = head.point.ok_or(ArchiveError::NoOwnPoint)?;
    if point.is_contested {
        let problem = "two copies of the cluster have written to it";
        return Err(ArchiveError::Invalid(problem.to_owned()));
    }
    let mut damage = find_absent(&archive.store, &point).await?;
    damage.extend_from_slice(&point.damage);
    let damage = describe_damage(&point, &damage).into_values().collect();
    Ok(Archive::Read(archived_point(&point), damage))
}

fn archived_point(point: &Point) -> ArchivedPoint {
    let partitions = saved_partitions(point).filter_map(|(id, saved)| {
        let cut = saved.cut.as_ref().filter(|cut| cut.end_offset > 0)?;
        let records = ArchivedRecords {
            start: Offset::new(cut.log_start),
            end: Offset::new(cut.end_offset),
            tables: cut.tables.clone(),
        };
        Some((id, records))
    });
    ArchivedPoint {
        number: point.number,
        origin: point.origin,
        recovery: point.recovery,
        partitions: partitions.collect(),
    }
}

fn first_emptied(report: &Report) -> Option<String> {
    let mut partitions = report.partitions.iter();
    let emptied = partitions.find(|partition| partition.group.loss == Loss::Everything)?;
    Some(format!("{}/{}", emptied.topic, emptied.index))
}

/// The warning about replicas on this node that end before the archive does.
fn later_records(report: &Report, point: u64) -> Option<String> {
    let later = report.partitions.iter().filter_map(|partition| {
        let own_end = partition.records?.end;
        let last = partition.archived.as_ref()?.end.get() - 1;
        let name = format!("{}/{}", partition.topic, partition.index);
        (own_end.get() <= last).then(|| format!("{name} from offset {own_end} to {last}"))
    });
    let later: Vec<_> = later.collect();
    if later.is_empty() {
        return None;
    }
    Some(format!(
        "the archive has later records than this node in {} partitions, such as {}. Unless another survivor has them, restore a \
         new cluster from the archive instead, or copy each topic within 7 days with `flotilla restore --from URL --point {point} \
         --topic TOPIC --as COPY`",
        later.len(),
        later[..later.len().min(NAMED_MAX)].join(", ")
    ))
}
