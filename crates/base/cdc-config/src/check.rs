//! Reports about properties, for interfaces that show them with their definitions.

use std::collections::{BTreeMap, BTreeSet};

use crate::limits::CONNECTOR_PROPERTIES_MAX;
use crate::property::{Defaults, Property, PropertyGroup, PropertyKind};
use crate::reader::Reader;
use crate::transforms::{self, TransformKind};
use crate::{ConnectorSettings, Properties, PropertyMessage, properties, shown};

/// A property with its definition, its value and what is wrong with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PropertyReport {
    pub name: String,
    pub definition: Property,
    /// The default, which depends on the connector class.
    pub default: Option<&'static str>,
    pub is_required: bool,
    /// Secrets are hidden.
    pub value: Option<String>,
    pub errors: Vec<String>,
    pub warnings: Vec<String>,
}

/// For properties whose names vary, and for unknown ones.
const OTHER: Property = Property::new(PropertyGroup::Other, PropertyKind::String, "", "");

/// Reports about all known properties, and about those that are set.
pub fn check(connector_name: &str, written: &Properties) -> Vec<PropertyReport> {
    let (mut errors, mut warnings) = match ConnectorSettings::parse(connector_name, written) {
        Ok(parsed) => (BTreeMap::new(), by_property(parsed.warnings)),
        Err(errors) => (by_property(errors.0), BTreeMap::new()),
    };
    let reader = Reader::new(written);
    let mut transforms = transforms::list(&reader);
    transforms.sort_by(|one, other| one.name.cmp(&other.name));
    transforms.dedup();
    let is_debezium = reader
        .given("connector.class")
        .is_some_and(|class| class.ends_with("PostgresConnector"));
    let defaults = if is_debezium {
        Defaults::Debezium
    } else {
        Defaults::Flotilla
    };
    let mut known: Vec<_> = properties::all()
        .map(|property| (property.name.to_owned(), *property, defaults))
        .collect();
    for transform in transforms {
        let options = match transform.kind {
            TransformKind::EventRouter => properties::OUTBOX_OPTIONS,
            TransformKind::NewRecordState => properties::ROW_OPTIONS,
            TransformKind::RegexRouter | TransformKind::Chained(_) | TransformKind::Other => &[],
        };
        known.extend(options.iter().map(|option| {
            (
                format!("{}{}", transform.prefix(), option.name),
                *option,
                Defaults::Debezium,
            )
        }));
    }
    let names: BTreeSet<_> = known.iter().map(|(name, ..)| name.clone()).collect();
    let others: BTreeSet<_> = written
        .keys()
        .take(CONNECTOR_PROPERTIES_MAX)
        .chain(errors.keys())
        .cloned()
        .collect();
    known.extend(others.difference(&names).map(|name| {
        let definition = properties::find(name).copied().unwrap_or(OTHER);
        (name.clone(), definition, defaults)
    }));
    let reports = known
        .into_iter()
        .map(|(name, definition, defaults)| PropertyReport {
            default: definition.default_of(defaults),
            is_required: definition.is_required || (is_debezium && name == "topic.prefix"),
            value: written
                .get(&name)
                .map(|value| shown(&name, value).to_owned()),
            errors: errors.remove(&name).unwrap_or_default(),
            warnings: warnings.remove(&name).unwrap_or_default(),
            definition,
            name,
        });
    reports.collect()
}

fn by_property(messages: Vec<PropertyMessage>) -> BTreeMap<String, Vec<String>> {
    let mut by_property: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for PropertyMessage { property, message } in messages {
        by_property.entry(property).or_default().push(message);
    }
    by_property
}

/// All properties with a fixed name, and the options of transformations, for the documentation.
pub fn documentation() -> impl Iterator<Item = &'static Property> {
    properties::all()
        .chain(properties::OUTBOX_OPTIONS)
        .chain(properties::ROW_OPTIONS)
}
