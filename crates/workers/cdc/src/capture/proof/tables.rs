//! Compares the publication and the selected tables with their marks, regularly and for each change in the stream.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use flotilla_cdc_config::{ConnectorSettings, CopyMode, GapAction, Operation, RemovedPartitions};
use flotilla_client::admin::{ConnectorDescription, ConnectorRequest};
use flotilla_postgres::pgoutput::{OldRow, RelationId};
use flotilla_postgres::{Lsn, Session, Value};

use super::probe::{find_empty, read_files};
use super::shifted_keys::ShiftedKeys;
use super::survey::{self, find_publication};
use super::{Alarm, LogProof};
use crate::capture::new_tables::copy_of_new;
use crate::capture::progress_log::ProgressLog;
use crate::change::{ChangeKind, Table};
use crate::continuity::{
    Cause, Coverage, Finding, Gap, Loss, Operations, Plan, Policy, Survey, TableGap, TableMark,
    baseline, is_named,
};
use crate::copy::Delivered;
use crate::error::CaptureError;
use crate::progress::{Event, Progress, TopicEvent};
use crate::publication::{Published, is_captured, publish};
use crate::renamed;

pub(in crate::capture) struct TableProof {
    settings: Arc<ConnectorSettings>,
    alarm: Alarm,
    /// The changes of these tables say nothing new before this position.
    compared: HashMap<RelationId, u64>,
    /// Earlier changes are repeated, and were compared with the properties of their time.
    new_from: Lsn,
    /// See [`Policy::forgets_new_tables`].
    forgets_new_tables: bool,
    /// The tables of the pending requests to accept gaps, by their numbers.
    acceptances: BTreeMap<u64, Vec<String>>,
    /// The tables whose primary keys are deferrable.
    deferrable: HashSet<u32>,
    shifted_keys: ShiftedKeys,
    /// The tables that were truncated since the latest survey.
    truncated: HashSet<u32>,
    /// There is something that a survey has to look at.
    has_news: bool,
    /// The tables have had no gap up to here.
    checked: Lsn,
    /// About the tables that the latest survey has seen.
    warnings: Vec<String>,
}

/// The arguments of [`TableProof::check`].
pub(in crate::capture) struct TableCheck<'a> {
    pub(in crate::capture) session: &'a Session,
    pub(in crate::capture) connector: &'a ConnectorDescription,
    pub(in crate::capture) delivered: &'a Delivered,
    /// `None` before the stream has started.
    pub(in crate::capture) stream: Option<&'a mut LogProof>,
}

impl TableProof {
    pub(in crate::capture) fn new(
        settings: Arc<ConnectorSettings>,
        alarm: Alarm,
        forgets_new_tables: bool,
    ) -> Self {
        Self {
            settings,
            alarm,
            compared: HashMap::new(),
            new_from: Lsn::default(),
            forgets_new_tables,
            acceptances: BTreeMap::new(),
            deferrable: HashSet::new(),
            shifted_keys: ShiftedKeys::default(),
            truncated: HashSet::new(),
            has_news: false,
            checked: Lsn::default(),
            warnings: Vec::new(),
        }
    }

    /// Publishes the selected tables, and reads their state.
    pub(in crate::capture) async fn survey(
        &mut self,
        session: &Session,
        progress: &Progress,
        surveyed: Option<u64>,
    ) -> Result<(Published, Survey), CaptureError> {
        let (settings, saved) = (&*self.settings, &progress.continuity);
        let lost = || {
            let publication = settings.publication.clone();
            let loss = Loss::NoPublication { publication };
            self.alarm.interrupt(loss, progress)
        };
        let own = saved.publication.as_ref().map(|own| own.id);
        // A migration can drop and create it in one transaction. If there was a time without it, the stream fails or tables are repaired.
        let is_usable =
            |id: u32| own.is_none_or(|own| own == id) || settings.gaps.action == GapAction::Repair;
        // The connector must not create it again.
        if own.is_some() {
            let found = find_publication(session, &settings.publication).await?;
            found.filter(|found| is_usable(found.id)).ok_or_else(lost)?;
        }
        let published = publish(session, settings).await?;
        let listed = Some(&published.tables[..]);
        let survey = survey::take(session, settings, saved, listed, surveyed).await?;
        let survey = survey.filter(|survey| is_usable(survey.publication.id));
        let survey = survey.ok_or_else(lost)?;
        self.warnings = warnings(settings, &published, &survey);
        Ok((published, survey))
    }

