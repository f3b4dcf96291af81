//! Tells the points of a cluster from those of others, even of a copy of its disks.

use std::cmp::Ordering;

use super::{at_time, last_where, list, read};
use crate::simulated::Defect;
use crate::{ArchiveError, ArchiveStore, Point};

/// What identifies a cluster at its archive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Owner {
    pub origin: u64,
    pub recovery: u32,
    /// Its last writers. Empty below format level 3.
    pub writers: Vec<u64>,
    /// The point that the last writer has continued, or 0.
    pub own_point: u64,
    /// The last point when that writer began.
    pub last_point: u64,
    /// Whether it has had no writer since a recovery, whose survivors may have missed the last ones.
    pub may_lack_writers: bool,
}

/// Who has written a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Author {
    Own,
    /// A cluster that has started from a copy of the disks, or from which this one was copied, with or without a recovery.
    Twin,
    /// This cluster during its restore, or after a later recovery below format level 3.
    Recovered,
    /// A cluster that has taken the archive over from this one.
    Successor,
    Stranger,
}

impl Owner {
    pub fn author_of(&self, point: &Point) -> Author {
        if point.origin != self.origin {
            let mut former = point.history.iter().flat_map(|all| &all.former_origins);
            if former.any(|origin| *origin == self.origin) {
                return Author::Successor;
            }
            return Author::Stranger;
        }
        let is_known = match point.writer {
            // A leader from before format level 3 may have written one more point.
            0 => self.writers.is_empty() || point.number == self.last_point + 1,
            writer => self.writers.contains(&writer) || Defect::TwinIsOwn.is_planted(),
        };
        match point.recovery.cmp(&self.recovery) {
            Ordering::Greater if point.writer == 0 => Author::Recovered,
            Ordering::Greater => Author::Twin,
            _ if is_known || point.number == self.own_point => Author::Own,
            Ordering::Less if self.may_lack_writers && !point.is_contested => Author::Own,
            Ordering::Less | Ordering::Equal => Author::Twin,
        }
    }

    pub fn has_written(&self, point: &Point) -> bool {
        self.author_of(point) == Author::Own
    }
}

/// The last point of this cluster, for an archive whose last point is of another one.
pub async fn last_own(store: &ArchiveStore, owner: &Owner) -> Result<Option<Point>, ArchiveError> {
    let later = list(store, owner.last_point).await?;
    let found = last_where(store, &later, |point| owner.has_written(point)).await?;
    if found.is_some() || owner.own_point == 0 {
        return Ok(found);
    }
    match read(store, owner.own_point).await {
        Ok(point) => Ok(Some(point).filter(|point| owner.has_written(point))),
        Err(error) if error.is_loss() => Ok(None),
        Err(error) => Err(error),
    }
}

/// The point from which a successor has continued this cluster, with the damage that the successor has found. `None` if the points
/// of the takeover have expired.
pub async fn continued_point(
    store: &ArchiveStore,
    owner: &Owner,
) -> Result<Option<Point>, ArchiveError> {
    let Some(own) = last_own(store, owner).await? else {
        return Ok(None);
    };
    let Some(fork) = first_fork(store, owner, own.number).await? else {
        return Ok(None);
    };
    // The copy in the fork no longer names the open transactions.
    let taken_at_ms = fork.restorable.unwrap_or_default().taken_at_ms;
    let numbers = list(store, 0).await?;
    let earlier = &numbers[..numbers.partition_point(|number| *number <= own.number)];
    let source = at_time(store, earlier, &own, taken_at_ms).await?;
    let source = source.filter(|found| found.point.written_at_ms == taken_at_ms);
    Ok(source.map(|found| Point {
        damage: fork.damage,
        ..found.point
    }))
}

async fn first_fork(
    store: &ArchiveStore,
    owner: &Owner,
    after: u64,
) -> Result<Option<Point>, ArchiveError> {
    for number in list(store, after).await? {
        match read(store, number).await {
            Ok(point) if owner.author_of(&point) == Author::Successor => return Ok(Some(point)),
            Err(error) if !error.is_loss() => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn author(owner: &Owner, recovery: u32, writer: u64, number: u64) -> Author {
        let point = Point {
            number,
            recovery,
            writer,
            ..Point::default()
        };
        owner.author_of(&point)
    }

    fn owner() -> Owner {
        Owner {
            recovery: 1,
            writers: vec![7],
            own_point: 10,
            last_point: 10,
            ..Owner::default()
        }
    }

    #[test]
    fn unknown_writer_is_a_twin_with_any_recovery() {
        assert_eq!(author(&owner(), 1, 7, 20), Author::Own);
        assert_eq!(author(&owner(), 1, 8, 10), Author::Own);
        for recovery in 0..3 {
            assert_eq!(author(&owner(), recovery, 8, 20), Author::Twin);
        }
    }

    #[test]
    fn survivors_accept_the_writers_that_they_have_missed() {
        let survivor = Owner {
            may_lack_writers: true,
            ..owner()
        };
        assert_eq!(author(&survivor, 0, 8, 20), Author::Own);
        assert_eq!(author(&survivor, 1, 8, 20), Author::Twin);
    }

    #[test]
    fn earlier_release_may_write_one_more_point() {
        assert_eq!(author(&owner(), 1, 0, 11), Author::Own);
        assert_eq!(author(&owner(), 1, 0, 12), Author::Twin);
    }
}
