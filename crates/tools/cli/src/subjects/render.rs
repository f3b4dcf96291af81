//! Subjects, versions and schemas as tables and text.

use flotilla_api_json::{
    RegistrySchemaBody, RegistrySubjectBody, SubjectLine, SubjectSettingsBody,
};
use flotilla_types::SchemaType;

use crate::output::{Table, or_dash};

pub(super) fn subjects(lines: &[SubjectLine]) -> Table<7> {
    let mut table = Table::new([
        "SUBJECT",
        "TYPE",
        "LATEST",
        "ID",
        "VERSIONS",
        "DELETED",
        "COMPATIBILITY",
    ]);
    for line in lines {
        let latest = line.latest.as_ref();
        table.row([
            line.name.clone(),
            or_dash(latest.map(|latest| &latest.schema_type)),
            or_dash(latest.map(|latest| latest.version)),
            or_dash(latest.map(|latest| latest.id)),
            line.versions.to_string(),
            line.deleted_versions.to_string(),
            line.settings.compatibility.clone(),
        ]);
    }
    table
}

pub(super) fn versions(subject: &RegistrySubjectBody) -> Table<5> {
    let mut table = Table::new(["VERSION", "ID", "TYPE", "CREATED AT", "STATE"]);
    for version in &subject.versions {
        table.row([
            version.version.to_string(),
            version.id.to_string(),
            version.schema_type.clone(),
            or_dash(version.created_at.as_ref()),
            if version.deleted { "deleted" } else { "active" }.to_owned(),
        ]);
    }
    table
}

pub(super) fn settings(settings: &SubjectSettingsBody) -> Table<3> {
    let mut table = Table::new(["SETTING", "VALUE", "SOURCE"]);
    for (name, value) in [
        ("compatibility", settings.compatibility.clone()),
        ("mode", settings.mode.clone()),
        ("normalize", settings.normalize.to_string()),
    ] {
        let source = if settings.inherited.contains(&name) {
            "default"
        } else {
            "subject"
        };
        table.row([name.to_owned(), value, source.to_owned()]);
    }
    table
}

/// The registry stores JSON in one line.
pub(super) fn schema_text(schema: &RegistrySchemaBody) -> String {
    if schema.schema_type == SchemaType::Protobuf.as_str() {
        schema.schema.trim_end().to_owned()
    } else {
        flotilla_json::lay_out(&schema.schema)
    }
}

/// As `--reference` accepts them.
pub(super) fn references(schema: &RegistrySchemaBody) -> Vec<String> {
    let references = schema.references.iter();
    references
        .map(|reference| {
            format!(
                "{}={}:{}",
                reference.name, reference.subject, reference.version
            )
        })
        .collect()
}
