//! Moves changes, logical messages and copied rows from their source to the writer.

use flotilla_cdc_config::{ConnectorSettings, CopyMode, EventFormat};
use flotilla_client::admin::ConnectorDescription;
use flotilla_postgres::pgoutput::{Begin, LogicalMessage, Message, OldRow, RelationId};
use flotilla_postgres::{Lsn, ReplicationEvent, Value};

use super::Capture;
use super::control::on_signal;
use super::proof::HEARTBEAT;
use super::ready_chunk::ReadyPiece;
use super::router::Marker;
use super::stream::CountedChange;
use crate::change::{Change, ChangeKind, CopyPlace};
use crate::copy::MESSAGE_PREFIX;
use crate::error::CaptureError;
use crate::event::Event;
use crate::events::key_columns;
use crate::position::Part;
use crate::sink::Placement;
use crate::steps::StepEnd;
use crate::tables::Captured;

/// Content of the heartbeats of a connector. Other connectors can capture the same database.
pub(super) fn heartbeat(connector: &ConnectorDescription) -> String {
    format!("{HEARTBEAT} {}", connector.name)
}

/// The old row of an update that changes the key, if only `before` says that the old key is gone. Compaction would keep its row.
fn former_row<'a>(settings: &ConnectorSettings, change: &Change<'a>) -> Option<&'a OldRow> {
    let ChangeKind::Update {
        old: Some(old),
        new,
    } = change.kind
    else {
        return None;
    };
    if settings.format != EventFormat::Kbroker || settings.has_tombstones {
        return None;
    }
    let is_changed = |place: usize| match (old.row().0.get(place), new.0.get(place)) {
        (Some(Value::Text(old)), Some(Value::Text(new))) => old != new,
        _ => false,
    };
    let has_new_key = match settings.keys.is_empty() {
        true => change.table.key.iter().copied().any(is_changed),
        false => key_columns(settings, change.table)
            .into_iter()
            .any(is_changed),
    };
    has_new_key.then_some(old)
}

impl Capture {
    pub(super) async fn on_event(&mut self, event: ReplicationEvent) -> Result<(), CaptureError> {
        match event {
            ReplicationEvent::Data { start, message } => {
                let message = self
                    .stream
                    .decode(message)
                    .map_err(|error| CaptureError::Permanent(error.to_string()))?;
                self.on_message(start, message).await
            }
            ReplicationEvent::Reached(position) => {
                self.log_proof.on_reached(position, &mut self.progress)?;
                self.on_reached(position);
                Ok(())
            }
        }
    }

    /// Starts the query for the next chunk of a copy, if that is possible now.
    pub(super) fn read_next_chunk(&mut self) {
        // The window of the chunk would lack the first changes of an open transaction.
        if !self.stream.is_in_transaction() && !self.has_copy_request() {
            let recent = self.stream.recent_transactions();
            self.copier.start_read(&mut self.progress, recent);
        }
    }

    /// Writes the rows of chunks whose bounds are saved, as soon as the stream has what their queries saw. Events can be much
    /// larger than their rows, so each piece waits until the writer has room.
    pub(super) async fn write_copied(&mut self) -> Result<(), CaptureError> {
        if !self
            .verifier
            .waits_for_survey(self.table_proof.checked(), self.progress.current())
            && self
                .verifier
                .take_turn(&mut self.stream, &mut self.writer, &mut self.progress)
                .await?
        {
            self.finish_steps();
        }
        while self.copier.has_chunk()
            && !self.stream.is_in_transaction()
            && self.writer.has_room()
            && let Some(piece) = self
                .copier
                .next_ready(self.stream.reached(), &self.progress)
        {
            self.write_piece(piece).await?;
            self.read_next_chunk();
        }
        Ok(())
    }

    /// There is nothing more to capture before this position.
    fn on_reached(&mut self, position: Lsn) {
        if self.stream.is_in_transaction() || position <= self.stream.reached() {
            return;
        }
        self.stream.advance(position);
        let now_ms = (self.clock)().as_millis();
        self.writer.skip_to(position, now_ms.saturating_mul(1_000));
        self.finish_steps();
    }