    /// Starts the copies of new tables, and marks those with gaps. Fails if a gap stops the connector, which the caller has to save.
    pub(in crate::capture) async fn check(
        &mut self,
        check: TableCheck<'_>,
        progress: &mut ProgressLog,
    ) -> Result<(), CaptureError> {
        let TableCheck {
            session, stream, ..
        } = check;
        let surveyed = match &stream {
            Some(log) => log.surveyed(),
            None => progress.current().continuity.checkpoint.surveyed,
        };
        let (last_acceptance, accepted) = self.accept_gaps(progress);
        let (published, mut survey) = self.survey(session, progress.current(), surveyed).await?;
        if progress.current().continuity.publication.is_none() {
            adopt_known(&published, &survey, progress);
        }
        let saved = &progress.current().continuity;
        let needs_sizes = self.settings.gaps.removed_partitions == RemovedPartitions::Stop;
        let truncated = std::mem::take(&mut self.truncated);
        for seen in &mut survey.tables {
            seen.is_truncated = truncated.contains(&seen.id);
            let mark = saved.tables.get(&seen.name);
            read_files(session, seen, mark).await?;
            let has_new_file = seen.own(mark).is_some_and(|mark| mark.has_new_file(seen));
            if has_new_file || (needs_sizes && seen.is_partitioned && seen.is_published()) {
                find_empty(session, seen, mark).await?;
            }
        }
        let deferrable = survey.tables.iter().filter(|seen| seen.has_deferrable_key);
        self.deferrable = deferrable.map(|seen| seen.id).collect();
        let policy = Policy {
            accepted,
            is_start: stream.is_none(),
            surveyed,
            ..self.policy(check.connector, &survey, progress.current())
        };
        let plan = Plan::new(saved, &survey, &policy);
        if stream.is_none() {
            self.new_from = saved.confirmed();
        }
        let is_clean = plan.gaps.is_empty() && plan.undecided.is_empty();
        let followed = self.follow(plan, session, check.delivered, progress).await;
        if let Some(request) = last_acceptance {
            progress.note(Finding::Accepted(request));
            progress.save_all().await?;
        }
        followed.map_err(|error| published.explain(error))?;
        let saved = &progress.current().continuity;
        self.warnings
            .extend(renamed::warning(session, &self.settings, saved).await?);
        if is_clean {
            self.checked = survey.before;
            if let Some(log) = stream {
                log.on_survey(survey.oldest, survey.before);
            }
        }
        Ok(())
    }

    /// The next check handles these requests.
    pub(in crate::capture) fn set_acceptances(&mut self, requests: &BTreeMap<u64, Vec<String>>) {
        self.has_news |= requests.keys().last() > self.acceptances.keys().last();
        self.acceptances.clone_from(requests);
    }

    /// The requests to accept gaps that are saved as handled.
    pub(in crate::capture) fn handled_acceptances(&self, progress: &Progress) -> Vec<u64> {
        let handled = self
            .acceptances
            .range(..=progress.continuity.last_acceptance);
        handled.map(|(number, _)| *number).collect()
    }

    /// Ends the known gaps that new requests name. Returns the latest of these requests, and their tables.
    fn accept_gaps(&self, progress: &mut ProgressLog) -> (Option<u64>, BTreeSet<String>) {
        let saved = &progress.current().continuity;
        let requests = self.acceptances.range(saved.last_acceptance + 1..);
        let (mut accepted, mut findings) = (BTreeSet::new(), Vec::new());
        for (table, mark) in &saved.tables {
            if !requests.clone().any(|(_, names)| is_among(table, names)) {
                continue;
            }
            accepted.insert(table.clone());
            if saved.gap(table).is_some() {
                tracing::warn!(connector = %self.alarm.connector, table, "a gap was accepted");
                findings.push(Finding::Repaired {
                    table: table.clone(),
                });
            }
            let (schema, name) = table.split_once('.').unwrap_or_default();
            if mark.is_away && is_captured(&self.settings, schema, name) {
                // Whichever table has this name next is another one.
                let mark = Some(TableMark {
                    id: 0,
                    ..mark.clone()
                });
                findings.push(Finding::Table {
                    table: table.clone(),
                    mark,
                });
            }
        }
        let accepts_all = requests.clone().any(|(_, names)| names.is_empty());
        let latest = requests.last().map(|(number, _)| *number);
        if accepts_all {
            progress.apply(Event::Topics(TopicEvent::Accepted));
        }
        for finding in findings {
            progress.note(finding);
        }
        (latest, accepted)
    }

