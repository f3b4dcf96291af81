//! Reads a chunk of rows.

use std::sync::Arc;
use std::time::Duration;

use flotilla_postgres::pgoutput::RelationId;
use flotilla_postgres::{
    Lsn, PostgresError, ResultRow, Row, Session, TransactionId, Value, VisibleTransactions,
    quote_identifier, quote_literal, quote_table,
};
use tokio::time::{Instant, sleep};

use crate::change::Table;
use crate::progress::Piece;
use crate::publication::LOCK_NOT_AVAILABLE;

/// Memory from which on further rows with a key are left for the next chunk.
pub(crate) const CHUNK_BYTES_MAX: usize = 8 << 20;
/// Rows without a key are read by their place in the table, this many pages at a time.
const PAGES: u64 = 64;
/// How long to wait until a committed transaction is visible.
const VISIBLE_TIMEOUT: Duration = Duration::from_secs(60);
const VISIBLE_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Prefix of messages in the log of the database that belong to connectors.
pub(crate) const MESSAGE_PREFIX: &str = "flotilla";

/// Rows between two keys: after the first one, up to and including the last one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ChunkRange {
    /// Empty for the beginning of the table.
    pub(crate) after: Vec<String>,
    /// Empty for no limit.
    pub(crate) end: Vec<String>,
    pub(crate) rows_max: Option<usize>,
    /// The piece that is read again.
    pub(crate) piece: Option<Piece>,
}

#[derive(Debug)]
pub(crate) struct Chunk {
    pub(crate) table: Arc<Table>,
    /// Of the whole table, approximately.
    pub(crate) rows_estimated: u64,
    pub(crate) range: ChunkRange,
    pub(crate) rows: Vec<Row>,
    /// The transaction that has written each row.
    pub(crate) writers: Vec<TransactionId>,
    /// The latest transactions that have changed the definition of the table and its partitions.
    definers: Vec<TransactionId>,
    /// Where the next chunk of a table without a key begins.
    pub(crate) end: Vec<String>,
    /// No rows follow.
    pub(crate) is_last: bool,
    pub(crate) visible: VisibleTransactions,
    /// Everything that the query saw is before this position of the log.
    pub(crate) seen_at: Lsn,
}

impl Chunk {
    /// Whether `writers` says which rows are older than these transactions. `ALTER TABLE` can write all rows again, in its own
    /// transaction and without changes in the stream.
    pub(crate) fn has_reliable_writers(&self, earlier: &VisibleTransactions) -> bool {
        self.definers.iter().all(|definer| earlier.sees(*definer))
    }
}

/// The result of [`read_chunk`].
#[derive(Debug)]
pub(crate) enum ChunkRead {
    Rows(Box<Chunk>),
    /// The table no longer exists.
    NoTable,
    /// Transactions are still open that had begun before the table was published, and the stream lacks their changes. Or the
    /// table is locked.
    Early,
}

/// The transactions that a query has to see.
#[derive(Clone, Debug, Default)]
pub(crate) struct Expected {
    /// Those that the connector has captured already.
    pub(crate) captured: Vec<TransactionId>,
    /// Those that had begun when the table was published.
    pub(crate) published: Option<VisibleTransactions>,
}

/// Reads rows of a table, which is named as in `public.orders`.
pub(crate) async fn read_chunk(
    session: &Session,
    name: &str,
    range: ChunkRange,
    expected: &Expected,
) -> Result<ChunkRead, PostgresError> {
    let (schema, table) = name.split_once('.').unwrap_or(("public", name));
    let name = quote_table(schema, table);
    let visible = match begin(session, &name, &expected.captured).await? {
        Ok(visible) => visible,
        Err(obstacle) => return Ok(obstacle),
    };
    let published = expected.published.as_ref();
    if published.is_some_and(|published| !visible.is_after(published)) {
        session.execute("ROLLBACK").await?;
        return Ok(ChunkRead::Early);
    }
    let read = read_table(session, &name, range, visible).await;
    session.execute("COMMIT").await?;
    let mut chunk = match read {
        Ok(Some(chunk)) => chunk,
        Ok(None) => return Ok(ChunkRead::NoTable),
        // `REINDEX` locks only the index.
        Err(error) if error.state() == Some(LOCK_NOT_AVAILABLE) => return Ok(ChunkRead::Early),
        Err(error) => return Err(error),
    };
    let seen_at = session
        .value("SELECT pg_current_wal_insert_lsn()")
        .await?
        .unwrap_or_default();
    let seen_at = seen_at.parse::<Lsn>();
    chunk.seen_at = seen_at.map_err(|error| PostgresError::Protocol(error.to_string()))?;
    // The stream passes that position when it comes to this message.
    emit_message(session, "copy").await?;
    Ok(ChunkRead::Rows(Box::new(chunk)))
}

