//! Subscriptions whose filters read keys that they do not decode.
//!
//! A filter decodes values by itself. Keys need `decode`, because plain binary keys often look like encoded ones.

use std::collections::BTreeMap;

use flotilla_client::admin::{ClusterSurvey, SubscriptionDescription};
use flotilla_client::internal::subjects::has_versions;
use flotilla_client::{Admin, ClientError, Decoding, ErrorCode, TopicName, WorkName};
use flotilla_filter::Filter;
use flotilla_types::SubjectName;

use crate::command::about;
use crate::findings::{Findings, Severity};

/// These subscriptions, with their topics.
pub(crate) type UndecodedKeys = BTreeMap<WorkName, TopicName>;

/// Makes no call unless a filter reads keys.
pub(crate) async fn find(
    admin: &Admin,
    survey: &ClusterSurvey,
) -> Result<UndecodedKeys, ClientError> {
    let mut has_schema = BTreeMap::new();
    let mut found = UndecodedKeys::new();
    for subscription in survey.subscriptions.iter().flatten() {
        let details = survey.details_of(&subscription.name);
        let decodes = details.is_some_and(|details| details.delivery.decode != Decoding::None);
        if decodes || !reads_key(subscription) {
            continue;
        }
        let topic = &subscription.topic;
        if !has_schema.contains_key(topic) {
            has_schema.insert(topic, has_key_schema(admin, topic).await?);
        }
        if has_schema[topic] {
            found.insert(subscription.name.clone(), topic.clone());
        }
    }
    Ok(found)
}

pub(crate) fn examine(findings: &mut Findings, undecoded: &UndecodedKeys) {
    for (name, topic) in undecoded {
        findings.about("subscription", name, |findings| {
            let problem = format!(
                "the filter of subscription {name} reads `key` as text, but the keys of topic {topic} have a schema: it can skip \
                 messages that it should select"
            );
            findings
                .add(Severity::Warning, "subscription-key-not-decoded", problem)
                .remedy(
                    "let the filter see the decoded key, and rewind the subscription if it has skipped messages",
                    about("subscription alter", name, "--decode filter"),
                );
        });
    }
}

fn reads_key(subscription: &SubscriptionDescription) -> bool {
    // Parsing takes much longer than the search. An invalid filter is in the state of its subscription.
    let text = subscription.config.filter.as_deref();
    text.is_some_and(|text| {
        text.contains("key") && Filter::parse(text).is_ok_and(|filter| filter.reads_key())
    })
}

async fn has_key_schema(admin: &Admin, topic: &TopicName) -> Result<bool, ClientError> {
    match has_versions(admin, &SubjectName::of_keys(topic)).await {
        // The caller may not see the topic, or the node is of an earlier release.
        Err(error)
            if matches!(
                error.code(),
                ErrorCode::PermissionDenied | ErrorCode::InvalidArgument
            ) =>
        {
            Ok(false)
        }
        found => found,
    }
}
