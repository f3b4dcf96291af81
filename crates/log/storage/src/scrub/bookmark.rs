//! Stores the position of the scrub, so that a pass survives a restart.
//!
//! The row is a hint. If it is old or missing, data is only read again. So it is never synced, and releases up to 0.3.0 ignore it.

use flotilla_types::ErrorChain;

use crate::engine::Engine;
use crate::rows::{RowWork, TABLE_ROOM_BYTES};
use crate::stored::damaged;
use crate::tables::values::ScrubPosition;
use crate::tables::{Change, RowFamily, TablesError, keys};

pub(super) struct Bookmark {
    stored: Option<ScrubPosition>,
    /// What the scrub has read since it has stored its position.
    read_bytes: u64,
}

impl Bookmark {
    pub(super) fn load(engine: &Engine) -> Self {
        let stored = read_position(engine).unwrap_or_else(|error| {
            tracing::warn!(error = %ErrorChain(&error), "cannot read the position of the scrub; beginning a new pass");
            None
        });
        Self {
            stored,
            read_bytes: 0,
        }
    }

    pub(super) const fn position(&self) -> Option<ScrubPosition> {
        self.stored
    }

    /// Called after each read. Stores the position about once a second.
    pub(super) fn advance(&mut self, engine: &Engine, position: Option<ScrubPosition>, bytes: u64) {
        self.read_bytes += bytes;
        if self.read_bytes >= engine.config.scrub_bytes_per_second {
            self.store(engine, position);
        }
    }

    pub(super) fn remove(&mut self, engine: &Engine) {
        self.store(engine, None);
    }

    fn store(&mut self, engine: &Engine, position: Option<ScrubPosition>) {
        self.read_bytes = 0;
        // On a full disk, the rows would pile up in their queue.
        if position == self.stored || !engine.space.has_room_for(TABLE_ROOM_BYTES) {
            return;
        }
        self.stored = position;
        let key = keys::scrub_position();
        let change = match position {
            Some(position) => Change::Put(RowFamily::System, key, position.encode()),
            None => Change::Delete(RowFamily::System, key),
        };
        let work = RowWork {
            changes: vec![change],
            done: None,
        };
        engine.rows.push(work, engine.clock.now());
    }
}

fn read_position(engine: &Engine) -> Result<Option<ScrubPosition>, TablesError> {
    let key = keys::scrub_position();
    let Some(value) = engine.tables.row(RowFamily::System, &key)? else {
        return Ok(None);
    };
    ScrubPosition::decode(&value).map(Some).map_err(damaged)
}