    async fn on_message(&mut self, lsn: Lsn, message: Message) -> Result<(), CaptureError> {
        match message {
            Message::Begin(begin) => self.on_begin(begin).await?,
            Message::Commit(commit) => self.on_commit(commit.end).await?,
            Message::Relation(relation) => {
                self.table_proof.on_relation(relation.id);
                Box::pin(self.columns.on_relation(&self.session, &relation)).await?;
                self.stream
                    .learn_table(&relation, &self.settings, &self.session, &mut self.progress)
                    .await?;
            }
            Message::Insert { relation, new } => {
                self.on_change(relation, lsn, ChangeKind::Insert { new: &new })
                    .await?;
            }
            Message::Update { relation, old, new } => {
                let kind = ChangeKind::Update {
                    old: old.as_ref(),
                    new: &new,
                };
                self.on_change(relation, lsn, kind).await?;
            }
            Message::Delete { relation, old } => {
                self.on_change(relation, lsn, ChangeKind::Delete { old: &old })
                    .await?;
            }
            Message::Truncate { relations } => {
                self.status.counts().truncates += 1;
                for relation in relations {
                    self.table_proof
                        .on_truncate(relation, self.stream.position());
                    self.on_change(relation, lsn, ChangeKind::Truncate).await?;
                }
            }
            Message::Logical(message) => self.on_logical_message(message).await?,
            Message::Origin { .. } | Message::Type { .. } => {}
        }
        Ok(())
    }

    async fn on_begin(&mut self, begin: Begin) -> Result<(), CaptureError> {
        self.log_proof.on_begin(begin, &mut self.progress)?;
        // A clock of the database that is ahead must not hide the lag.
        let now_micros = (self.clock)().as_millis().saturating_mul(1_000);
        let step = self
            .writer
            .begin_step(begin.committed_at_micros.min(now_micros));
        let origin = self.stream.begin(begin, step);
        let counts = self.status.counts();
        match self
            .router
            .route_marker(Marker::Begin(&origin), counts)
            .await?
        {
            Some(event) if self.captures_changes() && !self.controls.written.has_begin(begin) => {
                self.write_in_transaction(vec![event], 0).await
            }
            _ => Ok(()),
        }
    }

    async fn on_commit(&mut self, end: Lsn) -> Result<(), CaptureError> {
        let Some(committed) = self.stream.commit() else {
            return Ok(());
        };
        let marker = Marker::End(&committed.origin, &committed.tables);
        if let Some(event) = self
            .router
            .route_marker(marker, self.status.counts())
            .await?
            && self.captures_changes()
        {
            self.write_in_transaction(vec![event], committed.origin.order + 1)
                .await?;
        }
        self.stream.end_transaction(end);
        self.status.counts().transactions += 1;
        self.writer.end_step(committed.step, StepEnd::Captured(end));
        self.finish_steps();
        // The next transaction may be open by the time the main loop continues the copy.
        self.write_copied().await?;
        self.read_next_chunk();
        Ok(())
    }

