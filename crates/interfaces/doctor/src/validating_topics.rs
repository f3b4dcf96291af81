//! The subjects of the registry, and the topics that validate their records with them.

use flotilla_client::internal::client_of;
use flotilla_client::internal::subjects::{Subject, list_if_supported};
use flotilla_client::{Admin, ApiError, ClientError, TopicName};
use flotilla_config::{SchemaValidation, SubjectSelection, TopicSubjects};

#[derive(Debug, Default)]
pub(crate) struct ValidatingTopics {
    pub(crate) subjects: Vec<Subject>,
    pub(crate) parts: Vec<ValidatedPart>,
}

/// The keys, or the values, of a topic that validates them.
#[derive(Debug)]
pub(crate) struct ValidatedPart {
    pub(crate) topic: TopicName,
    /// `key` or `value`.
    pub(crate) part: &'static str,
    pub(crate) selection: SubjectSelection,
    /// Whether the whole content is checked, and not only the id of its schema.
    pub(crate) is_full: bool,
}

impl ValidatingTopics {
    /// Reads the settings of topics only if there are subjects.
    pub(crate) async fn read(admin: &Admin) -> Result<Self, ClientError> {
        let subjects = list_if_supported(&client_of(admin), "").await?;
        if subjects.is_empty() {
            return Ok(Self::default());
        }
        let mut parts = Vec::new();
        for topic in admin.export_manifest().await?.manifest.topics {
            let listed = TopicSubjects::of_settings(&topic.config).map_err(ApiError::from)?;
            let selections = [
                ("key", listed.of_keys(&topic.name)),
                ("value", listed.of_values(&topic.name)),
            ];
            for ((part, selection), setting) in selections.into_iter().zip(SchemaValidation::KEYS) {
                if let Some(level) = topic.config.get(setting) {
                    parts.push(ValidatedPart {
                        topic: topic.name.clone(),
                        part,
                        selection,
                        is_full: level == "full",
                    });
                }
            }
        }
        Ok(Self { subjects, parts })
    }
}