    /// Whether a survey should not wait for its time.
    pub(in crate::capture) fn is_due(&self, progress: &Progress) -> bool {
        let is_copied = |mark: &TableMark| {
            mark.coverage == Coverage::Copying && !mark.is_away && mark.missed.is_none()
        };
        self.has_news
            || (progress.copies.is_empty() && progress.continuity.tables.values().any(is_copied))
    }

    /// The tables have had no gap up to this position.
    pub(in crate::capture) fn checked(&self) -> Lsn {
        self.checked
    }

    /// What the state of the connector has to say about its tables. Empty if there is nothing.
    pub(in crate::capture) fn warning(&self) -> String {
        self.warnings.join("; ")
    }

    /// The stream has described a table or a partition, possibly with another name than before.
    pub(in crate::capture) fn on_relation(&mut self, id: RelationId) {
        self.compared.remove(&id);
    }

    /// Marks the table `id` if this change may remove the key of another row from its topic, or hide its own row from a copy.
    pub(in crate::capture) fn on_row(
        &mut self,
        id: RelationId,
        table: &Table,
        kind: ChangeKind<'_>,
        commit: Lsn,
        progress: &mut ProgressLog,
    ) {
        let is_shift =
            self.deferrable.contains(&id.0) && self.shifted_keys.is_shift(table, kind, commit);
        let cause = if is_shift && owes_deletes(&self.settings, &table.full_name()) {
            Cause::KeysShifted
        } else if escapes_copy(table, kind, progress.current()) {
            Cause::RowMoved
        } else {
            return;
        };
        let table = table.full_name();
        let earlier = progress.current().continuity.gap(&table);
        let is_known = earlier.is_some_and(|gap| gap.position == commit.get());
        if !is_known {
            let gap = TableGap::new(cause, commit.get(), earlier);
            progress.note(Finding::Marked { table, gap });
        }
    }

    /// A change of the table `id` has the events of the table `routed`, or none.
    pub(in crate::capture) fn on_change(
        &mut self,
        id: RelationId,
        routed: Option<&Table>,
        commit: Lsn,
        progress: &mut ProgressLog,
    ) {
        let is_repeated = commit < self.new_from;
        let commit = commit.get();
        if is_repeated || self.compared.get(&id).is_some_and(|end| commit < *end) {
            return;
        }
        let (routed, marks) = (
            routed.map(Table::full_name),
            &progress.current().continuity.tables,
        );
        let mut findings = Vec::new();
        for (table, mark) in marks.iter().filter(|(_, mark)| mark.missed.is_none()) {
            if let Some(cause) = mark.conflict(table, id.0, routed.as_deref(), commit)
                && (cause != Cause::Replaced || owes_deletes(&self.settings, table))
            {
                let table = table.clone();
                findings.push(Finding::Missed { table, cause });
            }
        }
        let later = marks.values().map(|mark| mark.since);
        let end = later.filter(|since| *since > commit).min();
        self.compared.insert(id, end.unwrap_or(u64::MAX));
        if let Some(table) = routed.filter(|table| !marks.contains_key(table)) {
            let mark = Some(TableMark {
                id: id.0,
                since: commit,
                ..TableMark::default()
            });
            findings.push(Finding::Table { table, mark });
        }
        for finding in findings {
            self.has_news = true;
            progress.note(finding);
        }
    }

    /// The stream has a `TRUNCATE` of the table `id`.
    pub(in crate::capture) fn on_truncate(&mut self, id: RelationId, commit: Lsn) {
        // A survey has already seen the file of an earlier one.
        if commit >= self.checked {
            self.truncated.insert(id.0);
        }
    }

