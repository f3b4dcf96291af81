//! Converts subscriptions between API messages and metadata.

use std::collections::BTreeMap;

use flotilla_config::SubscriptionSettings;
use flotilla_filter::Filter;
use flotilla_protocol::v1::subscription_request::rewind::To;
use flotilla_protocol::v1::subscription_request::{
    CancelRedrives, Kind, Mode, Redrive, Rewind, Test,
};
use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::{MetadataState, Work, WorkId};
use flotilla_types::limits::FILTER_BYTES_MAX;
use flotilla_types::{ErrorCode, TopicName, WorkName};

use super::hide;
use crate::api::owners::owner_message;
use crate::api::stored_work::{START, TOPIC};
use crate::core::errors;
use crate::core::metadata::PUSH_OPTIONS_LEVEL;
use crate::core::node::Node;

/// Options of a redrive.
const RATE: &str = " rate=";
const FILTER: &str = " filter=";

/// The immutable properties of a subscription.
pub(crate) struct Source {
    pub(crate) topic: TopicName,
    pub(crate) start_offsets: BTreeMap<u32, u64>,
}

/// The entries that are stored in the metadata.
pub(crate) fn write_work(
    source: &Source,
    settings: &SubscriptionSettings,
) -> BTreeMap<String, String> {
    let entries = settings.config.entries().into_iter();
    let entries = entries.chain(settings.changed_later_entries());
    let entries = entries.map(|(key, value)| (key.to_owned(), value));
    let fixed = [
        (TOPIC.to_owned(), source.topic.to_string()),
        (START.to_owned(), write_offsets(&source.start_offsets)),
    ];
    entries.chain(fixed).collect()
}

pub(crate) fn read_work(work: &Work) -> Result<(Source, SubscriptionSettings), ApiError> {
    let unreadable = |what: &str| {
        let message =
            format!("the {what} of the subscription cannot be read: is the node up to date?");
        ApiError::new(ErrorCode::Internal, message)
    };
    let text = |key: &str| work.config.get(key).map(String::as_str).unwrap_or_default();
    let topic = TopicName::parse(text(TOPIC)).map_err(|_| unreadable("topic"))?;
    let start_offsets = read_offsets(text(START)).ok_or_else(|| unreadable("start"))?;
    let entries = work.config.iter();
    let entries = entries.filter(|(key, _)| ![TOPIC, START].contains(&key.as_str()));
    let config = SubscriptionSettings::parse_stored(
        entries.map(|(key, value)| (key.as_str(), value.as_str())),
    )
    .map_err(|_| unreadable("configuration"))?;
    let source = Source {
        topic,
        start_offsets,
    };
    Ok((source, config))
}

/// Secrets are hidden unless `sealed`, which returns them as they are stored.
pub(crate) fn subscription(
    node: &Node,
    state: &MetadataState,
    id: &WorkId,
    work: &Work,
    sealed: bool,
) -> Result<v1::PushSubscription, ApiError> {
    let (source, settings) = read_work(work)?;
    let settings = if sealed { settings } else { hide(settings) };
    let entries = settings.config.entries().into_iter();
    let later = settings.changed_later_entries().into_iter();
    let requests = work.requests.iter().filter_map(|(number, text)| {
        let request = read_request(text)?;
        Some((*number, request))
    });
    Ok(v1::PushSubscription {
        name: id.name.to_string(),
        topic: source.topic.to_string(),
        config: entries
            .map(|(key, value)| (key.to_owned(), value))
            .collect(),
        later_config: later.map(|(key, value)| (key.to_owned(), value)).collect(),
        has_unique_ids: state.format_level() >= PUSH_OPTIONS_LEVEL,
        partitions_added_at_ms: state
            .topic_named(&source.topic)
            .into_iter()
            .flat_map(|topic| &topic.partitions_added_at)
            .map(|at| at.as_millis())
            .collect(),
        version: work.version,
        creator: node.owner_of(work).to_string(),
        owner: Some(owner_message(node, state, id, work, sealed)),
        created_at_ms: work.created_at.as_millis(),
        start_offsets: source.start_offsets,
        requests: requests.collect(),
        state: None,
    })
}

