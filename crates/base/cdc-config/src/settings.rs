//! The settings of a connector, with their meaning.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::adjustment::NameAdjustment;
use crate::chain::{Chain, RowEvents};
use crate::pattern::{Expression, NamePattern};
use crate::renaming::Renaming;

/// Everything that a connector is configured with.
#[derive(Clone, Debug)]
pub struct ConnectorSettings {
    pub database: Database,
    /// `slot.name`. Default: derived from the name of the connector.
    pub slot: String,
    /// `publication.name`. Default: derived from the name of the connector.
    pub publication: String,
    /// The default name of the slot and the publication without its hash. Connectors with such a slot go on using it.
    pub plain_name: PlainName,
    /// `publication.autocreate.mode`.
    pub publication_mode: PublicationMode,
    /// `snapshot.mode`.
    pub copy: CopyMode,
    pub gaps: crate::GapHandling,
    pub selection: Selection,
    pub copies: crate::Copies,
    pub columns: Vec<ColumnRule>,
    /// `message.key.columns`.
    pub keys: Vec<KeyColumns>,
    pub format: EventFormat,
    pub values: ValueModes,
    pub avro: AvroSettings,
    pub topics: TopicNames,
    /// `topic.creation.default.partitions`. `None` is the default of the cluster.
    pub partitions: Option<u32>,
    /// `topic.creation.default.replication.factor`.
    pub replication_factor: Option<u32>,
    /// `topic.creation.default.cleanup.policy`, for topics whose records have keys. `None` is the default of the cluster.
    pub cleanup_policy: Option<&'static str>,
    /// `transforms` with an `EventRouter`, or `outbox=true`.
    pub outbox: Option<Outbox>,
    /// `transforms` with an `ExtractNewRecordState`: events of tables are rows instead of changes.
    pub rows: Option<RowEvents>,
    /// All transformations, if there are others than those above and `RegexRouter`. `rows` and the renamings are empty then.
    pub chain: Option<Chain>,
    /// `tombstones.on.delete`: after a delete, a record with its key and no value.
    pub has_tombstones: bool,
    /// `skipped.operations`.
    pub skipped: BTreeSet<Operation>,
    /// `provide.transaction.metadata`: events for the beginning and the end of each transaction.
    pub has_transaction_events: bool,
    /// `heartbeat.interval.ms`. `None` is off.
    pub heartbeat: Option<Duration>,
    /// Topic with an event for each heartbeat.
    pub heartbeat_topic: Option<String>,
    /// Messages of `pg_logical_emit_message` that have an event in Debezium's form. `None` if no message has one. The router
    /// of an outbox takes messages with its own prefix only.
    pub messages: Option<MessageSelection>,
    /// `errors.tolerance` and `errors.deadletterqueue.topic.name`.
    pub on_error: OnError,
    /// `retained.wal.max.bytes` and `retained.wal.action`.
    pub retained_log: RetainedLog,
    pub verification: crate::VerifySettings,
    pub lifecycle: Lifecycle,
}

/// How a connector begins, and how it is controlled from its database.
#[derive(Clone, Debug, Default)]
pub struct Lifecycle {
    /// `slot.adopt`.
    pub adopts_slot: bool,
    /// `signal.data.collection`, as in `public.signals`.
    pub signal_table: Option<String>,
    /// The tables with `FULL` in `replica.identity.autoset.values`.
    pub full_identity: Option<NamePattern>,
    /// The topics of tables are created before they have an event.
    pub creates_topics: bool,
    /// The schema in a key has the bytes that Kafka Connect writes, so the key has the same partition. Otherwise its
    /// attributes are sorted by name.
    pub has_connect_keys: bool,
}

/// A default name that several connectors can have, such as `a-b` and `a_b`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlainName {
    /// `None` if another name is configured.
    pub slot: Option<String>,
    pub publication: Option<String>,
}

