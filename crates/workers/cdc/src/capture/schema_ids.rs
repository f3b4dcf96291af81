//! Puts the ids of their schemas in front of Avro keys and values. The registry is asked once for each schema and topic.

use std::collections::BTreeMap;

use flotilla_client::internal::subjects::SchemaSource;
use flotilla_client::{ClientError, ErrorCode, TopicName};
use flotilla_formats::Part;
use flotilla_transforms::AvroSchema;
use flotilla_types::{SchemaId, SchemaType, SubjectName};

use super::progress_log::ProgressLog;
use crate::avro::{Registered, Registry, explain_new_fields, framed, key_fields};
use crate::error::CaptureError;
use crate::event::Event;
use crate::progress::{self, AvroEvent};

pub(super) struct SchemaIds {
    registry: Registry,
    connector: String,
    accepts_key_changes: bool,
    /// By topic, the latest last.
    known: BTreeMap<String, Vec<KnownId>>,
    /// The latest warning of the registry.
    warning: Option<String>,
}

struct KnownId {
    part: Part,
    digest: [u8; 32],
    id: SchemaId,
}

impl SchemaIds {
    pub(super) fn new(registry: Registry, connector: String, accepts_key_changes: bool) -> Self {
        Self {
            registry,
            connector,
            accepts_key_changes,
            known: BTreeMap::new(),
            warning: None,
        }
    }

    pub(super) fn warning(&self) -> Option<String> {
        self.warning.clone()
    }

    /// Does nothing for parts that are not Avro, or have their id.
    pub(super) async fn add_to(
        &mut self,
        event: &mut Event,
        progress: &mut ProgressLog,
    ) -> Result<(), CaptureError> {
        for (part, schema, bytes) in [
            (Part::Key, event.avro.key.take(), &mut event.key),
            (Part::Value, event.avro.value.take(), &mut event.value),
        ] {
            let (Some(schema), Some(body)) = (schema, bytes) else {
                continue;
            };
            let id = match self.find(&event.topic, part, &schema) {
                Some(id) => id,
                // Every event comes here, so the rare case must not enlarge the future.
                None => Box::pin(self.learn(&event.topic, part, &schema, progress)).await?,
            };
            *body = framed(id, body);
        }
        Ok(())
    }

    fn find(&self, topic: &str, part: Part, schema: &AvroSchema) -> Option<SchemaId> {
        let mut known = self.known.get(topic)?.iter();
        let found = known.rfind(|known| known.part == part && known.digest == *schema.digest());
        found.map(|known| known.id)
    }

    async fn learn(
        &mut self,
        topic: &str,
        part: Part,
        schema: &AvroSchema,
        progress: &mut ProgressLog,
    ) -> Result<SchemaId, CaptureError> {
        let name =
            TopicName::parse(topic).map_err(|error| CaptureError::Permanent(error.to_string()))?;
        let id = match part {
            Part::Key => self.choose_key_id(&name, schema, progress).await?,
            Part::Value => {
                self.register(&SubjectName::of_values(&name), schema)
                    .await?
            }
        };
        // A successor must find the id of the key, and the columns that the schemas were made of.
        progress.save_all().await?;
        let digest = *schema.digest();
        let known = self.known.entry(topic.to_owned()).or_default();
        known.push(KnownId { part, digest, id });
        Ok(id)
    }

    /// Prefers the ids that the topic has had, so that rows stay in their partitions, and a repeated change goes to the same one.
    async fn choose_key_id(
        &mut self,
        topic: &TopicName,
        schema: &AvroSchema,
        progress: &mut ProgressLog,
    ) -> Result<SchemaId, CaptureError> {
        let subject = SubjectName::of_keys(topic);
        let failed = |error| registry_error(&subject, error);
        let mut ids = progress.current().avro.key_ids(topic.as_str());
        let saved = ids.len();
        ids.extend(self.registry.latest_id(&subject).await.map_err(failed)?);
        let found = self.registry.find_for_keys(ids.clone(), schema).await;
        let id = match (found.map_err(failed)?, ids.last()) {
            (Some(found), _) => self.keep(&subject, found).await?,
            (None, Some(latest)) if !self.accepts_key_changes => {
                let latest = self.registry.schema(*latest).await.map_err(failed)?;
                return Err(key_change(topic, latest.as_ref(), schema));
            }
            (None, _) => self.register(&subject, schema).await?,
        };
        if !ids[..saved].contains(&id) {
            let topic = topic.to_string();
            let id = id.get();
            progress.apply(progress::Event::Avro(AvroEvent::KeyId { topic, id }));
        }
        Ok(id)
    }