    async fn on_change(
        &mut self,
        relation: RelationId,
        lsn: Lsn,
        kind: ChangeKind<'_>,
    ) -> Result<(), CaptureError> {
        let counted = self.stream.count_change(relation, lsn)?;
        if counted.is_some() {
            let counts = self.status.counts();
            match kind {
                ChangeKind::Insert { .. } => counts.inserts += 1,
                ChangeKind::Update { .. } => counts.updates += 1,
                ChangeKind::Delete { .. } => counts.deletes += 1,
                _ => {}
            }
        }
        let routed = counted.as_ref().filter(|_| self.captures_changes());
        let routed = routed.map(|counted| &**counted.captured.table());
        let commit = self.stream.position();
        self.table_proof
            .on_change(relation, routed, commit, &mut self.progress);
        let Some(CountedChange {
            captured,
            origin,
            begin,
        }) = counted
        else {
            return Ok(());
        };
        let table = captured.table();
        if self.controls.written.has_change(begin.transaction, lsn) {
            return Ok(());
        }
        let (settings, progress) = (&self.settings, &mut self.progress);
        self.table_proof
            .on_row(relation, table, kind, commit, progress);
        if let ChangeKind::Insert { new } = kind
            && (settings.lifecycle).is_signal_table(&table.schema, &table.name)
        {
            Box::pin(on_signal(
                settings,
                new,
                begin.commit,
                origin.order,
                progress,
            ))
            .await?;
        }
        let change = Change {
            table,
            kind,
            origin,
        };
        let mut events = match self.captures_changes() {
            true => self.events_of(&captured, &change).await?,
            false => Vec::new(),
        };
        if events.is_empty() && matches!(kind, ChangeKind::Update { .. }) {
            events = self.on_silent_update(&captured, change).await?;
        } else if self.captures_changes() {
            self.copier
                .note_change(table, begin.transaction, begin.commit, &kind);
        }
        if let Some(old) = former_row(&self.settings, &change)
            && let Some(event) = events.first()
            && Box::pin(self.writer.is_compacted(&event.topic)).await?
        {
            let kind = ChangeKind::Delete { old };
            let delete = Change { kind, ..change };
            events.extend(Box::pin(self.events_of(&captured, &delete)).await?);
        }
        self.verifier
            .note_change(&change, &events, &mut self.progress);
        if events.is_empty() {
            return Ok(());
        }
        self.write_in_transaction(events, origin.order).await
    }

    /// An update has no event. Returns the events of its row as a copied one, if the copy may miss that row.
    async fn on_silent_update(
        &mut self,
        captured: &Captured,
        change: Change<'_>,
    ) -> Result<Vec<Event>, CaptureError> {
        let is_missed = self.copier.note_silent_update(&change, &mut self.progress);
        match (captured, change.kind) {
            (Captured::Rows(_), ChangeKind::Update { new: row, .. }) if is_missed => {
                let place = CopyPlace::default();
                let kind = ChangeKind::Read { row, place };
                self.events_of(captured, &Change { kind, ..change }).await
            }
            _ => Ok(Vec::new()),
        }
    }

    /// Handles a message that an application or a connector has written into the log of the database.
    async fn on_logical_message(&mut self, message: LogicalMessage) -> Result<(), CaptureError> {
        self.log_proof.on_message(&message, &mut self.progress)?;
        if message.prefix == MESSAGE_PREFIX {
            return self.on_own_message(&message).await;
        }
        if !self.captures_changes() {
            return Ok(());
        }
        // Messages without an event count too, so that changes keep their numbers if the configuration changes.
        let origin = self.stream.count_message(message.lsn);
        let written = &self.controls.written;
        if (origin.transaction).is_some_and(|id| written.has_message(id, message.lsn)) {
            return Ok(());
        }
        let counts = self.status.counts();
        let mut events = self.router.route_message(message, &origin, counts).await?;
        if self.settings.outbox.is_some() {
            events = self
                .writer
                .divert_refused(events, self.progress.current(), counts)
                .await?;
        }
        if events.is_empty() {
            Ok(())
        } else if self.stream.is_in_transaction() {
            self.write_in_transaction(events, origin.order).await
        } else {
            self.write_alone(events, origin.lsn).await
        }
    }

    /// If no message can be written to the log, the event of a heartbeat belongs to the position that the stream has reached.
    pub(super) async fn write_heartbeat_without_message(&mut self) -> Result<(), CaptureError> {
        let lsn = self.stream.reached();
        if self.session.server().can_emit_messages || lsn == Lsn::default() {
            return Ok(());
        }
        let message = LogicalMessage {
            is_transactional: false,
            lsn,
            prefix: MESSAGE_PREFIX.to_owned(),
            content: heartbeat(&self.connector).into(),
        };
        Box::pin(self.on_own_message(&message)).await
    }

