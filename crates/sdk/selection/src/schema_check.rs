//! Reads the live schemas of a topic, and compares a filter with them.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::internal::compute_share;
use flotilla_client::internal::subjects::{
    DescribeSubjectRequest, GetRegisteredSchemaRequest, Subject, call, list, list_if_supported,
};
use flotilla_client::{ApiError, Client, ClientError, Decoding, ErrorCode, TopicName};
use flotilla_codec::{DecodeError, Decoder, Part, RegisteredSchema, Schema, SchemaKey};
use flotilla_filter::{FieldUse, Filter};
use flotilla_types::{SchemaId, SchemaType, SubjectName};
use tokio::time::timeout;

use crate::limits::{FILTER_CHECK_SUBJECTS_MAX, FILTER_CHECK_VERSIONS_MAX, FILTER_TRIAL_MS_MAX};
use crate::mismatch::{self, History, Mismatch};
use crate::topic_subjects;

/// How a filter fits the schemas of its topic.
#[derive(Clone, Debug, Default)]
pub struct SchemaCheck {
    /// Number of versions with which it was compared.
    pub version_count: usize,
    pub mismatches: Vec<Mismatch>,
    /// Why further versions were left out.
    pub omissions: Vec<String>,
}

/// Reads schemas with the rights of its client, and caches them.
pub struct SchemaChecker {
    client: Client,
    decoder: Decoder,
}

impl SchemaChecker {
    pub fn new(client: &Client) -> Self {
        Self {
            client: client.clone(),
            decoder: Decoder::new(client.clone()),
        }
    }

    /// `used` are schemas of the topic's values. They lead to subjects that are named only after a record.
    pub async fn check(
        &self,
        topic: &TopicName,
        filter: &Arc<Filter>,
        decoding: Decoding,
        used: &[SchemaId],
    ) -> Result<SchemaCheck, ClientError> {
        let parts = [
            (Part::Value, filter.reads_message()),
            (Part::Key, filter.reads_key() && decoding != Decoding::None),
        ];
        let mut check = SchemaCheck::default();
        let comparing = async {
            for (part, _) in parts.into_iter().filter(|(_, is_read)| *is_read) {
                let mut subjects = self.subjects_of(topic, part).await?;
                let mut histories = Vec::new();
                if part == Part::Value {
                    subjects.extend(record_subjects(&self.client, used, &subjects).await?);
                    histories.extend(self.own_schema(topic).await?);
                }
                histories.extend(check.load_all(&self.decoder, subjects).await?);
                check.compare(&self.client, filter, part, histories).await?;
            }
            Ok(())
        };
        match timeout(Duration::from_millis(FILTER_TRIAL_MS_MAX), comparing).await {
            Ok(compared) => compared.map(|()| check),
            Err(_) => {
                let message = format!("the schemas of topic {topic} were not read in time");
                Err(ApiError::new(ErrorCode::Timeout, message).into())
            }
        }
    }

    /// Those that are named after the topic, and those that its settings list.
    async fn subjects_of(
        &self,
        topic: &TopicName,
        part: Part,
    ) -> Result<Vec<Subject>, ClientError> {
        let mut subjects = list_if_supported(&self.client, &format!("{topic}-")).await?;
        subjects.retain(|subject| part_of(&subject.name, topic) == Some(part));
        let settings = topic_subjects::read(&self.client.admin(), topic).await?;
        let selection = match part {
            Part::Key => settings.of_keys(topic),
            Part::Value => settings.of_values(topic),
        };
        for name in selection.names() {
            if part_of(name.as_str(), topic) != Some(part) {
                let listed = list(&self.client, name.as_str()).await?.subjects;
                subjects.extend(
                    listed
                        .into_iter()
                        .find(|subject| subject.name == name.as_str()),
                );
            }
        }
        Ok(subjects)
    }

    /// The latest version of the JSON Schema that belongs to the topic itself. New records have no other.
    async fn own_schema(&self, topic: &TopicName) -> Result<Option<History>, ClientError> {
        if !self.client.has_schema(topic).await? {
            return Ok(None);
        }
        let Some(latest) = self.client.admin().list_schemas(topic).await?.pop() else {
            return Ok(None);
        };
        let parse = move || Schema::parse_stored(SchemaType::Json, &latest.schema, &[]);
        let parsed = flotilla_compute::run(&compute_share(&self.client), parse).await;
        let schema = parsed.map_err(internal)?.map_err(internal)?;
        let id = SchemaId::new(0);
        Ok(Some(History {
            subject: topic.to_string(),
            versions: vec![(latest.version, Arc::new(RegisteredSchema { id, schema }))],
        }))
    }
}

