//! The commands of a route to its connections.

use crate::plan::{Condition, CutOptions, Direction, NewConnections, OnHeal, Plan};

/// The current plan, and how many times connections were reset or half-opened so far. The counters only grow, so that
/// a connection also detects a fault that has already ended.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Orders {
    pub(crate) plan: Plan,
    pub(crate) cut: CutOptions,
    resets: u64,
    forth_half_opens: u64,
    back_half_opens: u64,
}

/// A fault of a whole connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionFault {
    Reset,
    /// The sender of this direction loses the connection, and the other side is not notified.
    HalfOpen(Direction),
}

impl Orders {
    pub(crate) fn new(cut: CutOptions) -> Self {
        Self {
            cut,
            ..Self::default()
        }
    }

    pub(crate) fn set_plan(&mut self, plan: Plan) {
        let before = self.plan;
        self.plan = plan;
        let is_healed = self.cut.on_heal == OnHeal::Reset
            && [Direction::Forth, Direction::Back]
                .iter()
                .any(|way| is_unheard(before.condition(*way)) && !is_unheard(plan.condition(*way)));
        if is_healed || plan.has(Condition::Reset) {
            self.resets += 1;
        }
        if plan.forth == Condition::HalfOpen && before.forth != Condition::HalfOpen {
            self.forth_half_opens += 1;
        }
        if plan.back == Condition::HalfOpen && before.back != Condition::HalfOpen {
            self.back_half_opens += 1;
        }
    }

    /// The fault since `before` that affects the connections that existed then.
    pub(crate) fn fault_since(&self, before: &Self) -> Option<ConnectionFault> {
        if self.resets > before.resets {
            return Some(ConnectionFault::Reset);
        }
        if self.forth_half_opens > before.forth_half_opens {
            return Some(ConnectionFault::HalfOpen(Direction::Forth));
        }
        if self.back_half_opens > before.back_half_opens {
            return Some(ConnectionFault::HalfOpen(Direction::Back));
        }
        None
    }

    /// Whether new connections are refused.
    pub(crate) fn refuses(&self) -> bool {
        let is_cut = self.plan.has(Condition::Cut);
        let refuses_cut = is_cut && self.cut.new_connections == NewConnections::Refused;
        refuses_cut || self.plan.has(Condition::Reset)
    }

    /// Whether a connection can be established. This requires both directions.
    pub(crate) fn allows_connections(&self) -> bool {
        !self.plan.has(Condition::Cut) && !self.plan.has(Condition::Reset)
    }
}

/// Whether the end of a connection may be hidden from the other side.
fn is_unheard(condition: Condition) -> bool {
    matches!(condition, Condition::Cut | Condition::HalfOpen)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(cut: CutOptions, plans: &[Plan]) -> Option<ConnectionFault> {
        let before = Orders::new(cut);
        let mut orders = before;
        for plan in plans {
            orders.set_plan(*plan);
        }
        orders.fault_since(&before)
    }

    #[test]
    fn short_fault_is_seen_after_its_end() {
        let keep = CutOptions::default();
        let reset = Plan::one_way(Direction::Back, Condition::Reset);
        assert_eq!(
            fault(keep, &[reset, Plan::HEALTHY]),
            Some(ConnectionFault::Reset)
        );
        let half_open = Plan::one_way(Direction::Back, Condition::HalfOpen);
        assert_eq!(
            fault(keep, &[half_open, Plan::HEALTHY]),
            Some(ConnectionFault::HalfOpen(Direction::Back))
        );
    }

    #[test]
    fn healed_cut_resets_only_if_configured() {
        let cut = Plan::one_way(Direction::Forth, Condition::Cut);
        let wider = Plan::both(Condition::Cut);
        let reset = CutOptions {
            on_heal: OnHeal::Reset,
            ..CutOptions::default()
        };
        assert_eq!(fault(reset, &[cut, wider]), None, "it has not healed");
        assert_eq!(
            fault(reset, &[cut, Plan::HEALTHY]),
            Some(ConnectionFault::Reset)
        );
        assert_eq!(fault(CutOptions::default(), &[cut, Plan::HEALTHY]), None);
    }
}
