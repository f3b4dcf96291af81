//! The state that a successor needs: the slot, the partitions of topics, and how far tables are copied.
//!
//! How far changes are stored is not part of it: the partitions know that, see [`Position`](crate::position::Position).

mod avro;
mod control;
mod stored;
mod topics;
mod verified;

use std::collections::{BTreeMap, BTreeSet};

use flotilla_client::Timestamp;
use flotilla_types::FencingToken;
use flotilla_worker::{Entry, Incarnation};
use minicbor::{Decode, Encode};

pub(crate) use self::avro::{AvroEvent, AvroProgress};
pub(crate) use self::control::{Control, WrittenPart};
use self::stored::{HAS_EVIDENCE, Stored};
pub(crate) use self::topics::{KnownTopics, TopicEvent};
pub(crate) use self::verified::{Verified, VerifiedEvent};
use crate::continuity::{Continuity, Finding};
use crate::copy_scope::{CopyNote, CopyScope, Rewind};
use crate::hidden::HiddenColumns;
use crate::limits::OWNERS_MAX;

/// The progress of a connector.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Progress {
    /// Number of the replication slot: increases each time that one is created.
    #[n(0)]
    pub(crate) slot: u64,
    /// Identifier of the database cluster that the slot belongs to.
    #[n(1)]
    pub(crate) system: String,
    /// Whether the slot exists. If not, a failure may have interrupted its creation.
    #[n(2)]
    pub(crate) has_slot: bool,
    /// The number of partitions by which the records of each topic are distributed. It does not change, so that records
    /// with the same key stay in order.
    #[n(3)]
    pub(crate) partitions: BTreeMap<String, u32>,
    /// Tables that are to be copied, in their order.
    #[n(4)]
    pub(crate) copies: Vec<TableProgress>,
    /// Tables that were copied, or did not have to be.
    #[n(5)]
    pub(crate) copied: BTreeSet<String>,
    /// The latest piece of a copy.
    #[n(6)]
    pub(crate) last_piece: u64,
    /// The latest request that was handled.
    #[n(7)]
    pub(crate) last_request: u64,
    /// The transactions that were committed before the slot existed, as PostgreSQL writes them. The stream has all others.
    #[n(8)]
    pub(crate) earlier: String,
    /// The default names of the slot and the publication contain a hash if the name of the connector needs one.
    #[n(9)]
    #[cbor(default)]
    pub(crate) has_hashed_names: bool,
    /// Name of the slot. Empty if it was created before names were recorded.
    #[n(10)]
    #[cbor(default)]
    pub(crate) slot_name: String,
    /// Outboxes whose rows all have events. `copied` also contains those that did not have to be copied.
    #[n(11)]
    #[cbor(default)]
    pub(crate) complete: BTreeSet<String>,
    /// A slot is being created, or a failure has interrupted that.
    #[n(12)]
    #[cbor(default)]
    pub(crate) is_creating: bool,
    /// Set if records of this slot may have been lost with a majority of the nodes. False after the restore of a complete
    /// recovery point.
    #[n(13)]
    pub(crate) may_lack_changes: Option<bool>,
    #[n(14)]
    #[cbor(default)]
    pub(crate) continuity: Continuity,
    #[n(15)]
    #[cbor(default)]
    pub(crate) verified: Verified,
    #[n(16)]
    #[cbor(default)]
    pub(crate) control: Control,
    #[n(17)]
    #[cbor(default)]
    pub(crate) hidden: HiddenColumns,
    /// The fencing tokens of the latest owners. The batches of the connector have them, so they prove what it has written. Only
    /// snapshots store them, because earlier releases ignore an unknown field, but not an unknown event.
    #[n(18)]
    #[cbor(default)]
    pub(crate) owners: BTreeSet<u64>,
    #[n(19)]
    #[cbor(default)]
    pub(crate) avro: AvroProgress,
    #[n(20)]
    #[cbor(default)]
    pub(crate) topics: KnownTopics,
}