    fn policy(
        &self,
        connector: &ConnectorDescription,
        survey: &Survey,
        progress: &Progress,
    ) -> Policy {
        let settings = &self.settings;
        let mut requested = BTreeSet::new();
        for (_, request) in connector.requests.range(progress.last_request + 1..) {
            if let ConnectorRequest::CopyAgain { tables } = request {
                let names = survey.tables.iter().map(|seen| &seen.name);
                requested.extend(names.filter(|table| is_among(table, tables)).cloned());
            }
        }
        let mut gaps = settings.gaps;
        if settings.copy == CopyMode::InitialOnly {
            // The topics do not follow the tables, so nothing is repaired, and `follow` does not stop.
            gaps.action = GapAction::Stop;
        }
        Policy {
            copies: settings.copy != CopyMode::Never,
            gaps,
            needed: needed_operations(settings, survey),
            has_deletes: !settings.skipped.contains(&Operation::Delete),
            cleans_outboxes: (settings.outbox.as_ref()).is_some_and(|outbox| outbox.deletes_rows),
            forgets_new_tables: self.forgets_new_tables,
            requested,
            uncopied: (survey.tables.iter().map(|seen| seen.name.clone()))
                .filter(|table| !may_copy(settings, table))
                .collect(),
            copying: (progress.copies.iter().map(|copy| copy.table.clone())).collect(),
            ..Policy::default()
        }
    }

    async fn follow(
        &mut self,
        mut plan: Plan,
        session: &Session,
        delivered: &Delivered,
        progress: &mut ProgressLog,
    ) -> Result<(), CaptureError> {
        wait_for_open_transactions(session, &mut plan, progress.current()).await?;
        let (mut complete, copied) = (progress.current().complete.clone(), plan.copy.clone());
        let copies = progress
            .current()
            .copies
            .iter()
            .filter(|copy| copy.is_outbox);
        complete.extend(copies.map(|copy| copy.table.clone()));
        // Before the first event: a mark must not be saved without the copy that it counts on.
        if !plan.copy.is_empty() {
            let tables = plan.copy.join(", ");
            let copy = copy_of_new(session, &self.settings, delivered, plan.copy).await?;
            tracing::info!(connector = %self.alarm.connector, tables, "tables are copied");
            progress.apply(copy);
        }
        if !plan.skip.is_empty() {
            progress.apply(Event::Skip { tables: plan.skip });
        }
        if !plan.mended.is_empty() {
            let gap = Gap::Tables(plan.mended);
            self.alarm.note_copy(&gap, progress.current());
        }
        self.has_news = !plan.undecided.is_empty();
        self.compared.clear();
        for finding in plan.findings {
            if let Finding::Marked { table, gap } = &finding
                && !gap.is_copied
            {
                tracing::warn!(connector = %self.alarm.connector, table, cause = ?gap.cause(), "the topic of a table may lack changes");
            }
            progress.note(finding);
        }
        // The cleaner deletes all rows of a complete outbox.
        let current = progress.current();
        let has_gap = |table: &&String| {
            let mark = current.continuity.tables.get(*table);
            mark.is_some_and(|mark| mark.missed.is_some() || !mark.is_captured())
                || (current.continuity.gap(table)).is_some_and(TableGap::needs_comparison)
        };
        let mut tables: Vec<_> = current.complete.iter().filter(has_gap).cloned().collect();
        // Old rows that have had no events before get none from a copy that leaves them out.
        let is_partly_copied = |table: &String| {
            current.continuity.delivered_before(table).is_some() && !complete.contains(table)
        };
        tables.extend(copied.into_iter().filter(is_partly_copied));
        if !tables.is_empty() {
            progress.apply(Event::NoOutboxes { tables });
        }
        if plan.gaps.is_empty() || self.settings.copy == CopyMode::InitialOnly {
            return Ok(());
        }
        let gap = Gap::Tables(plan.gaps);
        Err(self.alarm.raise(&gap, progress.current()))
    }
}

