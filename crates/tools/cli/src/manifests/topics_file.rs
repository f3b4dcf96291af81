//! A topics file: the declaration of all topics of a cluster, and optionally of all subscriptions and connectors.
//!
//! ```yaml
//! cluster: "0123456789abcdef0123456789abcdef" # optional: other clusters refuse the file
//! defaults: {partitions: 3, profile: kbroker} # optional: for topics without these settings
//! topics:
//!   - name: orders
//!     replication_factor: ${REPLICATION_FACTOR:-3}
//!     retention: 7d
//!     schema_file: schemas/orders.json
//! subscriptions: [] # optional: see `subscriptions`
//! connectors: [] # optional: see `connectors`
//! quotas: [] # optional: see `quotas`
//! rules: [] # optional: see `rules`
//! subjects: [] # optional: see `subjects`
//! ```
//!
//! The order of precedence of a setting is: the topic, its profile, the defaults, the profile of the defaults. All
//! errors are found in one pass and reported with their positions.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use flotilla_client::admin::Quota;
use flotilla_client::{Manifest, TopicName, TopicSpec};
use flotilla_schema::Schema;
use flotilla_types::ClusterId;
use flotilla_types::limits::{REPLICATION_FACTOR_MAX, TOPIC_PARTITIONS_MAX};

use super::diagnostics::{Diagnostics, Position};
use super::expansion;
use super::list::{self, Named};
use super::node::{Node, Value};
use super::section::Section;
use super::settings::Settings;
use super::subjects::{self, DeclaredSubject};
use super::{connectors, quotas, rules, subscriptions};
use crate::error::CommandError;
use crate::notation::{Variables, expand_home};
use crate::source;

const LEADING_ZERO: &str = "YAML reads this value as a number, without its leading zeros: put it in quotes if it is a string";

const CLUSTER: &str = "cluster";
const DEFAULTS: &str = "defaults";
const TOPICS: &str = "topics";
const SUBSCRIPTIONS: &str = "subscriptions";
pub(super) const CONNECTORS: &str = "connectors";
const QUOTAS: &str = "quotas";
const RULES: &str = "rules";
const SUBJECTS: &str = "subjects";
const NAME: &str = "name";
const PARTITIONS: &str = "partitions";
const REPLICATION_FACTOR: &str = "replication_factor";
const DESCRIPTION: &str = "description";
const SCHEMA: &str = "schema";
const SCHEMA_FILE: &str = "schema_file";

const FILE_KEYS: [&str; 8] = [
    CLUSTER,
    DEFAULTS,
    TOPICS,
    SUBSCRIPTIONS,
    CONNECTORS,
    QUOTAS,
    RULES,
    SUBJECTS,
];
const DEFAULTS_KEYS: [&str; 2] = [PARTITIONS, REPLICATION_FACTOR];
const TOPIC_KEYS: [&str; 6] = [
    DESCRIPTION,
    NAME,
    PARTITIONS,
    REPLICATION_FACTOR,
    SCHEMA,
    SCHEMA_FILE,
];
const PARTITIONS_RANGE: RangeInclusive<u32> = 1..=TOPIC_PARTITIONS_MAX;
const REPLICATION_RANGE: RangeInclusive<u32> = 1..=REPLICATION_FACTOR_MAX;

/// The content of a topics file.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct TopicsFile {
    /// The only cluster that accepts the file.
    pub(super) cluster: Option<ClusterId>,
    pub(super) manifest: Manifest,
    pub(super) quotas: Option<Vec<Quota>>,
    pub(super) rules: Option<Vec<String>>,
    /// Each comes after those that it refers to.
    pub(super) subjects: Vec<DeclaredSubject>,
    /// Properties of connectors that have no effect, and doubtful numbers in schemas, with their positions.
    pub(super) warnings: Vec<String>,
}

/// The context of a topics file.
pub(super) struct FileContext<'a> {
    /// The name of the file in error messages.
    pub(super) name: &'a str,
    /// The directory for relative paths in `schema_file`.
    pub(super) directory: &'a Path,
    pub(super) variables: Variables<'a>,
}

/// The section `defaults`.
#[derive(Default)]
struct Defaults {
    partitions: Option<u32>,
    replication_factor: Option<u32>,
    settings: Settings,
}