/// Properties that begin with `database.`.
#[derive(Clone, PartialEq, Eq)]
pub struct Database {
    /// `database.hostname` and `database.port`. Never empty.
    pub hosts: Vec<DatabaseHost>,
    pub target: TargetServer,
    /// `slot.failover`.
    pub has_failover_slot: bool,
    /// `database.dbname`.
    pub name: String,
    pub user: String,
    pub password: Option<String>,
    /// `database.sslmode`.
    pub tls: TlsMode,
    /// `database.sslrootcert`, `database.sslcert` and `database.sslkey`: files of the nodes.
    pub authorities: Option<String>,
    pub certificate: Option<String>,
    pub key: Option<String>,
    /// `database.sslpassword`.
    pub key_password: Option<String>,
    /// `database.channelBinding=require`.
    pub needs_channel_binding: bool,
}

/// A server of a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatabaseHost {
    /// A host name, or an IP address without brackets.
    pub name: String,
    pub port: u16,
}

/// `database.targetServerType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetServer {
    /// The primary, or else a standby.
    Any,
    Primary,
    Standby,
    PreferStandby,
    ReadOnly,
}

/// `database.sslmode`, as in PostgreSQL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TlsMode {
    Disable,
    #[default]
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PublicationMode {
    /// The connector creates the publication, for all tables.
    AllTables,
    /// The connector creates the publication, for the selected tables, and adds new ones.
    #[default]
    Filtered,
    /// The connector creates the publication, without tables.
    NoTables,
    /// The publication must exist.
    Disabled,
}

/// Which rows are copied before changes are captured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CopyMode {
    /// All rows, once. `initial`, and also `always` and `when_needed`.
    #[default]
    Initial,
    /// All rows, and no changes. `initial_only`.
    InitialOnly,
    /// None: `no_data` and `never`.
    Never,
}

/// The tables and columns that are captured. A table is named `schema.table`, and a column `schema.table.column`.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    pub schemas: Option<NamePattern>,
    pub excluded_schemas: Option<NamePattern>,
    pub tables: Option<NamePattern>,
    /// The entries of `table.include.list` that are names, and not patterns.
    pub listed_tables: Vec<String>,
    pub excluded_tables: Option<NamePattern>,
    pub columns: Option<NamePattern>,
    pub excluded_columns: Option<NamePattern>,
}

/// `message.prefix.include.list` and `message.prefix.exclude.list`.
#[derive(Clone, Debug, Default)]
pub struct MessageSelection {
    pub prefixes: Option<NamePattern>,
    pub excluded_prefixes: Option<NamePattern>,
}

/// Changes the values of some columns.
#[derive(Clone, Debug)]
pub struct ColumnRule {
    pub columns: NamePattern,
    pub mask: ColumnMask,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ColumnMask {
    /// `column.mask.with.N.chars`: that many asterisks.
    Asterisks(usize),
    /// `column.truncate.to.N.chars`.
    Truncate(usize),
    /// `column.mask.hash.v2.SHA-256.with.salt.SALT`: the hash in hexadecimal digits.
    Hash { salt: String },
}

/// The columns that are the key of the records of some tables.
#[derive(Clone, Debug)]
pub struct KeyColumns {
    pub tables: NamePattern,
    pub columns: Vec<String>,
}

/// The form of the values of records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventFormat {
    /// `before`, `after`, `op` and `source`. All values are exact.
    Kbroker,
    /// Debezium's envelope, in JSON.
    Debezium {
        /// `key.converter.schemas.enable`.
        key_schemas: bool,
        /// `value.converter.schemas.enable`.
        value_schemas: bool,
    },
}

