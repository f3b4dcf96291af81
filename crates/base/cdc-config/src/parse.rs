//! Makes settings of properties.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::database::{self, url};
use crate::lifecycle;
use crate::limits::{CONNECTOR_PROPERTIES_MAX, CONNECTOR_TRANSFORMS_MAX};
use crate::placeholders::unreplaced;
use crate::property::{Defaults, Generation, Support};
use crate::reader::Reader;
use crate::{
    BinaryMode, ConnectorSettings, CopyMode, DecimalMode, EventFormat, HstoreMode, IntervalMode,
    MessageSelection, OnError, Operation, PlainName, Properties, PropertyErrors, PropertyMessage,
    PublicationMode, RetainedLog, RetainedLogAction, Selection, TimeMode, ValueModes,
};
use crate::{avro, columns, converters, is_secret, names, outbox, properties, topics, transforms};

/// Settings, with what the user should know about the properties.
#[derive(Clone, Debug)]
pub struct Parsed {
    pub settings: ConnectorSettings,
    pub warnings: Vec<PropertyMessage>,
}

/// Properties without effect if events do not have Debezium's form.
const DEBEZIUM_ONLY: [&str; 13] = [
    "binary.handling.mode",
    "decimal.handling.mode",
    "hstore.handling.mode",
    "interval.handling.mode",
    "key.converter.schemas.enable",
    "message.prefix.exclude.list",
    "message.prefix.include.list",
    "provide.transaction.metadata",
    "time.precision.mode",
    "topic.heartbeat.prefix",
    "unavailable.value.placeholder",
    "value.converter.replace.null.with.default",
    "value.converter.schemas.enable",
];

impl ConnectorSettings {
    /// Reads the properties of a connector. The errors are all that there are.
    ///
    /// Placeholders are not errors, so that a configuration can be checked anywhere. The settings are complete only
    /// after [`substitute`](crate::substitute).
    ///
    /// Regular expressions can take a second to compile, so this must not run on a thread that serves requests.
    pub fn parse(connector_name: &str, properties: &Properties) -> Result<Parsed, PropertyErrors> {
        Generation::Current.parse(connector_name, properties)
    }

    /// The settings of valid properties, for the names of their files and topics. Expressions are not compiled and must not be
    /// used, so any thread can run it.
    pub fn outline(connector_name: &str, properties: &Properties) -> Option<Self> {
        Generation::Current.outline(connector_name, properties)
    }

    /// The warnings of [`parse`](Self::parse) about valid properties. It compiles no expressions, so any thread can run it.
    pub fn warnings(connector_name: &str, properties: &Properties) -> Vec<PropertyMessage> {
        Generation::Current.warnings(connector_name, properties)
    }
}

pub(crate) fn read_checked(connector: &str, mut reader: Reader) -> Result<Parsed, PropertyErrors> {
    let settings = match refuse_many(&reader).and_then(|()| read_class(&mut reader)) {
        Ok(()) => read(connector, &mut reader),
        // The other properties belong to something else.
        Err(error) => return Err(PropertyErrors(vec![error])),
    };
    let Reader {
        mut errors,
        mut warnings,
        ..
    } = reader;
    errors.sort();
    errors.dedup();
    warnings.sort();
    warnings.dedup();
    if errors.is_empty() {
        Ok(Parsed { settings, warnings })
    } else {
        Err(PropertyErrors(errors))
    }
}

/// Leaves the errors and warnings in the reader.
pub(crate) fn read_unchecked(connector: &str, reader: &mut Reader) -> Option<ConnectorSettings> {
    refuse_many(reader).ok()?;
    read_class(reader).ok()?;
    Some(read(connector, reader))
}

fn refuse_many(reader: &Reader) -> Result<(), PropertyMessage> {
    if reader.is_lenient() {
        return Ok(());
    }
    let refusal = |property: &str, message| {
        Err(PropertyMessage {
            property: property.to_owned(),
            message,
        })
    };
    let (names, transforms) = (reader.names(), reader.list("transforms").len());
    if let Some(first_surplus) = names.get(CONNECTOR_PROPERTIES_MAX) {
        let count = names.len();
        return refusal(
            first_surplus,
            format!("is one of {count} properties, but the limit is {CONNECTOR_PROPERTIES_MAX}"),
        );
    }
    if transforms > CONNECTOR_TRANSFORMS_MAX {
        return refusal(
            "transforms",
            format!(
                "has {transforms} transformations, but the limit is {CONNECTOR_TRANSFORMS_MAX}"
            ),
        );
    }
    Ok(())
}