    async fn on_own_message(&mut self, message: &LogicalMessage) -> Result<(), CaptureError> {
        let marker = Marker::Heartbeat {
            now_ms: (self.clock)().as_millis(),
        };
        if !self.stream.is_in_transaction()
            && message.content == heartbeat(&self.connector)
            && let Some(event) = self
                .router
                .route_marker(marker, self.status.counts())
                .await?
        {
            if self.writer.knows_topic(&event.topic) {
                return self.write_alone(vec![event], message.lsn).await;
            }
            match self.writer.open_topic(&event, &mut self.progress).await {
                // The owner of the connector has no permission to write to this topic.
                Err(
                    CaptureError::Permanent(error) | CaptureError::Denied { reason: error, .. },
                ) => {
                    tracing::warn!(error, "heartbeats have no events")
                }
                opened => {
                    opened?;
                    return self.write_alone(vec![event], message.lsn).await;
                }
            }
        }
        self.on_reached(message.lsn);
        self.write_copied().await
    }

    async fn events_of(
        &mut self,
        captured: &Captured,
        change: &Change<'_>,
    ) -> Result<Vec<Event>, CaptureError> {
        let table = captured.table();
        if (self.settings).is_only_for_signals(&table.schema, &table.name) {
            return Ok(Vec::new());
        }
        let counts = self.status.counts();
        let Captured::Outbox(table) = captured else {
            return self.router.route_change(captured, change, counts).await;
        };
        let events = self.router.route_change(captured, change, counts).await?;
        let mut events = self
            .writer
            .divert_refused(events, self.progress.current(), counts)
            .await?;
        // The cleaner recognises a refused record by its final bytes.
        self.writer
            .add_schema_ids(&mut events, &mut self.progress)
            .await?;
        self.cleaner
            .note_row(table, &change.kind, &events, self.stream.position());
        Ok(events)
    }

    /// Writes the events of the change with this number in the open transaction.
    async fn write_in_transaction(
        &mut self,
        events: Vec<Event>,
        number: u64,
    ) -> Result<(), CaptureError> {
        let Some(placement) = self.stream.placement(number) else {
            return Ok(());
        };
        self.writer
            .write(events, placement, &mut self.progress)
            .await
    }

    /// Writes events that do not belong to a transaction. `lsn` is the end of their message, where the next transaction can
    /// begin.
    async fn write_alone(&mut self, events: Vec<Event>, lsn: Lsn) -> Result<(), CaptureError> {
        let now_ms = (self.clock)().as_millis();
        let step = self.writer.begin_step(now_ms.saturating_mul(1_000));
        let placement = Placement {
            part: Part::Change {
                commit: Lsn::new(lsn.get().saturating_sub(1)),
                number: u64::MAX,
            },
            step,
            number: 0,
            timestamp_ms: now_ms,
        };
        self.writer
            .write(events, placement, &mut self.progress)
            .await?;
        self.stream.advance(lsn);
        self.writer.end_step(step, StepEnd::Captured(lsn));
        self.finish_steps();
        Ok(())
    }

    /// Each piece is a step.
    async fn write_piece(&mut self, piece: ReadyPiece) -> Result<(), CaptureError> {
        let now_ms = (self.clock)().as_millis();
        let step = self.writer.begin_step(now_ms * 1_000);
        let table = piece.chunk.captured().table();
        self.progress.note_columns(&self.settings, table);
        let mut events = Vec::with_capacity(piece.rows.len());
        for index in piece.rows {
            if let Some(change) = piece.chunk.change(index, now_ms) {
                events.extend(self.events_of(piece.chunk.captured(), &change).await?);
            }
        }
        self.status.counts().copied_rows += events.len() as u64;
        let placement = Placement {
            part: Part::Piece(piece.number),
            step,
            number: piece.number,
            timestamp_ms: now_ms,
        };
        self.writer
            .write(events, placement, &mut self.progress)
            .await?;
        self.writer.end_step(step, StepEnd::Piece(piece.number));
        self.finish_steps();
        tokio::task::yield_now().await;
        Ok(())
    }

    fn captures_changes(&self) -> bool {
        self.settings.copy != CopyMode::InitialOnly
    }
}