/// Writes a message to the log of the database.
pub(crate) async fn emit_message(session: &Session, content: &str) -> Result<(), PostgresError> {
    let (prefix, content) = (quote_literal(MESSAGE_PREFIX), quote_literal(content));
    let emit = format!("SELECT pg_logical_emit_message(false, {prefix}, {content})");
    session.rows(&emit).await.map(drop)
}

/// Begins a transaction that sees all of `captured`. A transaction can be captured a moment before it becomes visible, and
/// much earlier if it waits for a synchronous standby. Fails with the result of the read if the table cannot be read.
async fn begin(
    session: &Session,
    name: &str,
    captured: &[TransactionId],
) -> Result<Result<VisibleTransactions, ChunkRead>, PostgresError> {
    let deadline = Instant::now() + VISIBLE_TIMEOUT;
    loop {
        session
            .execute("BEGIN TRANSACTION ISOLATION LEVEL REPEATABLE READ READ ONLY")
            .await?;
        // Before the first query, which decides what is visible: it would see no rows if `ALTER TABLE` wrote them again after it.
        let lock = format!("LOCK TABLE {name} IN ACCESS SHARE MODE");
        if let Err(error) = session.execute(&lock).await {
            session.execute("ROLLBACK").await?;
            return match error.state() {
                // There is no such table, or no such schema.
                Some("42P01" | "3F000") => Ok(Err(ChunkRead::NoTable)),
                Some(LOCK_NOT_AVAILABLE) => Ok(Err(ChunkRead::Early)),
                _ => Err(error),
            };
        }
        let text = session
            .value("SELECT pg_current_snapshot()")
            .await?
            .unwrap_or_default();
        let visible = VisibleTransactions::parse(&text);
        let visible = visible
            .ok_or_else(|| PostgresError::Protocol(format!("{text:?} is not a snapshot")))?;
        if captured
            .iter()
            .all(|transaction| visible.sees(*transaction))
        {
            return Ok(Ok(visible));
        }
        session.execute("ROLLBACK").await?;
        if Instant::now() >= deadline {
            return Err(PostgresError::TimedOut(VISIBLE_TIMEOUT.as_secs()));
        }
        sleep(VISIBLE_POLL_INTERVAL).await;
    }
}

async fn read_table(
    session: &Session,
    name: &str,
    range: ChunkRange,
    visible: VisibleTransactions,
) -> Result<Option<Chunk>, PostgresError> {
    let find = format!(
        "SELECT c.oid, c.relkind = 'r', pg_relation_size(c.oid) / current_setting('block_size')::int, \
         GREATEST(0, COALESCE((SELECT sum(p.reltuples) FROM pg_catalog.pg_inherits i \
         JOIN pg_catalog.pg_class p ON p.oid = i.inhrelid WHERE i.inhparent = c.oid), c.reltuples))::bigint \
         FROM pg_catalog.pg_class c WHERE c.oid = {}::regclass",
        quote_literal(name)
    );
    let found = session.row(&find).await?.unwrap_or_default();
    let id: u32 = found.number(0).unwrap_or_default();
    let Some(definition) = session.table(RelationId(id)).await? else {
        return Ok(None);
    };
    let definers = format!(
        "SELECT xmin FROM pg_catalog.pg_class WHERE oid = {id} OR oid IN (SELECT relid FROM pg_partition_tree({id}))"
    );
    let definers = session.rows(&definers).await?;
    let definers = definers.iter().filter_map(|row| row.number(0));
    let table = Arc::new(Table::of_catalog(&definition));
    let (mut rows, end, is_last) = read_rows(session, &table, &range, &found).await?;
    let writers = rows.iter_mut().map(|row| {
        let writer = row.0.pop();
        let writer = writer
            .as_ref()
            .and_then(Value::text)
            .and_then(|text| text.parse().ok());
        TransactionId(writer.unwrap_or_default())
    });
    Ok(Some(Chunk {
        rows_estimated: found.number(3).unwrap_or_default(),
        definers: definers.map(TransactionId).collect(),
        writers: writers.collect(),
        seen_at: Lsn::default(),
        table,
        range,
        rows,
        end,
        is_last,
        visible,
    }))
}