/// `connector.class` decides about the defaults.
fn read_class(reader: &mut Reader) -> Result<(), PropertyMessage> {
    let Some(class) = reader.known("connector.class") else {
        return Ok(());
    };
    let name = class.rsplit('.').next().unwrap_or(class);
    if name == "PostgresConnector" {
        reader.defaults = Defaults::Debezium;
        return Ok(());
    }
    let reason = if name.contains("Sink") {
        "Connectors read from PostgreSQL. To deliver messages to an HTTP endpoint, create a subscription"
    } else {
        "Connectors read from PostgreSQL, with `io.debezium.connector.postgresql.PostgresConnector` or without a class"
    };
    Err(PropertyMessage {
        property: "connector.class".to_owned(),
        message: format!("`{class}` is not supported. {reason}"),
    })
}

fn read(connector: &str, reader: &mut Reader) -> ConnectorSettings {
    url::read(reader);
    let database = database::read(reader);
    let publication_mode = match reader.choice("publication.autocreate.mode") {
        "all_tables" => PublicationMode::AllTables,
        "no_tables" => PublicationMode::NoTables,
        "disabled" => PublicationMode::Disabled,
        _ => PublicationMode::Filtered,
    };
    let default_name = names::identifier(connector);
    let plain_name = |reader: &Reader, property| {
        let plain = reader.text(property).is_none();
        plain.then(|| names::plain_identifier(connector))
    };
    let topics = topics::read(reader, connector);
    let outbox = outbox::read(reader, &topics.prefix);
    let has_outbox = outbox::is_configured(reader);
    let format = read_format(reader, has_outbox);
    let chain = transforms::read_chain(reader, &format);
    check_plugin(reader);
    let is_debezium = format != EventFormat::Kbroker;
    let heartbeat = reader.number("heartbeat.interval.ms", 0);
    let heartbeat = heartbeat.filter(|interval| *interval > 0);
    let settings = ConnectorSettings {
        heartbeat_topic: heartbeat
            .filter(|_| is_debezium)
            .and_then(|_| read_heartbeat_topic(reader, &topics.prefix)),
        messages: read_messages(reader).filter(|_| is_debezium && !has_outbox),
        slot: names::slot(reader, &default_name),
        publication: names::publication(reader, &default_name),
        plain_name: PlainName {
            slot: plain_name(reader, "slot.name"),
            publication: plain_name(reader, "publication.name"),
        },
        publication_mode,
        copy: read_copy_mode(reader),
        gaps: crate::GapHandling::read(reader),
        selection: read_selection(reader),
        copies: crate::copy_properties::read(reader),
        columns: columns::read_rules(reader),
        keys: columns::read_keys(reader),
        format,
        values: read_value_modes(reader),
        avro: crate::AvroSettings::read(reader),
        topics,
        partitions: topics::read_count(reader, "topic.creation.default.partitions"),
        replication_factor: topics::read_count(reader, "topic.creation.default.replication.factor"),
        cleanup_policy: topics::read_policy(reader),
        outbox,
        rows: transforms::read_rows(reader),
        chain,
        has_tombstones: reader.flag("tombstones.on.delete"),
        skipped: read_skipped_operations(reader, is_debezium),
        has_transaction_events: reader.flag("provide.transaction.metadata"),
        heartbeat: heartbeat.map(Duration::from_millis),
        on_error: match reader.choice("errors.tolerance") {
            "none" => OnError::Stop,
            _ => OnError::DeadLetter {
                topic: topics::read_dead_letter(reader, connector),
            },
        },
        retained_log: read_retained_log(reader),
        verification: crate::verification::read(reader),
        lifecycle: lifecycle::read(reader),
        database,
    };
    read_rest(reader);
    settings
}