/// How Debezium's envelope contains values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValueModes {
    /// `decimal.handling.mode`.
    pub decimal: DecimalMode,
    /// `time.precision.mode`.
    pub time: TimeMode,
    /// `binary.handling.mode`.
    pub binary: BinaryMode,
    /// `interval.handling.mode`.
    pub interval: IntervalMode,
    /// `hstore.handling.mode`.
    pub hstore: HstoreMode,
    /// `unavailable.value.placeholder`.
    pub placeholder: String,
    /// `value.converter.replace.null.with.default`, which Kafka Connect has turned on.
    pub null_is_default: bool,
    /// Set while events are written for a chain that replaces NULL afterwards.
    pub chain_replaces_null: bool,
    /// `include.unknown.datatypes`.
    pub has_unknown_types: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DecimalMode {
    #[default]
    Precise,
    Double,
    String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TimeMode {
    #[default]
    Adaptive,
    AdaptiveMicroseconds,
    Connect,
    IsoString,
    Microseconds,
    Nanoseconds,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BinaryMode {
    #[default]
    Bytes,
    Base64,
    Base64UrlSafe,
    Hex,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IntervalMode {
    #[default]
    Numeric,
    String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HstoreMode {
    #[default]
    Json,
    Map,
}

/// Names of the topics of captured tables.
#[derive(Clone, Debug)]
pub struct TopicNames {
    /// `topic.name.template`: a string with `${product}`, `${database}`, `${schema}` and `${table}`. Default:
    /// `cdc_${product}-${database}_${table}`. With Debezium's connector class: `${product}.${schema}.${table}`.
    pub template: String,
    /// `topic.name.template` is not set.
    pub has_default_template: bool,
    /// `topic.prefix`. It is also the name of the source in Debezium's events, and `${product}`.
    pub prefix: String,
    /// `topic.transaction`: the topic of transaction events has this name after the prefix.
    pub transaction: String,
    /// Transformations of the type `RegexRouter`, in their order.
    pub renaming: Vec<Renaming>,
    /// `topic.name.adjustment.mode`.
    pub hashed: HashedNames,
}

/// The tables whose topics end with a hash of their name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HashedNames {
    /// Those whose name the topic cannot contain as it is.
    Altered,
    NonAscii,
    None,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    Read,
    Insert,
    Update,
    Delete,
    Truncate,
}

/// How to handle a change that cannot be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OnError {
    /// It is written to this topic, with the reason.
    DeadLetter { topic: String },
    /// The connector stops until it is resumed.
    Stop,
}

/// How much of the write-ahead log the database may keep for the connector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetainedLog {
    pub bytes_max: u64,
    pub action: RetainedLogAction,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RetainedLogAction {
    /// Only the status, the metrics and the log say so.
    #[default]
    Warn,
    /// The connector drops its slot, so that the database can go on. The tables must be copied again.
    DropSlot,
}

/// The options of Debezium's outbox event router.
#[derive(Clone, Debug)]
pub struct Outbox {
    /// `outbox.tables`: the tables that are outboxes. The others are captured as usual.
    pub tables: NamePattern,
    /// The negated predicate of the event router: tables with such a topic are no outboxes.
    pub other_topics: Option<Expression>,
    /// `column.exclude.list` and masks apply to its rows. They did not in the earlier release.
    pub obeys_column_rules: bool,
    /// `table.field.event.id`.
    pub id: String,
    /// `table.field.event.key`.
    pub key: String,
    /// `table.field.event.payload`.
    pub payload: String,
    /// `table.field.event.timestamp`. Default: the time of the change.
    pub timestamp: Option<String>,
    /// `table.field.event.schema.version`.
    pub schema_version: Option<String>,
    /// `table.fields.additional.placement`.
    pub fields: Vec<OutboxField>,
    /// `table.field.additional.missing`: whether a missing column is an error.
    pub missing_field_is_error: bool,
    /// `table.expand.json.payload`.
    pub expands_json: bool,
    /// `table.json.payload.null.behavior=optional_bytes`.
    pub keeps_json_nulls: bool,
    /// `table.json.payload.empty.array.behavior=optional_string`.
    pub keeps_empty_arrays: bool,
    /// `route.by.field`.
    pub route_by: String,
    /// `route.topic.regex`.
    pub topic_expression: Expression,
    /// `route.topic.replacement`, for [`regex::Regex::replace`]. `${routedByValue}` is the group of that name.
    pub topic_replacement: String,
    /// `route.tombstone.on.empty.payload`.
    pub has_tombstones: bool,
    /// `table.op.invalid.behavior`, for updates.
    pub on_update: OnInvalidOperation,
    /// `tracing.span.context.field`.
    pub tracing_field: String,
    /// `tracing.operation.name`.
    pub tracing_operation: String,
    /// `tracing.with.context.field.only`.
    pub tracing_needs_field: bool,
    /// `outbox.delete.after.capture`: deletes rows once their events are stored.
    pub deletes_rows: bool,
    /// `outbox.message.prefix`: messages of `pg_logical_emit_message` with this prefix are events too.
    pub message_prefix: Option<String>,
    /// `key.converter`.
    pub key_form: OutboxForm,
    /// `value.converter`.
    pub value_form: OutboxForm,
    /// Transformations of the type `RegexRouter` after the event router. They apply to the topics of its events.
    pub renaming: Vec<Renaming>,
    /// `topic.prefix`, for the names of schemas.
    pub prefix: String,
}

/// The form of the keys or the values of outbox events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OutboxForm {
    /// The text or the bytes of the column. `StringConverter`, `ByteArrayConverter`, and the default.
    #[default]
    Plain,
    /// `JsonConverter`: text becomes a JSON string, unless it is expanded.
    Json {
        /// `schemas.enable`.
        has_schema: bool,
    },
}

/// A column that the event contains in addition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutboxField {
    pub column: String,
    pub placement: OutboxPlacement,
    pub alias: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutboxPlacement {
    Header,
    Envelope,
    Partition,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnInvalidOperation {
    #[default]
    Warn,
    Error,
    Fatal,
}

/// The settings of Avro that are not options of one converter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AvroSettings {
    /// `field.name.adjustment.mode`.
    pub field_names: NameAdjustment,
    /// `key.schema.change.action=accept`.
    pub accepts_key_changes: bool,
}

impl ConnectorSettings {
    /// Whether keys or values are written as Avro.
    pub fn has_avro(&self) -> bool {
        self.chain.as_ref().is_some_and(|chain| {
            chain.converters.key.avro().is_some() || chain.converters.value.avro().is_some()
        })
    }

    pub fn use_plain_name(&mut self) {
        let PlainName { slot, publication } = std::mem::take(&mut self.plain_name);
        self.slot = slot.unwrap_or_else(|| std::mem::take(&mut self.slot));
        self.publication = publication.unwrap_or_else(|| std::mem::take(&mut self.publication));
    }
}

impl Selection {
    pub fn selects_table(&self, schema: &str, table: &str) -> bool {
        let name = format!("{schema}.{table}");
        is_selected(&self.schemas, &self.excluded_schemas, schema)
            && is_selected(&self.tables, &self.excluded_tables, &name)
    }

    pub fn selects_column(&self, schema: &str, table: &str, column: &str) -> bool {
        let name = format!("{schema}.{table}.{column}");
        is_selected(&self.columns, &self.excluded_columns, &name)
    }
}

impl MessageSelection {
    pub fn selects(&self, prefix: &str) -> bool {
        is_selected(&self.prefixes, &self.excluded_prefixes, prefix)
    }
}

fn is_selected(included: &Option<NamePattern>, excluded: &Option<NamePattern>, name: &str) -> bool {
    included
        .as_ref()
        .is_none_or(|included| included.matches(name))
        && !excluded
            .as_ref()
            .is_some_and(|excluded| excluded.matches(name))
}

/// Leaves out the password.
impl std::fmt::Debug for Database {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{:?}/{}", self.user, self.hosts, self.name)
    }
}
