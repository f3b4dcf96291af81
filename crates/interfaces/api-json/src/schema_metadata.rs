//! The metadata of a schema, in the JSON of Confluent's registry.

use std::collections::BTreeMap;

use flotilla_client::internal::subjects::{SchemaMetadata, SchemaTags};
use serde::{Deserialize, Serialize};

/// Clients write `null` for a part that they do not have.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct SchemaMetadataBody {
    #[serde(skip_serializing_if = "Option::is_none")]
    tags: Option<BTreeMap<String, Vec<String>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    properties: Option<BTreeMap<String, Property>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sensitive: Option<Vec<String>>,
}

/// Confluent's registry reads numbers and booleans as strings.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(untagged, expecting = "the value of a property must be a string")]
enum Property {
    Text(String),
    Number(serde_json::Number),
    Flag(bool),
}

impl SchemaMetadataBody {
    /// The size of its strings.
    pub fn bytes(&self) -> usize {
        let properties = self
            .properties
            .iter()
            .flatten()
            .map(|(key, value)| match value {
                Property::Text(text) => key.len() + text.len(),
                Property::Number(_) | Property::Flag(_) => key.len(),
            });
        let tags = self
            .tags
            .iter()
            .flatten()
            .flat_map(|(path, names)| names.iter().chain([path]));
        let names = tags.chain(self.sensitive.iter().flatten());
        properties.chain(names.map(String::len)).sum()
    }
}

impl From<SchemaMetadata> for SchemaMetadataBody {
    fn from(metadata: SchemaMetadata) -> Self {
        let tags = metadata
            .tags
            .into_iter()
            .map(|(path, tags)| (path, tags.names));
        let tags: BTreeMap<_, _> = tags.collect();
        let properties = metadata.properties.into_iter();
        let properties: BTreeMap<_, _> = properties
            .map(|(key, value)| (key, Property::Text(value)))
            .collect();
        Self {
            tags: (!tags.is_empty()).then_some(tags),
            properties: (!properties.is_empty()).then_some(properties),
            sensitive: (!metadata.sensitive.is_empty()).then_some(metadata.sensitive),
        }
    }
}

/// Lists become sets, so that equal metadata has one message.
impl From<SchemaMetadataBody> for SchemaMetadata {
    fn from(body: SchemaMetadataBody) -> Self {
        let tags = body.tags.into_iter().flatten();
        let properties = body.properties.into_iter().flatten();
        Self {
            tags: tags
                .map(|(path, names)| {
                    (
                        path,
                        SchemaTags {
                            names: sorted(names),
                        },
                    )
                })
                .collect(),
            properties: properties
                .map(|(key, value)| (key, value.into_text()))
                .collect(),
            sensitive: sorted(body.sensitive.unwrap_or_default()),
        }
    }
}

impl Property {
    fn into_text(self) -> String {
        match self {
            Self::Text(text) => text,
            Self::Number(number) => number.to_string(),
            Self::Flag(flag) => flag.to_string(),
        }
    }
}

fn sorted(mut names: Vec<String>) -> Vec<String> {
    names.sort();
    names.dedup();
    names
}