fn check_plugin(reader: &mut Reader) {
    let plugin = reader.choice("plugin.name");
    if plugin != "pgoutput" {
        reader.warn(
            "plugin.name",
            format!("`pgoutput` is used instead of `{plugin}`"),
        );
    }
}

fn read_copy_mode(reader: &mut Reader) -> CopyMode {
    match reader.choice("snapshot.mode") {
        "no_data" | "never" => CopyMode::Never,
        "initial_only" => CopyMode::InitialOnly,
        "always" => {
            reader.warn(
                "snapshot.mode",
                "tables are copied once, and not at each start",
            );
            CopyMode::Initial
        }
        _ => CopyMode::Initial,
    }
}

fn is_plain_name(entry: &str) -> bool {
    let mut characters = entry.chars();
    characters.all(|c| c.is_alphanumeric() || matches!(c, '_' | '.'))
}

fn read_selection(reader: &mut Reader) -> Selection {
    for name in ["table.include.list", "table.exclude.list"] {
        for table in reader.list(name) {
            let is_plain = is_plain_name(&table);
            let message = match table.matches('.').count() {
                0 if is_plain => format!(
                    "`{table}` matches no table; write the schema and the table, as in `public.orders`"
                ),
                2.. if is_plain => format!(
                    "`{table}` has several dots; write only the schema and the table, as in `public.orders`, and a dot \
                     within a name as `\\.`"
                ),
                _ => continue,
            };
            reader.warn(name, message);
        }
    }
    let listed = reader.list("table.include.list").into_iter();
    let listed = listed.map(|entry| entry.replace("\\.", "."));
    Selection {
        listed_tables: listed.filter(|entry| is_plain_name(entry)).collect(),
        schemas: reader.patterns("schema.include.list"),
        excluded_schemas: reader.patterns("schema.exclude.list"),
        tables: reader.patterns("table.include.list"),
        excluded_tables: reader.patterns("table.exclude.list"),
        columns: reader.patterns("column.include.list"),
        excluded_columns: reader.patterns("column.exclude.list"),
    }
}

fn read_format(reader: &mut Reader, has_outbox: bool) -> EventFormat {
    let key_schemas = converters::read(reader, "key.converter", has_outbox);
    let value_schemas = converters::read(reader, "value.converter", has_outbox);
    if reader.choice("event.format") == "debezium" {
        return EventFormat::Debezium {
            key_schemas,
            value_schemas,
        };
    }
    for name in DEBEZIUM_ONLY {
        if reader.given(name).is_some() && !(has_outbox && name.contains("schemas.enable")) {
            reader.warn(name, "has no effect without `event.format=debezium`");
        }
    }
    EventFormat::Kbroker
}

/// Debezium writes no heartbeats unless they are configured.
fn read_heartbeat_topic(reader: &Reader, prefix: &str) -> Option<String> {
    reader.given("heartbeat.interval.ms")?;
    let start = reader.text("topic.heartbeat.prefix")?;
    Some(topics::valid(&format!("{start}.{prefix}")))
}

fn read_messages(reader: &mut Reader) -> Option<MessageSelection> {
    let selection = MessageSelection {
        prefixes: reader.patterns("message.prefix.include.list"),
        excluded_prefixes: reader.patterns("message.prefix.exclude.list"),
    };
    let skipped = reader.list("skipped.operations");
    let is_skipped = skipped.iter().any(|code| code.eq_ignore_ascii_case("m"));
    (!is_skipped).then_some(selection)
}