/// `found` says whether the table is one file, and its number of pages.
async fn read_rows(
    session: &Session,
    table: &Table,
    range: &ChunkRange,
    found: &ResultRow,
) -> Result<(Vec<Row>, Vec<String>, bool), PostgresError> {
    let name = quote_table(&table.schema, &table.name);
    let columns: Vec<_> = table
        .columns
        .iter()
        .map(|column| quote_identifier(&column.name))
        .collect();
    let columns = columns.join(", ");
    let is_one_file = found.is_true(1);
    let (condition, end, pages_left) = if table.key.is_empty() {
        by_page(range, found.number(2).filter(|_| is_one_file))
    } else {
        (by_key(table, range), Vec::new(), None)
    };
    // Tables that inherit from this one are captured as tables of their own.
    let only = if is_one_file { "ONLY " } else { "" };
    let query = format!("COPY (SELECT {columns}, xmin FROM {only}{name}{condition}) TO STDOUT");
    let mut copied = session.copy(&query).await?;
    // The next chunk begins after the last row that is kept. That needs a key.
    let may_end_early = pages_left.is_none() && range.rows_max.is_some();
    let (mut rows, mut bytes, mut has_more) = (Vec::new(), 0, false);
    while let Some(row) = copied.next().await? {
        has_more = may_end_early && bytes >= CHUNK_BYTES_MAX;
        if !has_more {
            bytes += row.memory();
            rows.push(row);
        }
    }
    let is_last = match (pages_left, range.rows_max) {
        (Some(is_last), _) => is_last,
        (None, Some(rows_max)) => !has_more && rows.len() < rows_max,
        (None, None) => true,
    };
    Ok((rows, end, is_last))
}

/// The rows of some pages. Also returns where the next ones begin, and whether there are none. `pages` is `None` for tables that
/// consist of others, which are read as a whole.
fn by_page(range: &ChunkRange, pages: Option<u64>) -> (String, Vec<String>, Option<bool>) {
    let Some(pages) = pages else {
        return (String::new(), Vec::new(), Some(true));
    };
    let number = |key: &[String]| key.first().and_then(|page| page.parse::<u64>().ok());
    let first = number(&range.after).unwrap_or_default();
    let next = number(&range.end).unwrap_or(first + PAGES);
    let condition = format!(" WHERE ctid >= '({first},0)'::tid AND ctid < '({next},0)'::tid");
    (condition, vec![next.to_string()], Some(next >= pages))
}

fn by_key(table: &Table, range: &ChunkRange) -> String {
    let columns = table.key_columns();
    let row = |key: &[String]| {
        let values: Vec<_> = key.iter().map(|value| quote_literal(value)).collect();
        values.join(", ")
    };
    let mut conditions = Vec::new();
    if !range.after.is_empty() {
        conditions.push(format!("({columns}) > ({})", row(&range.after)));
    }
    if !range.end.is_empty() {
        conditions.push(format!("({columns}) <= ({})", row(&range.end)));
    }
    let mut text = String::new();
    if !conditions.is_empty() {
        text = format!(" WHERE {}", conditions.join(" AND "));
    }
    text += &format!(" ORDER BY {columns}");
    if let Some(rows_max) = range.rows_max {
        text += &format!(" LIMIT {rows_max}");
    }
    text
}
