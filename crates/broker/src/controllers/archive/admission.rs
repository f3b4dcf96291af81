//! Decides whether this cluster may write the next point. It does no I/O.

use flotilla_archive::points::{Author, Head};
use flotilla_archive::{Point, partitions_of, saved_in};
use flotilla_protocol::v1;
use flotilla_state::metadata::{ArchiveInfo, ArchiveStanding, WriterStart};

/// What is known when a writer is opened. The cut was taken after the head was read.
pub(super) struct Situation<'a> {
    pub(super) info: &'a ArchiveInfo,
    pub(super) location: &'a str,
    pub(super) head: &'a Head,
    /// Of the point of the head.
    pub(super) author: Option<Author>,
    pub(super) cut: &'a v1::Cut,
    /// Whether a topic is tiered now, or a restore may have left records in the archive.
    pub(super) may_have_offloaded: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    /// Continue the last point, or begin the archive.
    Continue,
    /// The same, but points of this cluster are gone.
    ContinueAfterLoss,
    /// The archive is empty, and a partition without a leader may have its only copy elsewhere.
    AwaitPartitions,
    Contest,
    Retire,
    /// Continue the last own point, and pass over those of the other cluster.
    Supersede,
    /// The archive is of another cluster, or of this one after a later recovery.
    Refuse,
}

impl Situation<'_> {
    pub(super) fn admission(&self) -> Admission {
        let is_claiming = self.info.standing == ArchiveStanding::Claiming;
        let Some((last, author)) = self.head.point.as_ref().zip(self.author) else {
            return self.begin();
        };
        match author {
            Author::Twin | Author::Successor if is_claiming => Admission::Supersede,
            Author::Twin => Admission::Contest,
            Author::Successor => Admission::Retire,
            Author::Recovered | Author::Stranger => Admission::Refuse,
            Author::Own if !is_claiming && is_ahead(last, self.cut) => Admission::Contest,
            Author::Own => self.go_on(),
        }
    }

    fn begin(&self) -> Admission {
        let has_had_archive = self.info.start.own_point > 0 || self.may_have_offloaded;
        let mut partitions = partitions_of(self.cut);
        if has_had_archive
            && partitions.any(|(_, topic, cut)| cut.is_unavailable && !topic.is_internal)
        {
            return Admission::AwaitPartitions;
        }
        self.go_on()
    }

    fn go_on(&self) -> Admission {
        let WriterStart {
            location,
            own_point,
            ..
        } = &self.info.start;
        if location == self.location && self.head.number < *own_point {
            return Admission::ContinueAfterLoss;
        }
        Admission::Continue
    }
}

/// Whether the point is from a future that this cluster has not had: its disks were copied while that writer ran.
fn is_ahead(point: &Point, cut: &v1::Cut) -> bool {
    let is_longer = |(id, _, cut): (_, _, &v1::PartitionCut)| {
        let saved = saved_in(point, id).and_then(|saved| saved.cut.as_ref());
        !cut.is_unavailable && saved.is_some_and(|saved| saved.end_offset > cut.end_offset)
    };
    point.recovery == cut.recovery
        && (point.metadata_version > cut.metadata_version || partitions_of(cut).any(is_longer))
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Facts {
        info: ArchiveInfo,
        head: Head,
        cut: v1::Cut,
    }

    /// The cluster has written point 5, and the archive ends with point 9.
    fn facts() -> Facts {
        let mut info = ArchiveInfo::default();
        info.start.location = "here".to_owned();
        info.start.own_point = 5;
        let topic = v1::TopicCut {
            partitions: vec![v1::PartitionCut::default()],
            ..Default::default()
        };
        Facts {
            info,
            head: Head {
                point: Some(Point::default()),
                number: 9,
            },
            cut: v1::Cut {
                topics: vec![topic],
                ..Default::default()
            },
        }
    }

    fn admission(facts: &Facts, location: &str, author: Option<Author>) -> Admission {
        let situation = Situation {
            info: &facts.info,
            location,
            head: &facts.head,
            author,
            cut: &facts.cut,
            may_have_offloaded: false,
        };
        situation.admission()
    }

    #[test]
    fn only_a_takeover_retires_and_only_an_operator_supersedes() {
        let mut facts = facts();
        let authors = [Author::Twin, Author::Successor, Author::Stranger];
        let all = |facts: &Facts| authors.map(|author| admission(facts, "here", Some(author)));
        assert_eq!(
            all(&facts),
            [Admission::Contest, Admission::Retire, Admission::Refuse]
        );
        facts.info.standing = ArchiveStanding::Claiming;
        assert_eq!(
            all(&facts),
            [
                Admission::Supersede,
                Admission::Supersede,
                Admission::Refuse
            ]
        );
    }

    #[test]
    fn own_point_from_the_future_shows_a_copy_of_the_disks() {
        let mut facts = facts();
        assert_eq!(
            admission(&facts, "here", Some(Author::Own)),
            Admission::Continue
        );
        facts.head.point.as_mut().unwrap().metadata_version = 1;
        assert_eq!(
            admission(&facts, "here", Some(Author::Own)),
            Admission::Contest
        );
        facts.cut.recovery = 1;
        assert_eq!(
            admission(&facts, "here", Some(Author::Own)),
            Admission::Continue
        );
    }

    #[test]
    fn empty_archive_is_a_loss_unless_it_is_another_one() {
        let mut facts = facts();
        facts.head = Head::default();
        assert_eq!(
            admission(&facts, "here", None),
            Admission::ContinueAfterLoss
        );
        assert_eq!(admission(&facts, "elsewhere", None), Admission::Continue);
        facts.cut.topics[0].partitions[0].is_unavailable = true;
        assert_eq!(
            admission(&facts, "elsewhere", None),
            Admission::AwaitPartitions
        );
    }
}
