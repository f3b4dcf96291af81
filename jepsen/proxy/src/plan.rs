//! The faults that apply to the traffic of a route.

use std::fmt;
use std::num::NonZeroU64;
use std::time::Duration;

/// Direction of the data on a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// From the dialer to the listener.
    Forth,
    /// From the listener to the dialer.
    Back,
}

/// Condition of one direction of a route.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Condition {
    /// Data is forwarded immediately.
    #[default]
    Healthy,
    /// Nothing is forwarded, not even the end of a connection. Connections stay open.
    Cut,
    /// All connections are reset at both ends, and new ones are refused. A reset always affects both directions, so it
    /// is enough to set it for one of them.
    Reset,
    /// Data is delayed, limited in its rate, or both.
    Slow(Slow),
    /// The sender of this direction loses its open connections, and the receiver is not notified, as if the sender's
    /// machine had lost power and restarted. The receiver is also not notified of connections that the sender closes
    /// later. New connections work.
    HalfOpen,
    /// A piece of more than this many bytes is lost again and again, as with a wrong MTU. It blocks its connection.
    LosesAbove(usize),
}

/// Delay and rate limit of one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Slow {
    /// Minimum delay. Default: none.
    pub delay_min: Duration,
    /// Maximum delay. Each piece that is read gets a random delay of its own. The order is preserved.
    pub delay_max: Duration,
    /// Rate limit for all connections of the route together. Default: unlimited.
    pub bytes_per_second: Option<NonZeroU64>,
}

/// Conditions of both directions of a route.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    pub forth: Condition,
    pub back: Condition,
}

/// Behaviour of new connections during a cut, and of open connections after it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CutOptions {
    pub new_connections: NewConnections,
    pub on_heal: OnHeal,
}

/// Behaviour of new connections during a cut.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NewConnections {
    /// The connection is accepted, but nothing is forwarded. The other side sees it after the cut, unless it was
    /// closed by then.
    #[default]
    Hang,
    /// The connection is refused immediately.
    Refused,
}

/// Behaviour of connections that stayed open during a fault, when the fault ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnHeal {
    /// They continue, and the held data is forwarded. Half-open connections stay half-open.
    #[default]
    Keep,
    /// They are reset, as by a firewall on the path that has lost their state.
    Reset,
}

impl Condition {
    /// Delays all data by `min` to `max`.
    pub fn delay(min: Duration, max: Duration) -> Self {
        Self::Slow(Slow {
            delay_min: min,
            delay_max: max,
            bytes_per_second: None,
        })
    }

    pub fn rate(bytes_per_second: NonZeroU64) -> Self {
        Self::Slow(Slow {
            bytes_per_second: Some(bytes_per_second),
            ..Slow::default()
        })
    }
}

impl Plan {
    pub const HEALTHY: Self = Self::both(Condition::Healthy);

    /// The same in both directions.
    pub const fn both(condition: Condition) -> Self {
        Self {
            forth: condition,
            back: condition,
        }
    }

    /// This condition in one direction, and no fault in the other.
    pub fn one_way(direction: Direction, condition: Condition) -> Self {
        Self::HEALTHY.with(direction, condition)
    }

    /// The same plan with another condition in one direction.
    #[must_use]
    pub fn with(mut self, direction: Direction, condition: Condition) -> Self {
        match direction {
            Direction::Forth => self.forth = condition,
            Direction::Back => self.back = condition,
        }
        self
    }

    pub fn condition(&self, direction: Direction) -> Condition {
        match direction {
            Direction::Forth => self.forth,
            Direction::Back => self.back,
        }
    }

    /// Whether at least one direction has this condition.
    pub(crate) fn has(&self, condition: Condition) -> bool {
        self.forth == condition || self.back == condition
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Healthy => f.write_str("healthy"),
            Self::Cut => f.write_str("cut"),
            Self::Reset => f.write_str("reset"),
            Self::Slow(slow) => slow.fmt(f),
            Self::HalfOpen => f.write_str("half open"),
            Self::LosesAbove(bytes) => write!(f, "loses packets above {bytes} bytes"),
        }
    }
}

impl fmt::Display for Slow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            delay_min,
            delay_max,
            bytes_per_second,
        } = self;
        write!(f, "late by {delay_min:?} to {delay_max:?}")?;
        match bytes_per_second {
            Some(rate) => write!(f, ", {rate} bytes per second"),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.forth == self.back {
            return self.forth.fmt(f);
        }
        write!(f, "{} forth, {} back", self.forth, self.back)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_describes_its_faults() {
        assert_eq!(Plan::HEALTHY.to_string(), "healthy");
        let one_way = Plan::one_way(Direction::Back, Condition::Cut);
        assert_eq!(one_way.to_string(), "healthy forth, cut back");
        let slow = Slow {
            delay_min: Duration::from_millis(5),
            delay_max: Duration::from_millis(10),
            bytes_per_second: NonZeroU64::new(100),
        };
        assert_eq!(
            Plan::both(Condition::Slow(slow)).to_string(),
            "late by 5ms to 10ms, 100 bytes per second"
        );
    }
}
