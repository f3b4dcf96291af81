//! Properties that have no effect, and do no harm without it.

use crate::property::{Property, PropertyGroup, PropertyKind, Support};

/// Values other than the default have no effect, for the reason.
const fn ignored(name: &'static str, default: &'static str, reason: &'static str) -> Property {
    Property::new(PropertyGroup::Other, PropertyKind::String, name, reason)
        .or(default)
        .unimportant(Support::Ignored)
}

const BATCHES: &str = "The connector chooses the size of batches and queues by itself.";
const CONNECTION: &str = "The connector checks its connection by itself.";
const COPY: &str =
    "The connector copies tables in parts, without locks, and continues after an interruption.";
const ERRORS: &str = "`errors.tolerance` says what happens to changes that cannot become events.";
const INCREMENTAL: &str =
    "Signals are read from the stream of changes, and copies need no settings.";
const METRICS: &str = "The metrics of the cluster include those of connectors.";
const POSITION: &str =
    "The position is stored with the events, and the database is told of it afterwards.";
const RETRIES: &str = "The connector tries again until the database answers, with growing pauses.";
const SCHEMAS: &str =
    "Schemas in events have the names and the properties that Debezium gives them by default.";
const TASKS: &str =
    "The cluster runs the connector on one of its nodes and moves it if that node fails.";