/// The format in the metadata: `rewind time=MILLISECONDS`, `rewind offsets=0:7,1:9`, `redrive max=10`,
/// `redrive forced=10`, `redrive counted=10` or `test messages=1`. Redrives can end with `rate=50 filter=EXPRESSION`.
/// From format level 2 on, there are also `skip` with the targets of `rewind`, and `cancel redrives=all`.
pub(crate) fn write_request(request: &v1::SubscriptionRequest) -> Result<String, ApiError> {
    let nothing =
        || errors::invalid("the request must be a rewind with a target, a redrive or a test");
    let target = |rewind: &Rewind| match rewind.to.as_ref().ok_or_else(nothing)? {
        To::TimestampMs(at) => Ok(format!("time={at}")),
        To::Offsets(offsets) if offsets.offsets.is_empty() => Err(nothing()),
        To::Offsets(offsets) => Ok(format!("offsets={}", write_offsets(&offsets.offsets))),
    };
    match request.kind.as_ref().ok_or_else(nothing)? {
        Kind::Rewind(rewind) => Ok(format!("rewind {}", target(rewind)?)),
        Kind::Skip(rewind) => Ok(format!("skip {}", target(rewind)?)),
        Kind::CancelRedrives(_) => Ok("cancel redrives=all".to_owned()),
        Kind::Redrive(redrive) => {
            let unknown = || errors::invalid("the mode of the redrive is unknown");
            let mode = Mode::try_from(redrive.mode).map_err(|_| unknown())?;
            let name = match mode {
                Mode::Unspecified => "max",
                Mode::Force => "forced",
                Mode::DryRun => "counted",
            };
            let mut text = format!("redrive {name}={}", redrive.messages_max);
            if redrive.rate > 0 {
                text += &format!("{RATE}{}", redrive.rate);
            }
            if !redrive.filter.is_empty() {
                check_filter(&redrive.filter)?;
                text += &format!("{FILTER}{}", redrive.filter);
            }
            Ok(text)
        }
        Kind::Test(_) => Ok("test messages=1".to_owned()),
    }
}

fn check_filter(filter: &str) -> Result<(), ApiError> {
    if filter.len() > FILTER_BYTES_MAX {
        let message = format!("the filter is longer than {FILTER_BYTES_MAX} bytes");
        return Err(errors::invalid(message));
    }
    let parsed = Filter::parse(filter).map(drop);
    parsed.map_err(|error| errors::invalid(format!("invalid filter: {error}")))
}

fn read_request(text: &str) -> Option<v1::SubscriptionRequest> {
    let (kind, argument) = text.split_once(' ')?;
    let (name, value) = argument.split_once('=')?;
    let kind = match (kind, name) {
        ("rewind", name) => Kind::Rewind(read_target(name, value)?),
        ("skip", name) => Kind::Skip(read_target(name, value)?),
        ("cancel", "redrives") => Kind::CancelRedrives(CancelRedrives {}),
        ("redrive", name) => {
            let mode = match name {
                "max" => Mode::Unspecified,
                "forced" => Mode::Force,
                "counted" => Mode::DryRun,
                _ => return None,
            };
            let (value, filter) = value.split_once(FILTER).unwrap_or((value, ""));
            let (value, rate) = value.split_once(RATE).unwrap_or((value, "0"));
            Kind::Redrive(Redrive {
                messages_max: value.parse().ok()?,
                mode: mode.into(),
                filter: filter.to_owned(),
                rate: rate.parse().ok()?,
            })
        }
        ("test", _) => Kind::Test(Test {}),
        _ => return None,
    };
    Some(v1::SubscriptionRequest { kind: Some(kind) })
}

fn read_target(name: &str, value: &str) -> Option<Rewind> {
    let to = match name {
        "time" => To::TimestampMs(value.parse().ok()?),
        "offsets" => To::Offsets(v1::subscription_request::Offsets {
            offsets: read_offsets(value)?,
        }),
        _ => return None,
    };
    Some(Rewind { to: Some(to) })
}

fn write_offsets(offsets: &BTreeMap<u32, u64>) -> String {
    let offsets = offsets.iter();
    let offsets = offsets.map(|(partition, offset)| format!("{partition}:{offset}"));
    offsets.collect::<Vec<_>>().join(",")
}

fn read_offsets(text: &str) -> Option<BTreeMap<u32, u64>> {
    let offsets = text.split(',').filter(|offset| !offset.is_empty());
    let offsets = offsets.map(|offset| {
        let (partition, offset) = offset.split_once(':')?;
        Some((partition.parse().ok()?, offset.parse().ok()?))
    });
    offsets.collect()
}

pub(super) fn read_name(text: &str) -> Result<WorkName, ApiError> {
    WorkName::parse(text).map_err(|error| errors::invalid(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_requests_round_trip() {
        for text in [
            "rewind time=1700000000000",
            "rewind offsets=0:7,3:9",
            "skip time=1700000000000",
            "skip offsets=0:7",
            "cancel redrives=all",
            "redrive max=0",
            "redrive forced=10",
            "redrive counted=10",
            "redrive max=10 rate=50",
            "redrive max=0 rate=50 filter=key == ' rate= filter='",
            "test messages=1",
        ] {
            let request = read_request(text).unwrap();
            assert_eq!(write_request(&request).unwrap(), text);
        }
        for nonsense in [
            "",
            "rewind",
            "rewind time=soon",
            "rewind offsets=1",
            "drop max=1",
        ] {
            assert_eq!(read_request(nonsense), None, "{nonsense}");
        }
    }
}
