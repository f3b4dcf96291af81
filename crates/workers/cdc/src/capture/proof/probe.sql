-- How the rows of one file of a table came there. Rows that were moved or loaded are the first ones in a file.
-- `xmin` is the transaction that has written a row, and `cmin` the statement within it.
WITH RECURSIVE sample AS MATERIALIZED (
    SELECT xmin AS writer, cmin::text::bigint AS step FROM {rows} LIMIT 1000
), file AS (
    SELECT c.reltuples, d.xmin AS created FROM pg_catalog.pg_class c
    JOIN pg_catalog.pg_depend d ON d.classid = 'pg_catalog.pg_type'::regclass AND d.objid = c.reltype AND d.deptype = 'i'
    WHERE c.oid = {file}
), maker AS (
    -- The transaction that has created the file. The primary key still knows it after a later change of the table.
    SELECT c.xmin AS writer, c.cmin::text::bigint AS step FROM pg_catalog.pg_class c
    WHERE c.oid IN (SELECT {file}::oid UNION SELECT indexrelid FROM pg_catalog.pg_index WHERE indrelid = {file} AND indisprimary)
    ORDER BY age(c.xmin) DESC, c.oid <> {file} LIMIT 1
), links (parent, writer, step) AS (
    SELECT inhparent, xmin, cmin::text::bigint FROM pg_catalog.pg_inherits WHERE inhrelid = {file} AND inhrelid <> {table}
    UNION ALL
    SELECT i.inhparent, i.xmin, i.cmin::text::bigint FROM links l
    JOIN pg_catalog.pg_inherits i ON i.inhrelid = l.parent AND i.inhrelid <> {table}
), arrivals AS (
    -- When the file became a part of the table, and when a new table got its name.
    SELECT writer, step FROM links
    UNION ALL
    SELECT xmin, cmin::text::bigint FROM pg_catalog.pg_type WHERE {is_new} AND oid = (SELECT reltype FROM pg_catalog.pg_class WHERE oid = {table})
), alterations AS (
    SELECT xmin AS writer, attnum <= {column_count} AS is_old_column FROM pg_catalog.pg_attribute, file
    WHERE attrelid = {file} AND attnum > 0 AND age(xmin) BETWEEN 0 AND age('{columns}'::xid) - 1 AND NOT xmin = file.created
), tools AS (
    -- They write the same rows to a new file, in a transaction of their own.
    SELECT EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname IN ('pg_repack', 'pg_squeeze')) AS can_repack
)
SELECT m.writer,
    EXISTS (SELECT FROM sample),
    EXISTS (SELECT FROM sample s, arrivals a WHERE s.writer = a.writer AND s.step <= a.step
        OR NOT a.writer = f.created AND age(a.writer) BETWEEN 0 AND age(f.created)::bigint & 4294967295
            AND age(s.writer) NOT BETWEEN 0 AND age(a.writer)),
    NOT EXISTS (SELECT FROM links l WHERE age(l.writer) BETWEEN 0 AND age(m.writer)),
    -- ALTER TABLE writes the rows before it switches to the new file. After TRUNCATE, they are written later.
    EXISTS (SELECT FROM sample s WHERE s.writer = m.writer AND s.step <= m.step OR s.writer IN (SELECT writer FROM alterations))
        -- Later statements can have replaced both traces. Then a column has changed, and no row is older than the previous survey.
        OR f.reltuples >= 0 AND NOT EXISTS (SELECT FROM sample s WHERE age(s.writer) NOT BETWEEN 0 AND age('{surveyed}'::xid))
            AND EXISTS (SELECT FROM sample s, alterations a WHERE a.is_old_column AND (t.can_repack OR age(s.writer) >= age(a.writer))),
    -- TRUNCATE resets the estimate of rows, until the next ANALYZE. VACUUM FULL sets it, and keeps the writers of the rows.
    m.writer NOT IN (SELECT writer FROM alterations) AND (f.reltuples < 0
        OR NOT EXISTS (SELECT FROM sample s WHERE age(s.writer) NOT BETWEEN 0 AND age(m.writer))
            AND {was_never_truncated} AND pg_stat_get_tuples_inserted({file}) > pg_stat_get_tuples_deleted({file})
            AND pg_stat_get_analyze_count({file}) + pg_stat_get_autoanalyze_count({file})
                + pg_stat_get_vacuum_count({file}) + pg_stat_get_autovacuum_count({file}) > 0),
    t.can_repack AND NOT EXISTS (SELECT FROM alterations WHERE is_old_column)
FROM file f, maker m, tools t