impl SchemaCheck {
    async fn compare(
        &mut self,
        client: &Client,
        filter: &Arc<Filter>,
        part: Part,
        histories: Vec<History>,
    ) -> Result<(), ClientError> {
        let versions = histories.iter().flat_map(|history| &history.versions);
        self.version_count += versions.count();
        let is_complete = self.omissions.is_empty();
        let filter = Arc::clone(filter);
        let find = move || {
            let uses = filter.field_uses().iter();
            let uses: Vec<_> = uses.filter(|used| is_in(used, part)).collect();
            mismatch::find(&uses, &histories)
        };
        let found = flotilla_compute::run(&compute_share(client), find).await;
        let mut found = found.map_err(internal)?;
        // A version that was left out can have what the others lack.
        found.retain(|mismatch| is_complete || matches!(mismatch, Mismatch::Changed { .. }));
        self.mismatches.extend(found);
        Ok(())
    }

    async fn load_all(
        &mut self,
        decoder: &Decoder,
        subjects: Vec<Subject>,
    ) -> Result<Vec<History>, ClientError> {
        if let Some(first) = subjects.get(FILTER_CHECK_SUBJECTS_MAX) {
            let omission = format!("the topic has too many subjects, from {} on", first.name);
            self.omissions.push(omission);
        }
        let mut histories = Vec::new();
        for subject in subjects.into_iter().take(FILTER_CHECK_SUBJECTS_MAX) {
            histories.push(self.load(decoder, subject).await?);
        }
        Ok(histories)
    }

    async fn load(&mut self, decoder: &Decoder, subject: Subject) -> Result<History, ClientError> {
        let live = subject.versions.iter().filter(|version| !version.deleted);
        let latest = live.rev().take(FILTER_CHECK_VERSIONS_MAX);
        let ids: BTreeMap<_, _> = latest
            .map(|version| (version.version, version.id))
            .collect();
        let mut versions = Vec::new();
        for (number, id) in ids {
            match decoder.schema(SchemaKey::Id(SchemaId::new(id))).await {
                Ok(schema) => versions.push((number, schema)),
                Err(DecodeError::Unavailable { error, .. }) => return Err(*error),
                Err(error) => self.omissions.push(error.to_string()),
            }
        }
        Ok(History {
            subject: subject.name,
            versions,
        })
    }
}

/// The part of the topic's records that a subject is for, if it is named after the topic.
fn part_of(subject: &str, topic: &TopicName) -> Option<Part> {
    let subject = SubjectName::parse(subject).ok()?;
    if subject == SubjectName::of_keys(topic) {
        return Some(Part::Key);
    }
    (subject.owning_topic()? == *topic).then_some(Part::Value)
}

/// The subjects with the name of a record that have one of these schemas, unless one of `known` has it.
async fn record_subjects(
    client: &Client,
    used: &[SchemaId],
    known: &[Subject],
) -> Result<Vec<Subject>, ClientError> {
    let versions = known.iter().flat_map(|subject| &subject.versions);
    let known: BTreeSet<_> = versions.map(|version| version.id).collect();
    let mut names = BTreeSet::new();
    for id in used.iter().filter(|id| !known.contains(&id.get())) {
        let request = GetRegisteredSchemaRequest {
            id: id.get(),
            include_versions: true,
            ..Default::default()
        };
        let versions = match call(client, request).await {
            Ok(response) => response.versions,
            Err(error) if is_out_of_sight(&error) => continue,
            Err(error) => return Err(error),
        };
        let subjects = versions.into_iter().map(|version| version.subject);
        names.extend(subjects.filter(|name| !name.contains('-')));
    }
    let mut subjects = Vec::new();
    for name in names {
        let subject = Some(name);
        subjects.extend(
            call(client, DescribeSubjectRequest { subject })
                .await?
                .subject,
        );
    }
    Ok(subjects)
}

fn internal(error: impl Error) -> ApiError {
    ApiError::new(ErrorCode::Internal, error.to_string())
}

fn is_out_of_sight(error: &ClientError) -> bool {
    matches!(
        error.code(),
        ErrorCode::PermissionDenied | ErrorCode::UnknownSchema
    )
}

fn is_in(used: &FieldUse, part: Part) -> bool {
    match part {
        Part::Key => used.field.is_in_key(),
        Part::Value => used.field.is_in_message() || used.field.is_message_type(),
    }
}
