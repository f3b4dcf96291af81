//! The options of Confluent's `AvroConverter`. Schemas always go to the registry of the cluster.

use crate::adjustment::NameAdjustment;
use crate::converters::{NAMES, has_avro, is_avro};
use crate::reader::Reader;
use crate::{AvroOptions, AvroSettings};

/// Beginnings of the options that say how to reach another registry, apart from its address.
const CONNECTION_OPTIONS: [&str; 6] = [
    "basic.auth.",
    "bearer.auth.",
    "http.",
    "max.retries",
    "proxy.",
    "schema.registry.",
];

/// Options that change nothing for the schemas of a connector.
const IDLE_OPTIONS: [&str; 9] = [
    "enhanced.avro.schema.support",
    "id.compatibility.strict",
    "latest.cache.size",
    "latest.cache.ttl.sec",
    "latest.compatibility.strict",
    "max.schemas.per.subject",
    "schemas.cache.config",
    "schemas.cache.size",
    "schemas.enable",
];

/// Options of which only the default is supported, with what to do instead.
const FIXED_OPTIONS: [(&str, &str, &str); 7] = [
    ("auto.register.schemas", "true", OWN_SCHEMAS),
    ("key.subject.name.strategy", "TopicNameStrategy", SUBJECTS),
    (
        "normalize.schemas",
        "false",
        "Set `normalize` for the subject instead",
    ),
    (
        "scrub.invalid.names",
        "false",
        "Set `field.name.adjustment.mode=avro` instead",
    ),
    ("use.latest.version", "false", OWN_SCHEMAS),
    ("use.schema.id", "-1", OWN_SCHEMAS),
    ("value.subject.name.strategy", "TopicNameStrategy", SUBJECTS),
];
const OWN_SCHEMAS: &str = "The connector registers the schemas of its tables";
const SUBJECTS: &str = "The subjects are `TOPIC-key` and `TOPIC-value`";

impl AvroOptions {
    pub(crate) fn read(reader: &mut Reader, converter: &str) -> Self {
        let mut flag = |option: &str| reader.flag(&format!("{converter}.{option}"));
        let has_metadata = flag("connect.meta.data");
        let replaces_null = flag("replace.null.with.default");
        let ignores_default = flag("ignore.default.for.nullables");
        Self {
            has_metadata,
            null_is_default: replaces_null && !ignores_default,
            schema_names: match NameAdjustment::read(reader, "schema.name.adjustment.mode") {
                NameAdjustment::None => NameAdjustment::Underscore,
                mode => mode,
            },
        }
    }
}

impl AvroSettings {
    pub(crate) fn read(reader: &mut Reader) -> Self {
        for converter in NAMES {
            if is_avro(reader, converter) {
                check_options(reader, converter);
            } else {
                let options = ["connect.meta.data", "ignore.default.for.nullables"];
                for option in options {
                    warn_if_changed(reader, &format!("{converter}.{option}"));
                }
            }
        }
        if has_avro(reader) {
            return Self {
                field_names: NameAdjustment::read(reader, "field.name.adjustment.mode"),
                accepts_key_changes: reader.choice("key.schema.change.action") == "accept",
            };
        }
        warn_if_changed(reader, "key.schema.change.action");
        warn_if_changed(reader, "schema.name.adjustment.mode");
        if is_changed(reader, "field.name.adjustment.mode") {
            let message = "is supported only with `AvroConverter`. In JSON, fields have the names of their columns";
            reader.error("field.name.adjustment.mode", message);
        }
        Self::default()
    }
}

/// Whether a property belongs to an `AvroConverter`, whose options [`AvroSettings::read`] checks.
pub(crate) fn is_option(reader: &Reader, property: &str) -> bool {
    let is_of = |converter: &&str| option_of(converter, property).is_some();
    let converter = NAMES.into_iter().find(is_of);
    converter.is_some_and(|converter| is_avro(reader, converter))
}

fn option_of<'a>(converter: &str, property: &'a str) -> Option<&'a str> {
    property.strip_prefix(converter)?.strip_prefix('.')
}

fn check_options(reader: &mut Reader, converter: &str) {
    for property in reader.names() {
        let Some(option) = option_of(converter, &property) else {
            continue;
        };
        let fixed = FIXED_OPTIONS.iter().find(|(name, ..)| *name == option);
        let is_for_connection = |start: &&str| option.starts_with(start);
        if option == "schema.registry.url" {
            let message = "has no effect: schemas are registered in the schema registry of this cluster, and nothing is sent to \
                           this address. Point consumers to this cluster's registry. To keep the ids of another one, run \
                           `flotilla schema import` first";
            reader.warn(&property, message);
        } else if CONNECTION_OPTIONS.iter().any(is_for_connection) {
            let message = "has no effect: the connector uses the schema registry of this cluster, with the rights of its owner";
            reader.warn(&property, message);
        } else if IDLE_OPTIONS.contains(&option) {
            reader.warn(&property, "has no effect on the Avro of a connector");
        } else if let Some((_, default, remedy)) = fixed {
            let value = reader.known(&property).unwrap_or_default();
            let value = value.rsplit('.').next().unwrap_or_default();
            if !value.eq_ignore_ascii_case(default) {
                let message = format!("is supported only with the value `{default}`. {remedy}");
                reader.error(&property, message);
            }
        } else if crate::properties::find(&property).is_none() {
            reader.error(
                &property,
                "is not a supported option of `AvroConverter`: remove it",
            );
        }
    }
}

fn is_changed(reader: &Reader, name: &str) -> bool {
    crate::properties::find(name).is_some_and(|property| reader.is_changed(property))
}

fn warn_if_changed(reader: &mut Reader, name: &str) {
    if is_changed(reader, name) {
        reader.warn(name, "has no effect without `AvroConverter`");
    }
}
