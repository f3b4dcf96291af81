//! The number of heartbeats that a node may send in one round of its timers. It follows the load, like the congestion
//! window of TCP.

/// Even an overloaded node makes progress.
const LEAST: usize = 8;
/// Without a backlog, the allowance returns to this value, so that a sudden burst begins with it.
const USUAL: usize = 32;
const MOST: usize = 1_024;

#[derive(Clone, Copy, Debug)]
pub(super) struct Allowance(usize);

impl Default for Allowance {
    fn default() -> Self {
        Self(USUAL)
    }
}

impl Allowance {
    pub(super) const fn get(self) -> usize {
        self.0
    }

    /// Called after each round.
    pub(super) fn adapt(&mut self, is_overloaded: bool, has_backlog: bool) {
        let next = if is_overloaded {
            self.0 / 2
        } else if has_backlog || self.0 < USUAL {
            self.0 + self.0 / 4
        } else {
            (self.0 - self.0 / 16).max(USUAL)
        };
        self.0 = next.clamp(LEAST, MOST);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allowance_follows_backlog_and_overload_within_its_bounds() {
        let mut allowance = Allowance::default();
        let mut settle = |is_overloaded, has_backlog| {
            (0..100).for_each(|_| allowance.adapt(is_overloaded, has_backlog));
            allowance.get()
        };
        assert_eq!(settle(false, true), MOST);
        assert_eq!(settle(false, false), USUAL);
        assert_eq!(settle(true, true), LEAST);
        assert_eq!(settle(false, false), USUAL);
    }
}
