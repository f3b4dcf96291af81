//! The page about the properties of connectors.

use flotilla_cdc_config::{Property, PropertyGroup, Support, documentation};

const INTRODUCTION: &str = "\
# Connector properties

The properties of a [connector](change-capture.md) have the names that Debezium's connector for PostgreSQL and Kafka
Connect give them. Where two defaults are listed, the second one applies to connectors with the class
`io.debezium.connector.postgresql.PostgresConnector`.
";

const GROUPS: [(PropertyGroup, &str); 10] = [
    (PropertyGroup::Connector, "Connector"),
    (PropertyGroup::Database, "Database"),
    (PropertyGroup::Capture, "Capture"),
    (PropertyGroup::Copy, "Copy"),
    (PropertyGroup::Events, "Events"),
    (PropertyGroup::Topics, "Topics"),
    (PropertyGroup::Outbox, "Outbox"),
    (PropertyGroup::Rows, "Rows"),
    (PropertyGroup::Errors, "Errors"),
    (PropertyGroup::Other, "Other"),
];

pub(super) fn page() -> String {
    let mut page = String::from(INTRODUCTION);
    let is_in = |group, support: &'static [Support]| {
        documentation()
            .filter(move |property| property.group == group && support.contains(&property.support))
    };
    for (group, title) in GROUPS {
        let properties: Vec<_> = is_in(group, &[Support::Full]).collect();
        if !properties.is_empty() {
            page += &format!("\n## {title}\n\n");
            page += &table(&properties);
        }
    }
    for (support, title, meaning) in [
        (
            Support::Ignored,
            "Without effect",
            "These properties are accepted, and have no effect.",
        ),
        (
            Support::Refused,
            "Refused",
            "Other values than the default are refused.",
        ),
    ] {
        let properties: Vec<_> = documentation()
            .filter(|property| property.support == support)
            .collect();
        page += &format!("\n## {title}\n\n{meaning}\n\n");
        page += &table(&properties);
    }
    page
}

fn table(properties: &[&Property]) -> String {
    let rows = properties.iter().map(|property| {
        let default = match (property.default(), property.debezium_default()) {
            (ours, theirs) if ours == theirs => value(ours),
            (ours, theirs) => format!("{}; {}", value(ours), value(theirs)),
        };
        let text = property
            .documentation
            .replace('|', "\\|")
            .replace('\n', " ");
        format!("| `{}` | {default} | {text} |\n", property.name)
    });
    format!(
        "| Property | Default | Meaning |\n|---|---|---|\n{}",
        rows.collect::<String>()
    )
}

fn value(default: Option<&str>) -> String {
    match default {
        None => "none".to_owned(),
        Some("") => "empty".to_owned(),
        Some(default) => format!("`{}`", default.replace('|', "\\|")),
    }
}
