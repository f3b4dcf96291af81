//! Reads the rows of tables in chunks, at a limited rate.

use std::sync::Arc;
use std::time::Duration;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_net::memory::{Lease, budget};
use flotilla_postgres::{Source, TransactionId};
use flotilla_worker::spawn_child;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::task::AbortOnDropHandle;

use crate::copy::{
    CHUNK_BYTES_MAX, Chunk, ChunkPurpose, ChunkRange, ChunkRead, ChunkReader, ChunkRequest,
    Expected,
};
use crate::error::CaptureError;

const CHUNK_ROWS_FIRST: usize = 1_000;
const CHUNK_ROWS_MAX: usize = 100_000;
/// The size that a query aims at. The rest is for rows that are larger than the previous ones: those beyond the limit are read twice.
const CHUNK_BYTES: usize = CHUNK_BYTES_MAX / 4 * 3;
/// How long to wait for a table that is locked.
const LOCK_TIMEOUT: Duration = Duration::from_secs(60);
const LOCK_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A query that runs while the previous chunk is processed.
pub(super) struct Query(AbortOnDropHandle<Result<Option<(Chunk, Lease)>, CaptureError>>);

/// Rows between two keys: after the first one, up to and including the last one. An empty key is no limit.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyRange {
    pub(super) after: Vec<String>,
    pub(super) end: Vec<String>,
}

pub(super) struct TableReader {
    state: Arc<Mutex<State>>,
    /// Captured transactions that queries have to see.
    pub(super) expected: Vec<TransactionId>,
}

struct State {
    reader: ChunkReader,
    rows_per_second: u64,
    /// The number of rows that fit into a chunk, with the table that this is known of.
    fitting: Option<(String, usize)>,
    /// The next query must not begin earlier.
    due: Instant,
}

impl TableReader {
    pub(super) fn new(source: Source, settings: &ConnectorSettings, rows_per_second: u64) -> Self {
        let mut settings = settings.clone();
        // Rows that are not to be copied still have the events of their changes.
        settings.copies.via_partition_root =
            std::mem::take(&mut settings.copies).via_partition_root;
        let state = State {
            reader: ChunkReader::new(source, Arc::new(settings)),
            rows_per_second,
            fitting: None,
            due: Instant::now(),
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            expected: Vec::new(),
        }
    }

    /// Starts to read the first rows after a key, to compare them.
    pub(super) fn scan(&self, table: &str, after: Vec<String>) -> Query {
        let range = KeyRange {
            after,
            end: Vec::new(),
        };
        self.start(table, range, CHUNK_ROWS_MAX, ChunkPurpose::Comparison)
    }

    /// Starts to read the first rows of the range, to repair them.
    pub(super) fn query(&self, table: &str, range: KeyRange) -> Query {
        self.start(table, range, CHUNK_ROWS_MAX, ChunkPurpose::Events)
    }

    /// Starts to read one row, for the definition of the table and the end of the database's log.
    pub(super) fn sample(&self, table: &str) -> Query {
        self.start(table, KeyRange::default(), 1, ChunkPurpose::Events)
    }

    fn start(&self, table: &str, range: KeyRange, rows_max: usize, purpose: ChunkPurpose) -> Query {
        let request = ChunkRequest {
            table: table.to_owned(),
            range: ChunkRange {
                after: range.after,
                end: range.end,
                rows_max: Some(rows_max),
                piece: None,
            },
            expected: Expected {
                captured: self.expected.clone(),
                published: None,
            },
            purpose,
            ..ChunkRequest::default()
        };
        let state = Arc::clone(&self.state).lock_owned();
        let reading = async move { state.await.read(request).await };
        Query(spawn_child(reading))
    }
}

impl State {
    async fn read(
        &mut self,
        mut request: ChunkRequest,
    ) -> Result<Option<(Chunk, Lease)>, CaptureError> {
        let table = request.table.clone();
        let known = self.fitting.as_ref().filter(|(known, _)| *known == table);
        let fitting = known.map_or(CHUNK_ROWS_FIRST, |(_, rows)| *rows);
        // Half a second's worth, so that a low rate does not come in bursts.
        let allowed = usize::try_from(self.rows_per_second.div_ceil(2)).unwrap_or(usize::MAX);
        request.range.rows_max = request.range.rows_max.min(Some(fitting.min(allowed)));
        sleep_until(self.due).await;
        let deadline = Instant::now() + LOCK_TIMEOUT;
        loop {
            let started = Instant::now();
            let mut memory = budget().connectors.reserve(CHUNK_BYTES_MAX, None).await;
            match self.reader.read(&request).await? {
                ChunkRead::Rows(chunk) => {
                    let (rows, bytes) = (chunk.rows.len(), chunk.bytes);
                    memory.settle(bytes);
                    self.due = started
                        + Duration::from_secs_f64(rows as f64 / self.rows_per_second as f64);
                    if rows > 1 {
                        self.fitting = Some((table, (CHUNK_BYTES / (bytes / rows).max(1)).max(2)));
                    }
                    return Ok(Some((*chunk, memory)));
                }
                ChunkRead::NoTable | ChunkRead::Reordered => return Ok(None),
                ChunkRead::Early if Instant::now() < deadline => drop(memory),
                ChunkRead::Early => {
                    return Err(CaptureError::Permanent(format!(
                        "table {table} has been locked for {} seconds",
                        LOCK_TIMEOUT.as_secs()
                    )));
                }
            }
            sleep(LOCK_POLL_INTERVAL).await;
        }
    }
}

impl Query {
    /// `None` if the table does not exist, or has got another key.
    pub(super) async fn chunk(self) -> Result<Option<(Chunk, Lease)>, CaptureError> {
        let read = self.0.await;
        read.map_err(|error| CaptureError::Transient(error.to_string()))?
    }
}