/// Whether a row may move into the part that a copy has read, by a change that lacks some of its values.
fn escapes_copy(table: &Table, kind: ChangeKind<'_>, progress: &Progress) -> bool {
    let ChangeKind::Update {
        old: Some(OldRow::Key(old)),
        new,
    } = kind
    else {
        return false;
    };
    !progress.copies.is_empty()
        && new.0.contains(&Value::Unchanged)
        && table.key_of(old) != table.key_of(new)
        && (progress.copy_of(&table.full_name()))
            .is_some_and(|copy| copy.has_begun() && !copy.is_outbox)
}

/// Whether a request for the `names` is about this table. One without names is about all.
fn is_among(table: &str, names: &[String]) -> bool {
    names.is_empty() || names.iter().any(|name| is_named(table, name))
}

/// Lets new gaps of the publication wait for all transactions that are open. A survey knows only those that are older than one
/// which has ended.
async fn wait_for_open_transactions(
    session: &Session,
    plan: &mut Plan,
    progress: &Progress,
) -> Result<(), CaptureError> {
    let mut next = None;
    for finding in &mut plan.findings {
        if let Finding::Marked { table, gap } = finding
            && gap.waits_for > progress.continuity.gap(table).and_then(|gap| gap.waits_for)
        {
            if next.is_none() {
                let begun = session.begun_transactions().await?;
                next = begun.split(':').nth(1).and_then(|next| next.parse().ok());
            }
            gap.waits_for = gap.waits_for.max(next);
        }
    }
    Ok(())
}

/// Whether the `snapshot` properties allow a copy of the table without a request.
pub(in crate::capture) fn may_copy(settings: &ConnectorSettings, table: &str) -> bool {
    settings.copy != CopyMode::Never
        && settings.copies.includes(table)
        && !settings.skipped.contains(&Operation::Read)
}

/// Whether the topic of the table needs an event for a row that is gone.
pub(in crate::capture) fn owes_deletes(settings: &ConnectorSettings, table: &str) -> bool {
    !settings.skipped.contains(&Operation::Delete) && !settings.is_outbox(table)
}

/// The kinds of changes that have events.
pub(super) fn needed_operations(settings: &ConnectorSettings, survey: &Survey) -> Operations {
    let mut published = survey.tables.iter().filter(|seen| seen.is_published());
    let has_rows = published.any(|seen| !seen.is_outbox);
    let has = |operation| !settings.skipped.contains(&operation);
    Operations::new([
        has(Operation::Insert),
        has(Operation::Update) && has_rows,
        has(Operation::Delete) && has_rows,
        has(Operation::Truncate) && has_rows,
    ])
}

/// Without saved marks, the tables that the progress knows count as captured without a gap.
fn adopt_known(published: &Published, survey: &Survey, progress: &mut ProgressLog) {
    // The earlier release has copied a partitioned table as a whole, even if the stream has its changes under other names.
    let current = progress.current();
    let partitions = published.roots.iter();
    let copied =
        partitions.filter(|(own, root)| current.copied.contains(root) && !current.knows(own));
    let tables: Vec<_> = copied.map(|(own, _)| own.clone()).collect();
    if !tables.is_empty() {
        progress.apply(Event::Skip { tables });
    }
    let current = progress.current();
    let findings = baseline::begin(&current.continuity, survey, |seen| {
        let is_known = current.knows(&seen.name) && !published.added.contains(&seen.name);
        is_known.then(|| match current.copy_of(&seen.name) {
            Some(_) => Coverage::Copying,
            None => Coverage::Complete,
        })
    });
    let mut checkpoint = current.continuity.checkpoint;
    checkpoint.surveyed.get_or_insert(survey.oldest);
    for finding in findings {
        progress.note(finding);
    }
    progress.note(Finding::Checkpoint(checkpoint));
}

fn warnings(settings: &ConnectorSettings, published: &Published, survey: &Survey) -> Vec<String> {
    let mut warnings = vec![published.left_out.clone()];
    let lacking = needed_operations(settings, survey).without(survey.publication.operations);
    if !lacking.names().is_empty() && settings.copy != CopyMode::InitialOnly {
        warnings.push(format!(
            "publication {} does not publish {}: change its option publish, or add that to skipped.operations",
            settings.publication,
            lacking.names().join(", ")
        ));
    }
    warnings.retain(|warning| !warning.is_empty());
    warnings
}
