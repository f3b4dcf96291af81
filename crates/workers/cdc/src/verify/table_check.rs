//! The verification of one table, from the first query to the last repair.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_cdc_config::{ConnectorSettings, CopyMode, Operation};
use flotilla_client::{OffsetSpec, TopicName};
use flotilla_postgres::Lsn;
use flotilla_protocol::v1::TableVerification;

use super::board::{Assigned, Purpose};
use super::events::{Deletes, RecordDecoder};
use super::keys::{RANGES, Rules, Stamp, Verdict};
use super::repair::{Batch, Differences, Repair};
use super::result::{Tally, remaining};
use super::scan::Scan;
use super::table_reader::{KeyRange, TableReader};
use super::topic_reader::{TopicReader, offsets};
use super::turn::{CaptureLink, CaptureView, Changed};
use crate::change::Table;
use crate::context::Context;
use crate::continuity::Remainder;
use crate::error::CaptureError;

pub(super) const IS_COPYING: &str = "it is being copied: verify it when the copy is complete";
const IS_ALTERED: &str = "its definition has changed during the verification: verify it again";

pub(super) struct TableCheck<'a> {
    pub(super) context: &'a Context,
    pub(super) settings: &'a ConnectorSettings,
    pub(super) link: &'a CaptureLink,
    pub(super) assigned: &'a Assigned,
    pub(super) tables: &'a mut TableReader,
    pub(super) table: Arc<Table>,
    pub(super) topic: TopicName,
    pub(super) deletes: Deletes,
    /// Those of the owners of this connector.
    pub(super) own_tokens: &'a BTreeSet<u64>,
    pub(super) decoder: RecordDecoder,
    pub(super) scan: Scan,
    pub(super) tally: Tally,
}