impl TopicsFile {
    /// Reads a file, or returns all errors in it.
    pub(super) fn parse(text: &str, context: &FileContext<'_>) -> Result<Self, Vec<CommandError>> {
        let mut diagnostics = Diagnostics::default();
        let file = match Node::parse(text) {
            Ok(node) => read_file(node, context, &mut diagnostics),
            Err(found) => return Err(found.into_errors(context.name)),
        };
        match file {
            Some(file) if diagnostics.is_empty() => Ok(file),
            _ => Err(diagnostics.into_errors(context.name)),
        }
    }
}

impl FileContext<'_> {
    /// The text of a file that the topics file names.
    pub(super) fn read(&self, path: &str) -> Result<String, String> {
        let path = expand_home(path, self.variables).map_err(|error| error.to_string())?;
        source::read_file(&self.directory.join(path)).map_err(|error| error.message())
    }
}

fn read_file(
    mut node: Node,
    context: &FileContext<'_>,
    diagnostics: &mut Diagnostics,
) -> Option<TopicsFile> {
    expansion::expand(&mut node, context.variables, diagnostics);
    let mut section = Section::open(node, "a topics file", diagnostics)?;
    let cluster = section.take_text(CLUSTER, parse_cluster, diagnostics);
    let defaults = section
        .take(DEFAULTS, diagnostics)
        .and_then(|node| Section::open(node, DEFAULTS, diagnostics));
    let defaults = defaults.map_or_else(Defaults::default, |section| {
        read_defaults(section, diagnostics)
    });
    let position = section.position;
    let topics = section.take(TOPICS, diagnostics);
    let subscriptions = section.take(SUBSCRIPTIONS, diagnostics);
    let subscriptions = subscriptions.map(|node| subscriptions::read(node, diagnostics));
    let connectors = section.take(CONNECTORS, diagnostics);
    let connectors = connectors.map(|node| connectors::read(node, context.variables, diagnostics));
    let quotas = section.take(QUOTAS, diagnostics);
    let quotas = quotas.map(|node| quotas::read(node, diagnostics));
    let rules = section.take(RULES, diagnostics);
    let rules = rules.map(|node| rules::read(&node, diagnostics));
    let subjects = section.take(SUBJECTS, diagnostics);
    let subjects =
        subjects.map_or_else(Vec::new, |node| subjects::read(node, context, diagnostics));
    section.close(FILE_KEYS.into_iter(), diagnostics);
    let Some(topics) = topics else {
        let remedy = if rules.is_some() {
            "begin with `flotilla export --rules`, because --prune with `topics: []` deletes all topics"
        } else {
            "write `topics: []` if there are none"
        };
        diagnostics.add(
            position,
            format_args!("the list of topics is missing: {remedy}"),
        );
        return None;
    };
    let zeros = leading_zeros_in_schemas(&topics).into_iter();
    let zeros = zeros.map(|position| position.describe(context.name, LEADING_ZERO));
    let topics = list::read(topics, "topic", diagnostics, |section, diagnostics| {
        read_topic(section, &defaults, context, diagnostics)
    });
    let (connectors, warnings) = connectors.unzip();
    for (position, warning) in warnings.unwrap_or_default() {
        diagnostics.warn(position, warning.to_string());
    }
    let warnings = diagnostics.take_warnings().into_iter();
    let warnings = warnings.map(|(position, warning)| position.describe(context.name, warning));
    Some(TopicsFile {
        cluster: cluster.map(|(cluster, _)| cluster),
        manifest: Manifest {
            topics,
            subscriptions,
            connectors,
        },
        quotas,
        rules,
        subjects,
        warnings: zeros.chain(warnings).collect(),
    })
}

fn leading_zeros_in_schemas(topics: &Node) -> Vec<Position> {
    let mut found = Vec::new();
    let Value::List(topics) = &topics.value else {
        return found;
    };
    for topic in topics {
        if let Value::Map(entries) = &topic.value
            && let Some((_, schema)) = entries.iter().find(|(key, _)| key.name == SCHEMA)
        {
            schema.find_leading_zeros(&mut found);
        }
    }
    found
}

fn parse_cluster(text: &str) -> Result<ClusterId, &'static str> {
    ClusterId::parse(text)
        .ok_or("cluster must be a cluster id of 32 hexadecimal digits: `export` shows it")
}

