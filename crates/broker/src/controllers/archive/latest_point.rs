//! Lets the leader of a standby notice that its archive was replaced by an earlier copy.

use flotilla_archive::Point;
use parking_lot::Mutex;

/// The latest point that the standby has verified.
#[derive(Default)]
pub(super) struct LatestPoint(Mutex<Position>);

#[derive(Clone, Copy, Default)]
struct Position {
    number: u64,
    written_at_ms: i64,
}

impl LatestPoint {
    pub(super) fn note(&self, point: &Point) {
        if self.problem_with(point).is_none() {
            *self.0.lock() = Position {
                number: point.number,
                written_at_ms: point.written_at_ms,
            };
        }
    }

    /// A primary that goes on with such a copy writes lower numbers at later times, and lacks nothing.
    pub(super) fn problem_with(&self, last: &Point) -> Option<String> {
        let latest = *self.0.lock();
        (last.number < latest.number && last.written_at_ms < latest.written_at_ms).then(|| {
            format!(
                "the archive ends with point {}, although this standby has verified point {}: bring the later objects back",
                last.number, latest.number
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_copy_is_a_problem_until_a_primary_continues_it() {
        let point = |number, written_at_ms| Point {
            number,
            written_at_ms,
            ..Point::default()
        };
        let latest = LatestPoint::default();
        latest.note(&point(9, 900));
        latest.note(&point(4, 400));
        assert!(latest.problem_with(&point(4, 400)).is_some());
        assert_eq!(latest.problem_with(&point(9, 900)), None);
        assert_eq!(latest.problem_with(&point(5, 1_000)), None);
    }
}