    /// Tells the registry that the connector uses a schema that it has.
    async fn keep(
        &self,
        subject: &SubjectName,
        schema: Registered,
    ) -> Result<SchemaId, CaptureError> {
        match self
            .registry
            .register(subject, schema.source, &self.connector)
            .await
        {
            // Its version was deleted softly, and others have followed. Consumers can still read its id.
            Err(error) if error.code() == ErrorCode::SchemaIncompatible => Ok(schema.id),
            Err(error) => Err(registry_error(subject, error)),
            Ok(_) => Ok(schema.id),
        }
    }

    async fn register(
        &mut self,
        subject: &SubjectName,
        schema: &AvroSchema,
    ) -> Result<SchemaId, CaptureError> {
        let source = SchemaSource {
            schema_type: SchemaType::Avro.to_string(),
            text: schema.text().to_owned(),
            references: Vec::new(),
            metadata: None,
        };
        let response = self
            .registry
            .register(subject, source, &self.connector)
            .await;
        let response = match response {
            Ok(response) => response,
            Err(error) if error.code() == ErrorCode::SchemaIncompatible => {
                let explained = self.explain(subject, schema, &error).await;
                let reason = explained.map_err(|error| registry_error(subject, error))?;
                let reason = reason.unwrap_or_else(|| error.to_string());
                return Err(not_registered(subject, &reason, &allow_any_schema(subject)));
            }
            Err(error) => return Err(registry_error(subject, error)),
        };
        let Some(version) = response.version else {
            return Err(CaptureError::Transient(format!(
                "the schema registry has returned no version for subject {subject}"
            )));
        };
        if response.created {
            let id = version.id;
            let version = version.version;
            tracing::info!(connector = self.connector, %subject, version, id, "schema registered");
        }
        if !response.warnings.is_empty() {
            let warnings = response.warnings.join("; ");
            self.warning = Some(format!(
                "version {} of subject {subject}: {warnings}",
                version.version
            ));
        }
        Ok(SchemaId::new(version.id))
    }

    /// A better reason than that of the registry for an incompatible schema, if there is one.
    async fn explain(
        &self,
        subject: &SubjectName,
        schema: &AvroSchema,
        refusal: &ClientError,
    ) -> Result<Option<String>, ClientError> {
        let Some(id) = self.registry.latest_id(subject).await? else {
            return Ok(None);
        };
        let latest = self.registry.schema(id).await?;
        let (Ok(new), Some(latest)) = (schema.parsed(), latest.and_then(|latest| latest.avro))
        else {
            return Ok(None);
        };
        Ok(explain_new_fields(new, &latest, &refusal.to_string()))
    }
}

fn key_change(topic: &TopicName, latest: Option<&Registered>, schema: &AvroSchema) -> CaptureError {
    let former = latest.map_or_else(
        || "a schema that the registry no longer has".to_owned(),
        |latest| format!("({})", key_fields(&latest.source.text)),
    );
    CaptureError::Permanent(format!(
        "the key of topic {topic} changes from {former} to ({}). Its new schema id would move rows to other partitions, and \
         compaction would keep both keys of a row. No change is lost while the connector is stopped: set \
         key.schema.change.action=accept to continue",
        key_fields(schema.text())
    ))
}

fn registry_error(subject: &SubjectName, error: ClientError) -> CaptureError {
    let remedy = match error.code() {
        ErrorCode::PermissionDenied => "The owner of the connector needs `publish` for the topic, and also `alter` if the topic \
             validates its records: grant that, or choose another owner with `flotilla connector set-owner`"
            .to_owned(),
        ErrorCode::SchemaInvalid | ErrorCode::InvalidArgument => "No change is lost while the connector is stopped".to_owned(),
        _ => {
            return CaptureError::Transient(format!("the schema registry fails for subject {subject}: {error}"));
        }
    };
    not_registered(subject, &error.to_string(), &remedy)
}

fn allow_any_schema(subject: &SubjectName) -> String {
    format!(
        "No change is lost while the connector is stopped. When the consumers can read the new schema, allow it with \
         `flotilla subject config {subject} --compatibility NONE`; the connector then continues"
    )
}

fn not_registered(subject: &SubjectName, reason: &str, remedy: &str) -> CaptureError {
    CaptureError::Permanent(format!(
        "the schema of the next change cannot be registered in subject {subject}: {reason}. {remedy}"
    ))
}