impl TableCheck<'_> {
    /// The inner error says why the table cannot be verified at present.
    pub(super) async fn run(
        mut self,
    ) -> Result<Result<(TableVerification, Remainder), &'static str>, CaptureError> {
        let (name, client) = (self.table.full_name(), &self.context.client);
        let began_at = offsets(client, &self.topic, OffsetSpec::Latest).await?;
        // The queries must see all changes that are before these offsets.
        let view = self.link.pass(&name, Lsn::default()).await?;
        if view.is_copying {
            return Ok(Err(IS_COPYING));
        }
        self.tables.expected = view.recent;
        let Some((chunks, position)) = self.read_table().await? else {
            return Ok(Err(IS_ALTERED));
        };
        self.show("waiting until the connector has stored the latest changes");
        let mut view = self.link.pass(&name, position).await?;
        let mut reader = TopicReader::new(client.clone(), self.topic.clone(), Vec::new());
        self.read_topic(&mut reader).await?;
        let changed = self
            .assigned
            .order
            .repairs
            .then(|| Arc::new(Changed::new(&name)));
        if changed.is_some() {
            // Each later change is then either in the comparison, or keeps its row from being repaired.
            let was_copying = view.is_copying;
            view = self
                .link
                .take_turn(&name, position, changed.clone(), Vec::new())
                .await?;
            view.is_copying |= was_copying;
            self.tables.expected.clone_from(&view.recent);
            self.read_topic(&mut reader).await?;
        }
        if view.is_copying {
            return Ok(Err(IS_COPYING));
        }
        let rules = self.rules(began_at, reader.log_start(), &view);
        let differences = self.compare(&rules).await?;
        if self.decoder.unreadable_keys > 0 {
            self.tally.notes.push(format!(
                "not compared: {} records, because their keys are not Avro with a schema of the registry",
                self.decoder.unreadable_keys
            ));
        }
        if let Some(changed) = changed {
            self.repair(changed, &differences, &chunks, position)
                .await?;
        }
        let (fields, unwritable) = (self.scan.reader.fields(), self.scan.unwritable);
        let (mut result, left) = self
            .tally
            .finish(&name, self.topic.as_str(), fields, unwritable);
        let lost = self.scan.renderer.lost_values();
        result
            .notes
            .extend(lost.map(|loss| format!("not compared: {loss}")));
        Ok(Ok((result, left)))
    }

    /// Returns the bounds of the chunks, and a position after all that the queries saw. `None` if the table has changed.
    async fn read_table(&mut self) -> Result<Option<(Vec<KeyRange>, Lsn)>, CaptureError> {
        let name = self.table.full_name();
        let (mut chunks, mut after) = (Vec::new(), Vec::new());
        let mut query = self.tables.scan(&name, Vec::new());
        loop {
            let read = query.chunk().await?;
            let Some((chunk, _memory)) = read.filter(|(chunk, _)| chunk.table == self.table) else {
                return Ok(None);
            };
            let end = chunk
                .rows
                .last()
                .map(|row| self.table.key_of(row))
                .unwrap_or_default();
            let next = (!chunk.is_last).then(|| self.tables.scan(&name, chunk.next_after()));
            self.scan.add_rows(chunks.len() as u32, &chunk.rows)?;
            let after = std::mem::replace(&mut after, end.clone());
            chunks.push(KeyRange { after, end });
            self.tally.counts.rows += chunk.rows.len() as u64;
            let rows = self.tally.counts.rows;
            self.show(&format!(
                "{rows} of about {} rows are read",
                chunk.rows_estimated.max(rows)
            ));
            match next {
                Some(next) => query = next,
                None => return Ok(Some((chunks, chunk.seen_at))),
            }
        }
    }

    async fn read_topic(&mut self, reader: &mut TopicReader) -> Result<(), CaptureError> {
        let reading = reader.read(&mut self.decoder, |records, owners| {
            self.tally.counts.records += records.len() as u64;
            let table = self.table.full_name();
            let count = self.tally.counts.records;
            let detail = format!("{table}: {count} records of {} are read", self.topic);
            self.assigned.show(detail, &self.tally.counts);
            self.scan.add_records(records, |record| {
                let batches = &owners[..owners.partition_point(|(first, _)| *first <= record.offset)];
                matches!(batches.last(), Some((_, Some(token))) if self.own_tokens.contains(&token.get()))
            })
        });
        reading.await
    }

    fn rules(&self, began_at: Vec<u64>, log_start: &[u64], view: &CaptureView) -> Rules {
        let (settings, name) = (self.settings, self.table.full_name());
        let order = &self.assigned.order;
        let stamp = |time_ms, lsn| Stamp {
            time_ms,
            lsn: Some(lsn),
            ..Stamp::default()
        };
        Rules {
            began_at,
            log_start: log_start.to_vec(),
            truncate: self.scan.truncate,
            skipped_truncate: (view.skipped_truncate)
                .filter(|_| settings.skipped.contains(&Operation::Truncate))
                .map(|(time_ms, lsn)| stamp(time_ms, lsn)),
            removal: (view.removal).map(|removal| stamp(removal.time_ms, removal.position)),
            has_statement: settings.copies.statement(&name).is_some(),
            needs_large_values: order.repairs && order.purpose != Purpose::Schedule,
            skips_inserts: settings.skipped.contains(&Operation::Insert),
            skips_updates: settings.skipped.contains(&Operation::Update),
            // A key without a row could be that of a row without an event.
            deletes: match self.deletes {
                Deletes::Written if self.scan.unwritable > 0 => Deletes::Unrecognisable,
                deletes => deletes,
            },
            is_copied: settings.copy != CopyMode::Never
                && !settings.skipped.contains(&Operation::Read)
                && settings.copies.includes(&name),
        }
    }

    async fn compare(&mut self, rules: &Rules) -> Result<Differences, CaptureError> {
        let mut differences = Differences::new(self.context.scratch.clone());
        let is_automatic = self.assigned.order.purpose != Purpose::Request;
        for range in 0..RANGES {
            for comparison in self.scan.comparisons(range, rules) {
                let comparison = comparison?;
                for (key, verdict) in comparison.verdicts() {
                    self.tally.add(key, &verdict, self.scan.reader.fields());
                    if !self.assigned.order.repairs {
                        continue;
                    }
                    if is_automatic && comparison.may_be_foreign(key) {
                        differences.spare(&verdict);
                    } else {
                        differences.add(key, &verdict)?;
                        let is_former =
                            verdict == Verdict::LeftOver && !self.scan.reader.is_present_key(key);
                        differences.former_keys += u64::from(is_former);
                    }
                }
            }
            self.show(&format!(
                "{} of {RANGES} ranges of keys are compared",
                range + 1
            ));
            // Lets a cancellation take effect.
            tokio::task::yield_now().await;
        }
        Ok(differences)
    }

    async fn repair(
        &mut self,
        changed: Arc<Changed>,
        differences: &Differences,
        chunks: &[KeyRange],
        position: Lsn,
    ) -> Result<(), CaptureError> {
        let keeps_former_keys =
            self.assigned.order.purpose != Purpose::Request && self.tally.lacks_rows();
        let kept = if keeps_former_keys {
            differences.former_keys
        } else {
            0
        };
        self.tally.spared = differences.spared + kept;
        let (name, assigned, counts) = (
            self.table.full_name(),
            self.assigned,
            &mut self.tally.counts,
        );
        let total = remaining(counts);
        let mut on_repaired = |count| {
            counts.repaired += count;
            assigned.show(
                format!("{name}: {} of {total} keys are repaired", counts.repaired),
                counts,
            );
        };
        let repair = Repair {
            context: self.context,
            link: self.link,
            tables: self.tables,
            table: &self.table,
            topic: &self.topic,
            decoder: &mut self.decoder,
            changed: Arc::clone(&changed),
            keeps_former_keys,
            batch: Batch::default(),
            on_repaired: &mut on_repaired,
        };
        repair
            .run(&mut self.scan, differences, chunks, position)
            .await?;
        if differences.spared > 0 {
            self.tally.notes.push(format!(
                "not repaired: {} keys, because another program may have written them; `--repair` repairs them too",
                differences.spared
            ));
        }
        if kept > 0 {
            self.tally.notes.push(format!(
                "not repaired: {kept} keys of an earlier primary key, because not all rows have an event with their new one"
            ));
        }
        let count = remaining(&self.tally.counts).saturating_sub(self.tally.spared);
        if count > 0 {
            let reason = if changed.is_exact() {
                "the topic has refused their events (see the dead-letter topic), or no delete can be made from their keys"
            } else {
                "the table was truncated, copied or altered meanwhile, or too many of its rows have changed: repair it again"
            };
            self.tally
                .notes
                .push(format!("not repaired: {count} keys, because {reason}"));
        }
        Ok(())
    }

    fn show(&self, activity: &str) {
        let detail = format!("{}: {activity}", self.table.full_name());
        self.assigned.show(detail, &self.tally.counts);
    }
}
