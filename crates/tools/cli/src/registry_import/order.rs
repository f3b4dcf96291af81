//! Decides which versions can be imported, and in which order.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_formats::ParseError;
use flotilla_types::{ErrorChain, SchemaId, SchemaType};

use super::catalog::{Catalog, Schema, VersionName};

/// The versions whose schemas can be stored here, each after those that it refers to. The others are added to `unsupported`.
pub(super) async fn importable(catalog: &mut Catalog) -> Vec<VersionName> {
    let mut order = Vec::new();
    let mut accepted = BTreeSet::new();
    let mut valid_ids = BTreeSet::new();
    for name in references_first(catalog) {
        let id = catalog.versions[&name].id;
        let targets = &catalog.schemas[&id].targets;
        if let Some(target) = targets.iter().find(|target| !accepted.contains(*target)) {
            let omission = format!(
                "{name}: it refers to {target}, which is missing, unsupported or part of a circle"
            );
            catalog.unsupported.push(omission);
            continue;
        }
        if !valid_ids.contains(&id) {
            // Parsing many schemas takes long, and an interruption must be noticed.
            tokio::task::yield_now().await;
            match parse(catalog, id) {
                Ok(schema) => {
                    let warning = schema.limitation().map(|text| format!("{name}: {text}"));
                    catalog.limitations.extend(warning);
                }
                Err(error) => {
                    let omission = format!("{name}: {}", ErrorChain(&error));
                    catalog.unsupported.push(omission);
                    continue;
                }
            }
        }
        valid_ids.insert(id);
        accepted.insert(name.clone());
        order.push(name);
    }
    order
}

/// All versions that the schema refers to must be in the catalog.
pub(super) fn parse(
    catalog: &Catalog,
    id: SchemaId,
) -> Result<flotilla_formats::Schema, ParseError> {
    let schema = &catalog.schemas[&id];
    let schema_type = SchemaType::parse(&schema.source.schema_type)
        .expect("invariant: the download has checked it");
    flotilla_formats::Schema::parse_stored(
        schema_type,
        &schema.source.text,
        &dependencies(catalog, schema),
    )
}

/// The names and the texts of all schemas that `schema` refers to, directly or not. Each follows those that it refers to.
/// As in the cluster, only Protobuf gets several with one name.
fn dependencies<'a>(catalog: &'a Catalog, schema: &'a Schema) -> Vec<(&'a str, &'a str)> {
    let references_of = |schema: &'a Schema| schema.source.references.iter().zip(&schema.targets);
    let mut dependencies = Vec::new();
    let mut visited = BTreeSet::new();
    let is_protobuf =
        SchemaType::parse(&schema.source.schema_type).is_ok_and(|own| own == SchemaType::Protobuf);
    let mut path = vec![(None, references_of(schema))];
    while let Some((dependency, references)) = path.last_mut() {
        let Some((reference, target)) = references.next() else {
            dependencies.extend(*dependency);
            path.pop();
            continue;
        };
        let id = catalog.versions[target].id;
        if visited.insert((&reference.name, is_protobuf.then_some(id))) {
            let referred = &catalog.schemas[&id];
            path.push((
                Some((&*reference.name, &*referred.source.text)),
                references_of(referred),
            ));
        }
    }
    dependencies
}

/// All versions, by id as far as their references allow. Those that depend on a missing version or on a circle come last.
fn references_first(catalog: &Catalog) -> Vec<VersionName> {
    let mut awaited = BTreeMap::new();
    let mut referrers: BTreeMap<&VersionName, Vec<&VersionName>> = BTreeMap::new();
    let mut ready = BTreeSet::new();
    for (name, version) in &catalog.versions {
        let targets = &catalog.schemas[&version.id].targets;
        for target in targets {
            referrers.entry(target).or_default().push(name);
        }
        if targets.is_empty() {
            ready.insert((version.id, name));
        } else {
            awaited.insert(name, targets.len());
        }
    }
    let mut order = Vec::new();
    while let Some((_, name)) = ready.pop_first() {
        order.push(name.clone());
        for referrer in referrers.remove(name).unwrap_or_default() {
            match awaited.remove(referrer) {
                Some(count @ 2..) => {
                    awaited.insert(referrer, count - 1);
                }
                _ => {
                    ready.insert((catalog.versions[referrer].id, referrer));
                }
            }
        }
    }
    order.extend(awaited.into_keys().cloned());
    order
}

#[cfg(test)]
mod tests {
    use flotilla_client::internal::subjects::{SchemaReference, SchemaSource};
    use flotilla_types::SubjectName;

    use super::super::catalog::Version;
    use super::*;

    fn first_of(subject: &str) -> VersionName {
        let subject = SubjectName::parse(subject).unwrap();
        VersionName { subject, number: 1 }
    }

    /// Each subject has a record with its name, and a field for each of its references.
    fn catalog(subjects: &[(&str, &[&str])]) -> Catalog {
        let mut catalog = Catalog::default();
        for (id, (name, targets)) in (1..).map(SchemaId::new).zip(subjects) {
            let fields = targets
                .iter()
                .map(|target| serde_json::json!({ "name": target, "type": target }));
            let text = serde_json::json!({ "type": "record", "name": name, "fields": Vec::from_iter(fields) });
            let references = targets.iter().map(|target| SchemaReference {
                name: (*target).to_owned(),
                subject: (*target).to_owned(),
                version: 1,
            });
            let source = SchemaSource {
                schema_type: "AVRO".to_owned(),
                text: text.to_string(),
                references: references.collect(),
                metadata: None,
            };
            let targets = targets.iter().copied().map(first_of).collect();
            catalog.schemas.insert(
                id,
                Schema {
                    source,
                    guid: None,
                    targets,
                },
            );
            catalog.versions.insert(
                first_of(name),
                Version {
                    id,
                    is_deleted: false,
                },
            );
        }
        catalog
    }

    #[tokio::test]
    async fn references_come_first_even_if_two_paths_lead_to_them() {
        let mut catalog = catalog(&[("A", &["B", "C"]), ("B", &["D"]), ("C", &["D"]), ("D", &[])]);
        assert_eq!(
            importable(&mut catalog).await,
            ["D", "B", "C", "A"].map(first_of)
        );
        assert_eq!(catalog.unsupported, [""; 0]);
    }

    #[tokio::test]
    async fn circles_missing_targets_and_invalid_schemas_are_reported_with_their_referrers() {
        let mut catalog = catalog(&[
            ("A", &["B"]),
            ("B", &["A"]),
            ("C", &["X"]),
            ("D", &[]),
            ("E", &["F"]),
            ("F", &[]),
        ]);
        catalog
            .schemas
            .get_mut(&SchemaId::new(6))
            .unwrap()
            .source
            .text = "{".to_owned();
        assert_eq!(importable(&mut catalog).await, [first_of("D")]);
        assert_eq!(catalog.unsupported.len(), 5, "{:?}", catalog.unsupported);
    }
}