/// The progress of the copy of one table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct TableProgress {
    /// As in `public.orders`.
    #[n(0)]
    pub(crate) table: String,
    /// The key of the last row of the latest piece. Empty at the beginning.
    #[n(1)]
    pub(crate) after: Vec<String>,
    /// Pieces that may be incomplete.
    #[n(2)]
    pub(crate) pieces: Vec<Piece>,
    #[n(3)]
    pub(crate) rows: u64,
    /// There are no rows after the last piece.
    #[n(4)]
    pub(crate) is_last: bool,
    /// The stream has all changes since the slot was created, so only older rows have to be copied.
    #[n(5)]
    pub(crate) with_slot: bool,
    /// The transactions at the time when the table was published, as PostgreSQL writes them. The stream lacks the changes of
    /// those that were open. Empty if there can be none.
    #[n(6)]
    #[cbor(default)]
    pub(crate) published: String,
    /// Its rows are written as the events of an outbox.
    #[n(7)]
    #[cbor(default)]
    pub(crate) is_outbox: bool,
    #[n(8)]
    #[cbor(default)]
    pub(crate) scope: CopyScope,
}

impl TableProgress {
    pub(crate) fn has_begun(&self) -> bool {
        !self.pieces.is_empty() || !self.after.is_empty()
    }

    fn note(&mut self, note: &CopyNote) {
        self.scope.clone_from(&note.scope);
        self.is_outbox &= !note.scope.is_partial;
        match note.rewind {
            Some(Rewind::ToStart) => (self.after, self.pieces, self.rows) = Default::default(),
            Some(Rewind::ToPiece(number)) => {
                let first = self.pieces.iter().position(|piece| piece.number == number);
                if let Some(first) = first.and_then(|first| self.pieces.drain(first..).next()) {
                    self.after = first.after;
                }
            }
            None => {}
        }
    }
}

