//! Ends the gaps of marked tables: says which ones to compare, and acts on the results.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_cdc_config::{ConnectorSettings, CopyMode, GapAction};
use tokio::time::Instant;

use super::new_tables::full_copy_event;
use super::progress_log::ProgressLog;
use super::proof::may_copy;
use crate::continuity::{Finding, Gap, Remainder, Remedy, TableGap};
use crate::progress::Progress;

/// The wait after a comparison that has not ended a gap. It grows fourfold with each further one.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(2);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(6 * 3_600);
/// A table that was altered during its comparison is no reason to call for an operator at once.
const QUIET_RETRIES: u32 = 3;
/// Gaps can come without end. So a comparison is followed by a rest that is this much longer.
const REST_FACTOR: u32 = 3;
const REST_MAX: Duration = Duration::from_secs(600);
const IS_OUTBOX: &str = "an outbox cannot be compared with its events";

/// The gaps that a comparison has begun with.
pub(super) type Gaps = BTreeMap<String, TableGap>;

pub(super) struct Mending {
    settings: Arc<ConnectorSettings>,
    setbacks: BTreeMap<String, Setback>,
    /// No comparison begins before this time.
    rests_until: Instant,
}

/// A comparison has not ended this gap.
struct Setback {
    gap: TableGap,
    count: u32,
    reason: String,
    /// `None` if another one would end the same way.
    retry_at: Option<Instant>,
}

impl Mending {
    pub(super) fn new(settings: Arc<ConnectorSettings>) -> Self {
        Self {
            settings,
            setbacks: BTreeMap::new(),
            rests_until: Instant::now(),
        }
    }

    /// The gaps that a comparison can end if it begins now.
    pub(super) fn ripe_gaps(progress: &Progress) -> Gaps {
        let saved = &progress.continuity;
        let ripe = saved.open_gaps().filter(|(table, gap)| {
            gap.is_ripe(saved.checkpoint.surveyed) && progress.copy_of(table).is_none()
        });
        ripe.map(|(table, gap)| (table.clone(), gap.clone()))
            .collect()
    }

    /// Ends the gaps whose copies are complete, and returns the tables that have to be compared now.
    pub(super) fn tables_to_compare(&mut self, progress: &mut ProgressLog) -> Vec<String> {
        let saved = &progress.current().continuity;
        self.setbacks
            .retain(|table, setback| saved.gap(table) == Some(&setback.gap));
        let mut tables = Vec::new();
        for (table, gap) in Self::ripe_gaps(progress.current()) {
            let setback = self.setbacks.get(&table);
            let due_at = setback.map_or(Some(self.rests_until), |last| last.retry_at);
            let is_due = due_at.is_some_and(|at| at.max(self.rests_until) <= Instant::now());
            if !gap.needs_comparison() || !self.follows_changes(&table) {
                progress.note(Finding::Repaired { table });
            } else if is_due && !self.settings.is_outbox(&table) && progress.current().knows(&table)
            {
                tables.push(table);
            }
        }
        tables
    }

    /// A comparison for gaps has taken this long.
    pub(super) fn rest_after(&mut self, duration: Duration) {
        self.rests_until = Instant::now() + (duration * REST_FACTOR).min(REST_MAX);
    }

    /// A comparison that has begun with this `gap` has ended. One on request ends a gap or leaves it as it is.
    pub(super) fn on_compared(
        &mut self,
        table: String,
        gap: TableGap,
        left: Remainder,
        is_for_gap: bool,
        progress: &mut ProgressLog,
    ) {
        if progress.current().continuity.gap(&table) != Some(&gap) {
            return;
        }
        match gap.remedy(&left, self.may_copy(&table)) {
            Remedy::None => {
                tracing::info!(
                    slot = self.settings.slot,
                    table,
                    "the gap of a table has ended"
                );
                progress.note(Finding::Repaired { table });
            }
            _ if !is_for_gap => {}
            Remedy::Copy => {
                progress.apply(full_copy_event(&self.settings, vec![table.clone()], 0));
                let gap = gap.with_last_copy(&left);
                progress.note(Finding::Marked { table, gap });
            }
            remedy @ (Remedy::Retry | Remedy::Operator) => {
                let earlier = self.setbacks.get(&table).filter(|last| last.gap == gap);
                let count = earlier.map_or(0, |last| last.count);
                let delay = RETRY_DELAY_MIN.saturating_mul(4_u32.saturating_pow(count));
                let setback = Setback {
                    gap,
                    count: count + 1,
                    reason: left.reason,
                    retry_at: (remedy == Remedy::Retry)
                        .then(|| Instant::now() + delay.min(RETRY_DELAY_MAX)),
                };
                self.setbacks.insert(table, setback);
            }
        }
    }

    /// Names the marked tables, and says what happens to them. `None` if there is none.
    pub(super) fn warning(&self, connector: &str, progress: &Progress) -> Option<String> {
        let (mut mended, mut stuck, mut first_reason) = (Vec::new(), Vec::new(), None);
        let (mut waits, mut lacks_copy) = (false, false);
        for (table, gap) in progress.continuity.open_gaps() {
            let reason = self.obstacle(table, gap);
            let tables = if reason.is_some() {
                &mut stuck
            } else {
                &mut mended
            };
            tables.push((table.clone(), gap.cause()));
            lacks_copy |= reason.is_some() && !gap.is_copied;
            first_reason = first_reason.or_else(|| Some(format!("{table}: {}", reason?)));
            waits |= !gap.is_ripe(progress.continuity.checkpoint.surveyed);
        }
        let stuck = first_reason.map(|reason| {
            let gap = Gap::Tables(stuck);
            let (what, advice) = (gap.describe(&[]), gap.advice(connector, lacks_copy));
            format!("{what}, and the connector cannot end that by itself ({reason}): {advice}")
        });
        let mended = (!mended.is_empty()).then(|| {
            let when = if waits {
                " when the older transactions have ended"
            } else {
                ""
            };
            let what = Gap::Tables(mended).describe(&[]);
            format!("{what}: the connector repairs their topics{when}")
        });
        let parts: Vec<_> = stuck.into_iter().chain(mended).collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    /// Why the gap needs an operator.
    fn obstacle(&self, table: &str, gap: &TableGap) -> Option<&str> {
        if self.settings.is_outbox(table) && gap.needs_comparison() {
            return Some(IS_OUTBOX);
        }
        let setback = self.setbacks.get(table).filter(|last| last.gap == *gap)?;
        (setback.retry_at.is_none() || setback.count >= QUIET_RETRIES).then_some(&setback.reason)
    }

    fn follows_changes(&self, table: &str) -> bool {
        let (schema, name) = table.split_once('.').unwrap_or_default();
        self.settings.copy != CopyMode::InitialOnly
            && !self.settings.is_only_for_signals(schema, name)
    }

    fn may_copy(&self, table: &str) -> bool {
        let gaps = &self.settings.gaps;
        (gaps.action == GapAction::Repair || gaps.copies_again) && may_copy(&self.settings, table)
    }
}