fn read_value_modes(reader: &mut Reader) -> ValueModes {
    ValueModes {
        decimal: match reader.choice("decimal.handling.mode") {
            "double" => DecimalMode::Double,
            "string" => DecimalMode::String,
            _ => DecimalMode::Precise,
        },
        time: match reader.choice("time.precision.mode") {
            "adaptive_time_microseconds" => TimeMode::AdaptiveMicroseconds,
            "connect" => TimeMode::Connect,
            "isostring" => TimeMode::IsoString,
            "microseconds" => TimeMode::Microseconds,
            "nanoseconds" => TimeMode::Nanoseconds,
            _ => TimeMode::Adaptive,
        },
        binary: match reader.choice("binary.handling.mode") {
            "base64" => BinaryMode::Base64,
            "base64-url-safe" => BinaryMode::Base64UrlSafe,
            "hex" => BinaryMode::Hex,
            _ => BinaryMode::Bytes,
        },
        interval: match reader.choice("interval.handling.mode") {
            "string" => IntervalMode::String,
            _ => IntervalMode::Numeric,
        },
        hstore: match reader.choice("hstore.handling.mode") {
            "map" => HstoreMode::Map,
            _ => HstoreMode::Json,
        },
        placeholder: reader
            .text("unavailable.value.placeholder")
            .unwrap_or_default(),
        null_is_default: reader.flag("value.converter.replace.null.with.default"),
        chain_replaces_null: false,
        has_unknown_types: columns::read_unknown_types(reader),
    }
}

fn read_skipped_operations(reader: &mut Reader, is_debezium: bool) -> BTreeSet<Operation> {
    let mut operations = reader.list("skipped.operations");
    if operations.is_empty() && (is_debezium || reader.generation < Generation::Stopping) {
        operations.push("t".to_owned());
    }
    let mut skipped = BTreeSet::new();
    for operation in operations {
        let operation = match operation.to_lowercase().as_str() {
            "r" => Operation::Read,
            "c" => Operation::Insert,
            "u" => Operation::Update,
            "d" => Operation::Delete,
            "t" => Operation::Truncate,
            // Messages are no changes of tables. See `read_messages`.
            "m" | "none" => continue,
            _ => {
                let message = format!("`{operation}` is none of c, u, d, t, r, m and none");
                reader.error("skipped.operations", message);
                continue;
            }
        };
        skipped.insert(operation);
    }
    skipped
}

fn read_retained_log(reader: &mut Reader) -> RetainedLog {
    const NAME: &str = "retained.wal.max.bytes";
    const DEFAULT: u64 = 10 * 1024 * 1024 * 1024;
    let bytes_max = match reader
        .known(NAME)
        .map(|value| (names::size(value), value.to_owned()))
    {
        None => DEFAULT,
        Some((Some(bytes), _)) => bytes,
        Some((None, value)) => {
            reader.error(
                NAME,
                format!("`{value}` is not a number of bytes such as 10737418240 or 10GB"),
            );
            DEFAULT
        }
    };
    RetainedLog {
        bytes_max,
        action: match reader.choice("retained.wal.action") {
            "drop-slot" => RetainedLogAction::DropSlot,
            _ => RetainedLogAction::Warn,
        },
    }
}

/// Warns about text that looks like a placeholder, and is none.
fn check_placeholders(reader: &mut Reader, name: &str) {
    let is_template = name.ends_with("replacement") || name == "topic.name.template";
    let value = reader
        .given(name)
        .filter(|value| *value != url::PART && !is_template && !is_secret(name));
    if let Some(part) = value.and_then(unreplaced) {
        let message =
            format!("`{part}` is not replaced; write `${{env:NAME}}` or `${{file:PATH}}`");
        reader.warn(name, message);
    }
}

/// Properties that are not supported, without effect, or unknown.
fn read_rest(reader: &mut Reader) {
    for name in reader.names() {
        if let Some(property) = properties::find(&name) {
            let documentation = property.documentation;
            match property.support {
                Support::Refused if reader.is_changed(property) => {
                    reader.error(&name, format!("is not supported. {documentation}"));
                }
                Support::Ignored if reader.is_changed(property) => {
                    reader.warn(&name, format!("has no effect. {documentation}"));
                }
                Support::Full => check_placeholders(reader, &name),
                Support::Ignored | Support::Refused => {}
            }
        } else if let Some(reason) = properties::ignored_family(&name) {
            if !avro::is_option(reader, &name) {
                reader.warn(&name, format!("has no effect: {reason}"));
            }
        } else if !properties::is_in_family(&name) {
            let known = properties::all().map(|property| property.name);
            let message = match reader.suggest(&name, known) {
                Some(nearest) => format!("is unknown and has no effect; did you mean `{nearest}`?"),
                None => "is unknown and has no effect".to_owned(),
            };
            reader.warn(&name, message);
        }
    }
}