/// Rows of a table between two keys. It is written as a unit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Piece {
    #[n(0)]
    pub(crate) number: u64,
    /// The key before the first row. Empty at the beginning of the table.
    #[n(1)]
    pub(crate) after: Vec<String>,
    /// The key of the last row. Empty for all rows after `after`.
    #[n(2)]
    pub(crate) end: Vec<String>,
    #[n(3)]
    pub(crate) rows: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Event {
    /// A slot is about to be created. All tables have to be copied.
    #[n(0)]
    NewSlot {
        #[n(0)]
        system: String,
        /// Counts for the first slot. Later ones have its name.
        #[n(1)]
        #[cbor(default)]
        has_hashed_names: bool,
        #[n(2)]
        #[cbor(default)]
        name: String,
    },
    #[n(1)]
    SlotCreated {
        #[n(0)]
        earlier: String,
    },
    #[n(2)]
    Topic {
        #[n(0)]
        name: String,
        #[n(1)]
        partitions: u32,
    },
    /// Tables have to be copied, even if they were copied before.
    #[n(3)]
    Copy {
        #[n(0)]
        tables: Vec<String>,
        /// Number of the request that asked for it, or 0.
        #[n(1)]
        request: u64,
        /// They were published before the slot was created.
        #[n(2)]
        with_slot: bool,
        /// See [`TableProgress::published`].
        #[n(3)]
        #[cbor(default)]
        published: String,
        /// Those of the tables that are outboxes.
        #[n(4)]
        #[cbor(default)]
        outboxes: Vec<String>,
    },
    /// The tables do not have to be copied.
    #[n(4)]
    Skip {
        #[n(0)]
        tables: Vec<String>,
    },
    /// The next pieces of a table.
    #[n(5)]
    Pieces {
        #[n(0)]
        pieces: Vec<Piece>,
        /// There are no rows after them.
        #[n(1)]
        is_last: bool,
        /// Empty for the first table.
        #[n(2)]
        #[cbor(default)]
        table: String,
        #[n(3)]
        note: Option<CopyNote>,
    },
    #[n(6)]
    PieceStored {
        #[n(0)]
        number: u64,
    },
    /// The creation of the slot begins, or the server has refused it.
    #[n(7)]
    CreateSlot {
        #[n(0)]
        begins: bool,
    },
    /// The rows of these tables are no longer written as outbox events.
    #[n(8)]
    NoOutboxes {
        #[n(0)]
        tables: Vec<String>,
    },
    /// It is saved in another form, see [`Stored`].
    #[n(9)]
    Continuity(#[n(0)] Finding),
    /// It is saved in another form, too.
    #[n(15)]
    Verified(#[n(0)] VerifiedEvent),
    #[n(16)]
    Control(#[n(0)] Control),
    /// It is saved in another form, too.
    #[n(17)]
    Hidden(#[n(0)] HiddenColumns),
    /// Only connectors of format level 3 have it.
    #[n(18)]
    Avro(#[n(0)] AvroEvent),
    /// It is saved in another form, too.
    #[n(19)]
    Topics(#[n(0)] TopicEvent),
}

/// The saved state of the replication slot of a connector.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct OwnSlot {
    /// Empty if it was created before names were recorded.
    pub(crate) name: String,
    /// A slot with its name is its own, and not that of another program.
    pub(crate) is_own: bool,
    pub(crate) exists: bool,
    /// Identifier of its database cluster. Empty if it is unknown.
    pub(crate) system: String,
    /// Its default name has no hash.
    pub(crate) has_plain_name: bool,
}

impl Progress {
    pub(crate) fn own_slot(&self) -> OwnSlot {
        OwnSlot {
            name: self.slot_name.clone(),
            is_own: self.has_slot || self.is_creating,
            exists: self.has_slot,
            system: self.system.clone(),
            has_plain_name: self.slot > 0 && !self.has_hashed_names,
        }
    }

    /// The table that is being copied, or the next one. Its copy has to be complete before another one begins: a partition takes
    /// no piece after a later one.
    pub(crate) fn next_copy(&self, has_to_wait: impl Fn(&str) -> bool) -> Option<&TableProgress> {
        let mut waiting = self.copies.iter();
        let begun = self.copies.iter().find(|copy| copy.has_begun());
        begun.or_else(|| waiting.find(|copy| !has_to_wait(&copy.table)))
    }

    pub(crate) fn copy_of(&self, table: &str) -> Option<&TableProgress> {
        self.copies.iter().find(|copy| copy.table == table)
    }

    /// The tables that were copied, or are to be.
    pub(crate) fn tables(&self) -> impl Iterator<Item = &String> {
        let waiting = self.copies.iter().map(|copy| &copy.table);
        self.copied.iter().chain(waiting)
    }

    /// Returns whether the owner is new.
    pub(crate) fn add_owner(&mut self, token: FencingToken) -> bool {
        let is_new = self.owners.insert(token.get());
        if self.owners.len() > OWNERS_MAX {
            self.owners.pop_first();
        }
        is_new
    }

    /// Whether the table was copied, or is to be.
    pub(crate) fn knows(&self, table: &str) -> bool {
        self.copied.contains(table) || self.copy_of(table).is_some()
    }

    fn begin_slot(&mut self, system: &str, has_hashed_names: bool, name: &str) {
        name.clone_into(&mut self.slot_name);
        if self.slot == 0 {
            self.has_hashed_names = has_hashed_names;
        }
        // The partitions of a recovery point are a moment later than its progress, and may have positions of the next slot.
        self.slot += if self.may_lack_changes == Some(false) {
            2
        } else {
            1
        };
        self.may_lack_changes = None;
        self.continuity.on_new_slot();
        system.clone_into(&mut self.system);
        (self.has_slot, self.is_creating) = (false, false);
        self.copies.clear();
        self.copied.clear();
        self.complete.clear();
    }

    fn note(&mut self, finding: &Finding) {
        // `pg_upgrade` moves the slot to another cluster.
        if let Finding::Server(server) = finding {
            self.system.clone_from(&server.system);
        }
        self.continuity.apply(finding);
    }

    fn start_copies(
        &mut self,
        tables: &[String],
        outboxes: &[String],
        copy: &TableProgress,
        request: u64,
    ) {
        for table in tables {
            let is_known = self.copied.remove(table);
            self.complete.remove(table);
            let mut new = TableProgress {
                table: table.clone(),
                is_outbox: outboxes.contains(table),
                ..copy.clone()
            };
            // A table that is copied again has had a gap, or a request.
            let pending = self.copy_of(table);
            new.scope.is_requested =
                request > 0 || is_known || pending.is_some_and(|copy| copy.scope.is_requested);
            if let Some(known) = pending
                && request > 0
            {
                new.published.clone_from(&known.published);
            }
            self.copies.retain(|copy| copy.table != *table);
            self.copies.push(new);
        }
        self.finish_copies();
    }

    fn finish_copies(&mut self) {
        let is_finished = |copy: &mut TableProgress| copy.is_last && copy.pieces.is_empty();
        for copy in self.copies.extract_if(.., is_finished) {
            if copy.is_outbox {
                self.complete.insert(copy.table.clone());
            }
            self.copied.insert(copy.table);
        }
    }

    /// Old records do not name the table. They are about the first one.
    fn add_pieces(
        &mut self,
        table: &str,
        pieces: &[Piece],
        is_last: bool,
        note: Option<&CopyNote>,
    ) {
        let mut copies = self.copies.iter_mut();
        let copy = copies.find(|copy| table.is_empty() || copy.table == table);
        let Some(copy) = copy else {
            return;
        };
        if let Some(note) = note {
            copy.note(note);
        }
        copy.is_last = is_last;
        for piece in pieces {
            self.last_piece = self.last_piece.max(piece.number);
            copy.after.clone_from(&piece.end);
            copy.pieces.push(piece.clone());
        }
        self.finish_copies();
    }
}

impl flotilla_worker::Progress for Progress {
    type Event = Event;

    fn apply(&mut self, event: &Event) {
        match event {
            Event::NewSlot {
                system,
                has_hashed_names,
                name,
            } => self.begin_slot(system, *has_hashed_names, name),
            Event::SlotCreated { earlier } => {
                (self.has_slot, self.is_creating) = (true, false);
                self.earlier.clone_from(earlier);
            }
            Event::Continuity(finding) => self.note(finding),
            Event::Verified(event) => self.verified.apply(event),
            Event::Control(control) => self.control.clone_from(control),
            Event::Hidden(hidden) => self.hidden.clone_from(hidden),
            Event::Avro(event) => self.avro.apply(event),
            Event::Topics(event) => {
                if let TopicEvent::Found { name, id: None } = event {
                    self.partitions.remove(name);
                }
                self.topics.apply(event);
            }
            Event::CreateSlot { begins } => self.is_creating = *begins,
            Event::NoOutboxes { tables } => {
                self.complete.retain(|table| !tables.contains(table));
                let copies = self.copies.iter_mut();
                copies
                    .filter(|copy| tables.contains(&copy.table))
                    .for_each(|copy| copy.is_outbox = false);
            }
            Event::Topic { name, partitions } => {
                self.partitions.insert(name.clone(), *partitions);
            }
            Event::Copy {
                tables,
                request,
                with_slot,
                published,
                outboxes,
            } => {
                self.last_request = self.last_request.max(*request);
                let copy = TableProgress {
                    with_slot: *with_slot,
                    published: published.clone(),
                    ..TableProgress::default()
                };
                self.start_copies(tables, outboxes, &copy, *request);
            }
            Event::Skip { tables } => {
                self.complete.retain(|table| !tables.contains(table));
                self.copied.extend(tables.iter().cloned());
            }
            Event::Pieces {
                pieces,
                is_last,
                table,
                note,
            } => self.add_pieces(table, pieces, *is_last, note.as_ref()),
            Event::PieceStored { number } => {
                for copy in &mut self.copies {
                    if let Some(place) =
                        copy.pieces.iter().position(|piece| piece.number == *number)
                    {
                        copy.rows += copy.pieces.remove(place).rows;
                    }
                }
                self.finish_copies();
            }
        }
    }

    fn on_takeover(&mut self, entry: &[u8]) {
        if !entry.ends_with(HAS_EVIDENCE) {
            self.continuity.on_earlier_release();
        }
    }

    fn encode(entry: Entry<Self>) -> Vec<u8> {
        let is_takeover = matches!(entry, Entry::TakeOver(_));
        let mut bytes = entry.encode_with(Stored, |Incarnation(created), progress| SnapshotBody {
            created_ms: created.as_millis(),
            progress,
        });
        if is_takeover {
            bytes.extend(HAS_EVIDENCE);
        }
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Entry<Self>> {
        let read_event = |Stored(event)| Some(event);
        Entry::decode_with(bytes, read_event, |body: SnapshotBody| {
            let created = Timestamp::from_millis(body.created_ms);
            Some((Incarnation(created), body.progress))
        })
    }
}

/// The numbers of its fields are permanent.
#[derive(Encode, Decode)]
struct SnapshotBody {
    #[n(0)]
    created_ms: i64,
    #[n(1)]
    progress: Progress,
}

#[cfg(test)]
mod tests {
    use flotilla_worker::Progress as _;

    use super::*;

    fn piece(number: u64, after: &str, end: &str) -> Piece {
        let key = |text: &str| Vec::from_iter((!text.is_empty()).then(|| text.to_owned()));
        Piece {
            number,
            after: key(after),
            end: key(end),
            rows: 10,
        }
    }

    fn reread(entry: Entry<Progress>) -> Option<Entry<Progress>> {
        let bytes = <Progress as flotilla_worker::Progress>::encode(entry);
        <Progress as flotilla_worker::Progress>::decode(&bytes)
    }

    fn after(events: &[Event]) -> Progress {
        let mut progress = Progress::default();
        for event in events {
            progress.apply(event);
            let entry = Entry::Snapshot(Incarnation(Timestamp::from_millis(7)), progress.clone());
            assert_eq!(reread(entry.clone()), Some(entry));
        }
        let entry = Entry::Events(events.to_vec());
        assert_eq!(reread(entry.clone()), Some(entry));
        progress
    }

    #[test]
    fn a_table_is_copied_when_all_its_pieces_are_stored() {
        let tables = ["public.a", "public.b"].map(str::to_owned).to_vec();
        let new_slot = Event::NewSlot {
            system: "7".into(),
            has_hashed_names: true,
            name: "shop".into(),
        };
        let mut events = vec![
            new_slot.clone(),
            Event::SlotCreated {
                earlier: "1:1:".into(),
            },
            Event::Copy {
                tables,
                request: 0,
                with_slot: true,
                published: String::new(),
                outboxes: vec!["public.a".into()],
            },
            Event::Pieces {
                pieces: vec![piece(1, "", "k"), piece(2, "k", "")],
                is_last: true,
                table: "public.a".into(),
                note: None,
            },
            Event::PieceStored { number: 2 },
        ];
        let progress = after(&events);
        let next = |progress: &Progress| progress.next_copy(|_| false).unwrap().clone();
        assert_eq!(next(&progress).pieces, [piece(1, "", "k")]);
        events.push(Event::PieceStored { number: 1 });
        let progress = after(&events);
        assert!(progress.copied.contains("public.a") && progress.complete.contains("public.a"));
        assert_eq!(next(&progress).table, "public.b");
        events.push(new_slot);
        let progress = after(&events);
        assert!(progress.copied.is_empty() && progress.slot == 2 && progress.last_piece == 2);
    }

    #[test]
    fn a_rewound_copy_goes_on_before_its_discarded_pieces() {
        let pieces = |pieces, rewind: Option<Rewind>| Event::Pieces {
            pieces,
            is_last: false,
            table: "public.a".into(),
            note: rewind.map(|rewind| CopyNote {
                rewind: Some(rewind),
                ..CopyNote::default()
            }),
        };
        let mut events = vec![
            Event::Copy {
                tables: vec!["public.a".into()],
                request: 0,
                with_slot: true,
                published: String::new(),
                outboxes: Vec::new(),
            },
            pieces(
                vec![piece(1, "", "k"), piece(2, "k", "m"), piece(3, "m", "p")],
                None,
            ),
            pieces(Vec::new(), Some(Rewind::ToPiece(2))),
        ];
        let copy = after(&events).copies.remove(0);
        assert_eq!(
            (copy.after, copy.pieces),
            (vec!["k".to_owned()], vec![piece(1, "", "k")])
        );
        events.push(pieces(Vec::new(), Some(Rewind::ToStart)));
        let progress = after(&events);
        assert!(!progress.copies[0].has_begun() && progress.last_piece == 3);
    }

    #[test]
    fn pieces_are_assigned_to_their_table_in_any_order() {
        let copy = |tables: &[&str], request| Event::Copy {
            tables: tables.iter().map(|table| (*table).to_owned()).collect(),
            request,
            with_slot: false,
            published: String::new(),
            outboxes: Vec::new(),
        };
        let pieces = Event::Pieces {
            pieces: vec![piece(1, "", "k")],
            is_last: false,
            table: "public.a".into(),
            note: None,
        };
        let mut events = vec![copy(&["public.a", "public.b"], 0), copy(&["public.a"], 1)];
        let next = |progress: &Progress| progress.next_copy(|table| table == "public.b").cloned();
        assert_eq!(next(&after(&events)).unwrap().table, "public.a");
        events.push(pieces);
        let progress = after(&events);
        assert_eq!(progress.next_copy(|_| true).unwrap().after, ["k"]);
        assert_eq!(
            progress.copy_of("public.b").unwrap().after,
            Vec::<String>::new()
        );
    }
}
