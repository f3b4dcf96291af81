-- How the rows of one file of a table came there. Rows that were moved or loaded are the first ones in a file.
-- `xmin` is the transaction that has written a row, and `cmin` the statement within it. The log does not have `cmin`, so it can be
-- 0 after a crash and on a standby. Then only the primary key can prove that the file was empty at first.
WITH RECURSIVE sample AS MATERIALIZED (
    SELECT xmin AS writer, cmin::text::bigint AS step FROM {rows} LIMIT 1000
), file AS (
    SELECT c.reltuples, c.reltoastrelid, d.xmin AS created FROM pg_catalog.pg_class c
    JOIN pg_catalog.pg_depend d ON d.classid = 'pg_catalog.pg_type'::regclass AND d.objid = c.reltype AND d.deptype = 'i'
    WHERE c.oid = {file}
), toast AS (
    -- The transactions that have created the table of large values, and have given it to this table.
    SELECT f.reltoastrelid AS oid, a.xmin AS created, d.xmin AS linked FROM file f
    JOIN pg_catalog.pg_attribute a ON a.attrelid = f.reltoastrelid AND a.attnum = -1
    JOIN pg_catalog.pg_depend d ON d.classid = 'pg_catalog.pg_class'::regclass AND d.objid = f.reltoastrelid AND d.deptype = 'i'
), primary_key AS (
    -- Its estimate is the number of rows when it was built, until the next ANALYZE.
    SELECT i.oid, i.reltuples <= 0 AS was_empty, NOT k.connoinherit AS is_from_parent
    FROM pg_catalog.pg_constraint k JOIN pg_catalog.pg_class i ON i.oid = k.conindid
    WHERE k.conrelid = {file} AND k.contype = 'p'
), maker AS (
    -- The transaction that has created the file. The primary key still knows it after a later change of the table.
    SELECT c.xmin AS writer, c.cmin::text::bigint AS step FROM pg_catalog.pg_class c
    WHERE c.oid IN (SELECT {file}::oid UNION SELECT oid FROM primary_key)
    ORDER BY age(c.xmin) DESC, c.oid <> {file} LIMIT 1
), links (parent, writer, step, was_empty) AS (
    -- Only CREATE TABLE ... PARTITION OF creates the primary key before the table of large values.
    SELECT inhparent, xmin, cmin::text::bigint, xmin = f.created AND EXISTS (
        SELECT FROM primary_key k WHERE k.is_from_parent
            AND (k.was_empty OR EXISTS (SELECT FROM toast t WHERE t.created = f.created AND k.oid < t.oid)))
    FROM pg_catalog.pg_inherits, file f WHERE inhrelid = {file} AND inhrelid <> {table}
    UNION ALL
    SELECT i.inhparent, i.xmin, i.cmin::text::bigint, false FROM links l
    JOIN pg_catalog.pg_inherits i ON i.inhrelid = l.parent AND i.inhrelid <> {table}
), arrivals AS (
    -- When the file became a part of the table, and when a new table got its name. No link is the first step of a new table.
    SELECT writer, CASE WHEN writer = f.created THEN NULLIF(step, 0) ELSE step END AS step FROM links, file f WHERE NOT was_empty
    UNION ALL
    SELECT xmin, cmin::text::bigint FROM pg_catalog.pg_type WHERE {is_new} AND oid = (SELECT reltype FROM pg_catalog.pg_class WHERE oid = {table})
), alterations AS (
    -- A partition can have other numbers for its columns.
    SELECT xmin AS writer, attname IN (
        SELECT attname FROM pg_catalog.pg_attribute WHERE attrelid = {table} AND attnum <= {column_count} AND NOT attisdropped
    ) AS is_old_column
    FROM pg_catalog.pg_attribute, file
    WHERE attrelid = {file} AND attnum > 0 AND age(xmin) BETWEEN 0 AND age('{columns}'::xid) - 1 AND NOT xmin = file.created
), repack AS (
    -- Unlike ALTER TABLE, pg_repack fills a new table in one transaction, and switches to its files in a later one.
    SELECT EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname = 'pg_repack') AND COALESCE(
        (SELECT NOT created = linked FROM toast),
        (SELECT count(*) FILTER (WHERE age(s.writer) NOT BETWEEN 0 AND age(m.writer)) > count(*) FILTER (WHERE s.writer = m.writer)
         FROM sample s, maker m)) AS is_likely
), old_rows AS (
    SELECT NOT EXISTS (SELECT FROM sample s WHERE age(s.writer) NOT BETWEEN 0 AND age('{surveyed}'::xid)) AS are_missing
)
SELECT m.writer,
    EXISTS (SELECT FROM sample),
    EXISTS (SELECT FROM sample s, arrivals a WHERE s.writer = a.writer AND (s.step <= a.step OR a.step IS NULL)
        OR NOT a.writer = f.created AND age(a.writer) BETWEEN 0 AND age(f.created)::bigint & 4294967295
            AND age(s.writer) NOT BETWEEN 0 AND age(a.writer)),
    NOT EXISTS (SELECT FROM links l WHERE age(l.writer) BETWEEN 0 AND age(m.writer)),
    -- ALTER TABLE writes the rows before it switches to the new file. After TRUNCATE, they are written later.
    EXISTS (SELECT FROM sample s WHERE s.writer = m.writer AND s.step <= m.step)
            AND NOT r.is_likely AND NOT EXISTS (SELECT FROM primary_key WHERE was_empty)
        OR EXISTS (SELECT FROM sample s, alterations a WHERE s.writer = a.writer)
        -- Later statements can have replaced both traces. Then a column has changed, and no row is older than the previous survey.
        OR f.reltuples >= 0 AND o.are_missing
            AND EXISTS (SELECT FROM sample s, alterations a WHERE a.is_old_column AND (r.is_likely OR age(s.writer) >= age(a.writer))),
    -- TRUNCATE resets the estimate of rows, until the next ANALYZE. VACUUM FULL sets it, and keeps the writers of the rows.
    m.writer NOT IN (SELECT writer FROM alterations) AND (f.reltuples < 0
        OR NOT EXISTS (SELECT FROM sample s WHERE age(s.writer) NOT BETWEEN 0 AND age(m.writer))
            AND {was_never_truncated} AND pg_stat_get_tuples_inserted({file}) > pg_stat_get_tuples_deleted({file})
            AND pg_stat_get_analyze_count({file}) + pg_stat_get_autoanalyze_count({file})
                + pg_stat_get_vacuum_count({file}) + pg_stat_get_autovacuum_count({file}) > 0),
    r.is_likely AND NOT EXISTS (SELECT FROM alterations WHERE is_old_column),
    o.are_missing
FROM file f, maker m, repack r, old_rows o
