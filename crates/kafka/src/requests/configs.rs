//! DescribeConfigs and IncrementalAlterConfigs: the settings of topics. Those of nodes are in their own files.

use std::collections::BTreeMap;

use flotilla_client::Client;

use super::fault::{Fault, parse_name, write_fault};
use super::{Call, Exchange};
use crate::errors::KafkaError;
use crate::reader::{Malformed, Reader};
use crate::topic_settings::{self, Setting, translate};
use crate::writer::Writer;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
/// Where a value comes from.
const TOPIC_CONFIG: i8 = 1;
const DEFAULT_CONFIG: i8 = 5;
const UNKNOWN_TYPE: i8 = 0;
/// What to do with a setting.
const SET: i8 = 0;
const DELETE: i8 = 1;

pub(super) async fn describe(
    call: &Call,
    client: &Client,
    (request, answer): Exchange<'_>,
) -> Result<(), Malformed> {
    let resources = request.array(|request| {
        let (kind, name) = (request.i8()?, request.string()?);
        let keys = request.nullable_array(Reader::string)?;
        request.end()?;
        Ok((kind, name, keys))
    })?;
    let creates_topics = call.session.config.creates_topics;
    let mut described = Vec::with_capacity(resources.len());
    for (kind, name, keys) in resources {
        let mut settings = describe_one(client, (kind, &name), creates_topics).await;
        if let (Ok(settings), Some(keys)) = (&mut settings, keys) {
            settings.retain(|setting| keys.iter().any(|key| key == setting.name));
        }
        described.push((kind, name, settings));
    }
    answer.i32(0);
    answer.array(described, |answer, (kind, name, settings)| {
        write_fault(answer, settings.as_ref().err());
        answer.i8(kind);
        answer.string(&name);
        answer.array(settings.unwrap_or_default(), |answer, setting| {
            write_setting(answer, &setting);
            answer.empty_array(); // synonyms
            if call.version >= 3 {
                answer.i8(UNKNOWN_TYPE);
                answer.nullable_string(None);
            }
            answer.end();
        });
        answer.end();
    });
    answer.end();
    Ok(())
}

/// Name, value and source, as in the responses of several requests.
pub(super) fn write_setting(answer: &mut Writer, setting: &Setting) {
    answer.string(setting.name);
    answer.nullable_string(Some(&setting.value));
    let is_read_only = false;
    answer.bool(is_read_only);
    answer.i8(if setting.is_default {
        DEFAULT_CONFIG
    } else {
        TOPIC_CONFIG
    });
    let is_sensitive = false;
    answer.bool(is_sensitive);
}

async fn describe_one(
    client: &Client,
    (kind, name): (i8, &str),
    creates_topics: bool,
) -> Result<Vec<Setting>, Fault> {
    match kind {
        TOPIC => {
            let name = parse_name(name)?;
            let described = client.admin().describe_topic(&name).await?;
            Ok(topic_settings::describe(&described.config))
        }
        BROKER => Ok(broker_settings(creates_topics)),
        _ => Err(unknown_kind()),
    }
}

/// What tools look at. The other settings of a node have no counterpart in Kafka.
fn broker_settings(creates_topics: bool) -> Vec<Setting> {
    let setting = |name, value: &str| Setting {
        name,
        value: value.to_owned(),
        is_default: true,
    };
    vec![
        setting(
            "auto.create.topics.enable",
            if creates_topics { "true" } else { "false" },
        ),
        setting("num.partitions", "1"),
    ]
}

fn unknown_kind() -> Fault {
    let message = "only topics have settings that can be read and changed here";
    Fault::new(KafkaError::INVALID_REQUEST, message)
}

pub(super) async fn alter(
    client: &Client,
    (request, answer): Exchange<'_>,
) -> Result<(), Malformed> {
    let resources = request.array(|request| {
        let (kind, name) = (request.i8()?, request.string()?);
        let changes = request.array(|request| {
            let change = (request.string()?, request.i8()?, request.nullable_string()?);
            request.end()?;
            Ok(change)
        })?;
        request.end()?;
        Ok((kind, name, changes))
    })?;
    let only_validates = request.bool()?;
    let mut altered = Vec::with_capacity(resources.len());
    for (kind, name, changes) in resources {
        let outcome = match kind {
            TOPIC => alter_topic(client, &name, &changes, only_validates).await,
            _ => Err(unknown_kind()),
        };
        altered.push((kind, name, outcome));
    }
    answer.i32(0);
    answer.array(altered, |answer, (kind, name, outcome)| {
        write_fault(answer, outcome.as_ref().err());
        answer.i8(kind);
        answer.string(&name);
        answer.end();
    });
    answer.end();
    Ok(())
}

async fn alter_topic(
    client: &Client,
    name: &str,
    changes: &[(String, i8, Option<String>)],
    only_validates: bool,
) -> Result<(), Fault> {
    let invalid = |message| Fault::new(KafkaError::INVALID_CONFIG, message);
    let name = parse_name(name)?;
    let (mut set, mut reset) = (BTreeMap::new(), Vec::new());
    for (key, operation, value) in changes {
        let value = value.as_deref().filter(|_| *operation != DELETE);
        let ours = translate(key, value).map_err(invalid)?;
        match (*operation, ours, value) {
            (_, None, _) => {}
            (SET, Some(ours), Some(value)) => {
                set.insert(ours.to_owned(), value.to_owned());
            }
            (SET | DELETE, Some(ours), None) => reset.push(ours.to_owned()),
            _ => {
                return Err(invalid(format!(
                    "{key} is no list, so it can only be set or deleted"
                )));
            }
        }
    }
    let admin = client.admin();
    if only_validates || set.is_empty() && reset.is_empty() {
        admin.describe_topic(&name).await?;
    } else {
        admin.alter_topic(&name, set, reset).await?;
    }
    Ok(())
}