pub(super) const PROPERTIES: &[Property] = &[
    ignored("advanced.metrics.enable", "false", METRICS),
    ignored("column.propagate.source.type", "", SCHEMAS),
    ignored(
        "config.action.reload",
        "restart",
        "Restart the connector after a secret has changed.",
    ),
    ignored(
        "config.providers",
        "",
        "`${env:NAME}` and `${file:PATH}` work without it.",
    ),
    ignored("connection.validation.timeout.ms", "60000", CONNECTION),
    ignored("connector.plugin.version", "", TASKS),
    ignored("create.slot.command.timeout", "90", RETRIES),
    ignored("custom.metric.tags", "", METRICS),
    ignored("custom.retriable.exception", "", RETRIES),
    ignored("custom.sanitize.pattern", "", "Passwords are never shown."),
    ignored("database.connection.factory.class", "", CONNECTION),
    ignored("database.initial.statements", "", CONNECTION),
    ignored("database.query.timeout.ms", "600000", CONNECTION),
    ignored(
        "database.sslfactory",
        "",
        "`database.sslmode` says what is checked.",
    ),
    ignored("database.tcpKeepAlive", "true", CONNECTION),
    ignored("datatype.propagate.source.type", "", SCHEMAS),
    ignored(
        "errors.deadletterqueue.context.headers.enable",
        "true",
        "Records in the dead-letter topic always have headers with the reason.",
    ),
    ignored(
        "errors.deadletterqueue.topic.replication.factor",
        "3",
        "The dead-letter topic has as many replicas as the cluster gives new topics.",
    ),
    ignored("errors.log.enable", "true", "Errors are always logged."),
    ignored(
        "errors.log.include.messages",
        "false",
        "Logs never contain rows.",
    ),
    ignored("errors.max.retries", "-1", RETRIES),
    ignored("errors.retry.delay.initial.ms", "300", RETRIES),
    ignored("errors.retry.delay.max.ms", "10000", RETRIES),
    ignored("errors.retry.timeout", "0", RETRIES),
    ignored("event.converting.failure.handling.mode", "warn", ERRORS),
    ignored("event.processing.failure.handling.mode", "fail", ERRORS),
    ignored(
        "exactly.once.support",
        "requested",
        "Every event is written exactly once.",
    ),
    ignored("executor.shutdown.timeout.ms", "4000", TASKS),
    ignored(
        "extended.headers.enabled",
        "true",
        "Events in Debezium's form always have the headers `__debezium.context.*`.",
    ),
    ignored("flush.lsn.source", "true", POSITION),
    ignored(
        "guardrail.collections.limit.action",
        "warn",
        "The number of tables has no limit.",
    ),
    ignored(
        "guardrail.collections.max",
        "0",
        "The number of tables has no limit.",
    ),
    ignored("header.converter", "", "Headers are text."),
    ignored(
        "heartbeat.action.query",
        "",
        "Heartbeats need no table. See `heartbeat.interval.ms`.",
    ),
    ignored(
        "include.schema.changes",
        "true",
        "Debezium has no such events for PostgreSQL either.",
    ),
    ignored("include.schema.comments", "false", SCHEMAS),
    ignored(
        "incremental.snapshot.allow.schema.changes",
        "false",
        INCREMENTAL,
    ),
    ignored("incremental.snapshot.chunk.size", "1024", INCREMENTAL),
    ignored(
        "incremental.snapshot.watermarking.strategy",
        "INSERT_INSERT",
        INCREMENTAL,
    ),
    ignored(
        "key.converter.plugin.version",
        "",
        "JSON needs no other settings.",
    ),
    ignored("legacy.snapshot.max.threads", "false", COPY),
    ignored("log.position.check.enable", "true", POSITION),
    ignored("lsn.flush.mode", "connector", POSITION),
    ignored("lsn.flush.timeout.action", "fail", POSITION),
    ignored("lsn.flush.timeout.ms", "30000", POSITION),
    ignored("max.batch.size", "2048", BATCHES),
    ignored("max.queue.size", "8192", BATCHES),
    ignored("max.queue.size.in.bytes", "0", BATCHES),
    ignored(
        "money.fraction.digits",
        "2",
        "Values of the type `money` have the digits that the database shows.",
    ),
    ignored(
        "notification.enabled.channels",
        "",
        "The status of the connector says what it does.",
    ),
    ignored("offset.activity.monitor.interval.ms", "300000", METRICS),
    ignored("offset.flush.interval.ms", "60000", POSITION),
    ignored("offset.flush.timeout.ms", "5000", POSITION),
    ignored("offset.mismatch.strategy", "no_validation", POSITION),
    ignored("offsets.storage.topic", "", POSITION),
    ignored("poll.dispatch.interval.ms", "500", BATCHES),
    ignored("poll.interval.ms", "500", BATCHES),
    ignored("query.fetch.size", "0", BATCHES),
    ignored("queue.provider.type", "", BATCHES),
    ignored(
        "read.only",
        "false",
        "The connector writes only heartbeats, its publication, and what other properties ask for.",
    ),
    ignored("retriable.restart.connector.wait.ms", "10000", RETRIES),
    ignored(
        "schema.refresh.mode",
        "columns_diff",
        "Events have the columns that the table had at the time of the change.",
    ),
    ignored("signal.emit.failure.backoff.ms", "10000", INCREMENTAL),
    ignored("signal.emit.failure.max.retries", "0", INCREMENTAL),
    ignored("signal.poll.interval.ms", "5000", INCREMENTAL),
    ignored(
        "skip.messages.without.change",
        "false",
        "Each change of a row has an event, even if the selected columns are the same.",
    ),
    ignored("slot.max.retries", "6", RETRIES),
    ignored("slot.retry.delay.ms", "10000", RETRIES),
    ignored("slot.seek.to.known.offset.on.start", "false", POSITION),
    ignored("slot.stream.params", "", POSITION),
    ignored("snapshot.delay.ms", "0", COPY),
    ignored("snapshot.fetch.size", "10240", COPY),
    ignored("snapshot.isolation.mode", "serializable", COPY),
    ignored("snapshot.lock.timeout.ms", "10000", COPY),
    ignored("snapshot.locking.mode", "none", COPY),
    ignored("snapshot.locking.mode.custom.name", "", COPY),
    ignored("snapshot.max.threads", "1", COPY),
    ignored("snapshot.max.threads.multiplier", "1", COPY),
    ignored(
        "snapshot.mode.configuration.based.snapshot.data",
        "false",
        COPY,
    ),
    ignored(
        "snapshot.mode.configuration.based.snapshot.on.data.error",
        "false",
        COPY,
    ),
    ignored(
        "snapshot.mode.configuration.based.snapshot.on.schema.error",
        "false",
        COPY,
    ),
    ignored(
        "snapshot.mode.configuration.based.snapshot.schema",
        "false",
        COPY,
    ),
    ignored(
        "snapshot.mode.configuration.based.start.stream",
        "false",
        COPY,
    ),
    ignored("snapshot.mode.custom.name", "", COPY),
    ignored("snapshot.query.mode", "select_all", COPY),
    ignored("snapshot.query.mode.custom.name", "", COPY),
    ignored("snapshot.scan.all.columns.force", "false", COPY),
    ignored("snapshot.tables.order.by.row.count", "disabled", COPY),
    ignored("sourceinfo.struct.maker", "", SCHEMAS),
    ignored("statistics.metrics.enabled", "true", METRICS),
    ignored("status.update.interval.ms", "10000", POSITION),
    ignored("streaming.delay.ms", "0", COPY),
    ignored(
        "table.ignore.builtin",
        "true",
        "Tables of PostgreSQL itself are never captured.",
    ),
    ignored(
        "tasks.max.enforce",
        "true",
        "A connector always has one task.",
    ),
    ignored("topic.cache.size", "10000", BATCHES),
    ignored(
        "topic.creation.enable",
        "true",
        "Missing topics are always created.",
    ),
    ignored(
        "topic.creation.groups",
        "",
        "Create topics that need other settings before the connector starts.",
    ),
    ignored(
        "topic.heartbeat.name",
        "",
        "`topic.heartbeat.prefix` determines the name of the topic.",
    ),
    ignored(
        "transaction.boundary",
        "poll",
        "Every event is written exactly once.",
    ),
    ignored(
        "transaction.boundary.interval.ms",
        "",
        "Every event is written exactly once.",
    ),
    ignored(
        "transaction.metadata.factory",
        "io.debezium.pipeline.txmetadata.DefaultTransactionMetadataFactory",
        SCHEMAS,
    ),
    ignored(
        "value.converter.plugin.version",
        "",
        "JSON needs no other settings.",
    ),
    ignored("xmin.fetch.interval.ms", "0", POSITION),
];