fn read_defaults(mut section: Section, diagnostics: &mut Diagnostics) -> Defaults {
    Defaults {
        partitions: section.take_u32(PARTITIONS, PARTITIONS_RANGE, diagnostics),
        replication_factor: section.take_u32(REPLICATION_FACTOR, REPLICATION_RANGE, diagnostics),
        settings: Settings::read(section, &DEFAULTS_KEYS, diagnostics),
    }
}

fn read_topic(
    mut section: Section,
    defaults: &Defaults,
    context: &FileContext<'_>,
    diagnostics: &mut Diagnostics,
) -> Option<Named<TopicSpec>> {
    let position = section.position;
    let has_name = section.has(NAME);
    let name = section.take_text(NAME, TopicName::parse, diagnostics);
    if !has_name {
        diagnostics.add(position, "the topic has no name");
    }
    // The description is only for readers of the file.
    let _ = section.take_text(DESCRIPTION, |_| Ok::<_, String>(()), diagnostics);
    let partitions = section.take_u32(PARTITIONS, PARTITIONS_RANGE, diagnostics);
    let replication_factor = section.take_u32(REPLICATION_FACTOR, REPLICATION_RANGE, diagnostics);
    let schema = read_schema(&mut section, context, diagnostics);
    let settings = Settings::read(section, &TOPIC_KEYS, diagnostics);
    let (name, position) = name?;
    Some(Named {
        name: name.to_string(),
        position,
        item: TopicSpec {
            name,
            partitions: partitions.or(defaults.partitions),
            replication_factor: replication_factor.or(defaults.replication_factor),
            config: settings.or(&defaults.settings).to_config(),
            schema,
        },
    })
}

/// The JSON Schema, inline or from another file.
fn read_schema(
    section: &mut Section,
    context: &FileContext<'_>,
    diagnostics: &mut Diagnostics,
) -> Option<String> {
    let inline = section.take(SCHEMA, diagnostics);
    let file = section.take_text(
        SCHEMA_FILE,
        |path| Ok::<_, String>(path.to_owned()),
        diagnostics,
    );
    let file_name = file.as_ref().map(|(path, _)| PathBuf::from(path));
    let (text, position) = match (inline, file) {
        (None, None) => return None,
        (Some(_), Some((_, position))) => {
            let message = format!("{SCHEMA_FILE} and {SCHEMA} cannot be combined: use one of them");
            diagnostics.add(position, message);
            return None;
        }
        (Some(node), None) => {
            if let Some(position) = null_type(&node) {
                diagnostics.add(
                    position,
                    "write \"null\" in quotes: without quotes, YAML does not read it as the name of a type",
                );
                return None;
            }
            (schema_text(&node), node.position)
        }
        (None, Some((path, position))) => (
            context.read(&path).map(|text| source::plain_json(&text)),
            position,
        ),
    };
    let checked = text.and_then(|text| match Schema::parse(&text) {
        Ok(_) => Ok(text.trim().to_owned()),
        Err(error) => Err(match crate::subjects::other_type(file_name.as_deref(), &text) {
            Some(other) => format!(
                "this is {other}, and a topic's own schema is a JSON Schema: declare it under `{SUBJECTS}` with the name \
                 TOPIC-value, or register it with `flotilla subject register`, and set value_validation on the topic"
            ),
            None => error.to_string(),
        }),
    });
    checked
        .map_err(|message| diagnostics.add(position, message))
        .ok()
}

/// The JSON text of a schema, which is a mapping, a boolean, or a string with JSON.
pub(super) fn schema_text(node: &Node) -> Result<String, String> {
    match &node.value {
        Value::Text(text) => Ok(text.clone()),
        _ => serde_json::to_string(node).map_err(|error| error.to_string()),
    }
}

/// The position of a schema type that is the YAML value `null` instead of the string.
fn null_type(schema: &Node) -> Option<Position> {
    /// Keys whose values are arbitrary JSON and not schemas.
    const DATA: [&str; 4] = ["const", "default", "enum", "examples"];
    match &schema.value {
        Value::Map(entries) => entries.iter().find_map(|(key, node)| match &node.value {
            Value::Null if key.name == "type" => Some(node.position),
            Value::List(items) if key.name == "type" => {
                let null = items.iter().find(|item| matches!(item.value, Value::Null));
                null.map(|null| null.position)
            }
            _ if DATA.contains(&key.name.as_str()) => None,
            _ => null_type(node),
        }),
        Value::List(items) => items.iter().find_map(null_type),
        _ => None,
    }
}
