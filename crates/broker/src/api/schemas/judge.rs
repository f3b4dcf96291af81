//! Checks whether a schema can be the next version of a topic's schema.

use flotilla_config::TopicConfig;
use flotilla_protocol::ApiError;
use flotilla_schema::{Schema, SchemaError, check_compatible};
use flotilla_state::metadata::{FormatLevel, SchemaVersion};
use flotilla_types::{ErrorCode, SchemaCompatibility};

use crate::core::compute::refuse_when_abandoned;
use crate::core::errors;

/// The result for a valid schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Judgement {
    /// The version that the schema has or would get.
    pub(crate) version: u32,
    /// Whether it differs from the latest version.
    pub(crate) is_new: bool,
    /// Parts of a new schema that have no effect.
    pub(crate) warnings: Vec<String>,
}

/// Compares `text` with the latest of `versions`, according to the topic's configuration and the format level
/// of the cluster. This can take long, so it must run on a blocking thread.
pub(crate) fn judge(
    versions: &[SchemaVersion],
    config: &TopicConfig,
    level: FormatLevel,
    text: &str,
) -> Result<Judgement, ApiError> {
    let mode = config.schema_compatibility;
    let latest_version = versions.len() as u32;
    let has_latest = Judgement {
        version: latest_version,
        is_new: false,
        warnings: Vec::new(),
    };
    let latest = versions.last().map(|version| &*version.text);
    // It was validated when it was registered.
    if latest == Some(text) {
        return Ok(has_latest);
    }
    // A topics file has many schemas.
    refuse_when_abandoned()?;
    let invalid = |error: SchemaError| refuse(ErrorCode::SchemaInvalid, &error.to_string());
    let newer = Schema::parse(text).map_err(invalid)?;
    let older = latest.map(Schema::parse);
    if let Some(Ok(older)) = &older
        && newer.same_as(older)
    {
        return Ok(has_latest);
    }
    newer.check_new().map_err(invalid)?;
    if !config.schema_references && newer.has_references() {
        let message = "the topic does not allow references in its schema: replace them by their targets, \
                       or set schema_references of the topic to true";
        return Err(refuse(ErrorCode::SchemaInvalid, message));
    }
    if level < FormatLevel::new(1) && !newer.is_read_at_first() {
        let message = "not all nodes support references, drafts 4 and 6, and format assertions yet: upgrade \
                       the nodes of the earlier release first";
        return Err(refuse(ErrorCode::SchemaInvalid, message));
    }
    let is_next = Judgement {
        version: latest_version + 1,
        is_new: true,
        warnings: newer.warnings().iter().map(ToString::to_string).collect(),
    };
    let Some(older) = older else {
        return Ok(is_next);
    };
    match older {
        Ok(older) => match check_compatible(mode, &older, &newer) {
            Ok(()) => Ok(is_next),
            Err(reasons) => Err(refuse(
                ErrorCode::SchemaIncompatible,
                &format!(
                    "the schema is not {mode} compatible with version {latest_version}: change the schema, or \
                     schema_compatibility of the topic. {reasons}"
                ),
            )),
        },
        Err(_) if mode == SchemaCompatibility::None => Ok(is_next),
        // It was accepted by another release.
        Err(error) => Err(refuse(
            ErrorCode::SchemaIncompatible,
            &format!(
                "the schema cannot be compared with version {latest_version}, because this node does not support \
                 that version: set schema_compatibility of the topic to none to replace it. {error}"
            ),
        )),
    }
}

fn refuse(code: ErrorCode, message: &str) -> ApiError {
    ApiError::new(code, errors::shortened(message))
}

#[cfg(test)]
mod tests {
    use flotilla_schema::limits::SCHEMA_BYTES_MAX;
    use flotilla_types::Timestamp;

    use super::*;

    const ORDER: &str =
        r#"{"type":"object","properties":{"id":{"type":"string"}},"required":["id"]}"#;
    const ORDER_OTHERWISE_SPACED: &str = r#"{ "required": ["id"], "type": "object",
        "properties": { "id": { "type": "string" } } }"#;
    const ORDER_WITH_NOTE: &str = r#"{"type":"object","properties":{"id":{"type":"string"},
        "note":{"type":"string"}},"required":["id"]}"#;
    const NUMBER: &str = r#"{"type":"number"}"#;

    fn versions(texts: &[&str]) -> Vec<SchemaVersion> {
        let version = |text: &&str| SchemaVersion {
            text: (*text).into(),
            created_at: Timestamp::from_millis(1),
        };
        texts.iter().map(version).collect()
    }

    fn asking(mode: SchemaCompatibility) -> TopicConfig {
        TopicConfig {
            schema_compatibility: mode,
            ..TopicConfig::default()
        }
    }

    fn code(texts: &[&str], mode: SchemaCompatibility, text: &str) -> Result<Judgement, ErrorCode> {
        judge(&versions(texts), &asking(mode), FormatLevel::CURRENT, text)
            .map_err(|error| error.code)
    }

    #[test]
    fn first_schema_only_has_to_be_valid() {
        let first = Judgement {
            version: 1,
            is_new: true,
            warnings: Vec::new(),
        };
        assert_eq!(code(&[], SchemaCompatibility::Full, ORDER), Ok(first));
        let refused = code(&[], SchemaCompatibility::None, "{\"type\":\"colour\"}");
        assert_eq!(refused, Err(ErrorCode::SchemaInvalid));
        let refused = code(&[], SchemaCompatibility::None, "");
        assert_eq!(refused, Err(ErrorCode::SchemaInvalid));
    }

    #[test]
    fn reformatted_schema_is_not_a_new_version() {
        let same = Judgement {
            version: 2,
            is_new: false,
            warnings: Vec::new(),
        };
        for text in [ORDER, ORDER_OTHERWISE_SPACED] {
            let judged = code(&[NUMBER, ORDER], SchemaCompatibility::Full, text);
            assert_eq!(judged, Ok(same.clone()));
        }
    }

    #[test]
    fn duplicate_key_is_refused_unless_already_registered() {
        let twice = r#"{"required": ["id", "total"], "required": ["id"]}"#;
        let error = judge(
            &[],
            &asking(SchemaCompatibility::None),
            FormatLevel::CURRENT,
            twice,
        )
        .unwrap_err();
        assert_eq!(error.code, ErrorCode::SchemaInvalid);
        assert!(
            error.message.contains("duplicate key at /required"),
            "{}",
            error.message
        );
        let same = r#"{"required":["id", "total"], "required":["id"]}"#;
        let judged = code(&[twice], SchemaCompatibility::Full, same);
        assert_eq!(judged.map(|judged| judged.is_new), Ok(false));
    }

    #[test]
    fn an_earlier_schema_is_a_new_version_again() {
        let next = Judgement {
            version: 3,
            is_new: true,
            warnings: Vec::new(),
        };
        let judged = code(&[NUMBER, ORDER], SchemaCompatibility::None, NUMBER);
        assert_eq!(judged, Ok(next));
    }

    #[test]
    fn compatibility_mode_restricts_next_version() {
        let next = Judgement {
            version: 2,
            is_new: true,
            warnings: Vec::new(),
        };
        let judged = code(&[ORDER], SchemaCompatibility::Full, ORDER_WITH_NOTE);
        assert_eq!(judged, Ok(next));
        for mode in [SchemaCompatibility::Backward, SchemaCompatibility::Forward] {
            let refused = code(&[ORDER], mode, NUMBER);
            assert_eq!(refused, Err(ErrorCode::SchemaIncompatible));
        }
        let error = judge(
            &versions(&[ORDER]),
            &TopicConfig::default(),
            FormatLevel::CURRENT,
            NUMBER,
        )
        .unwrap_err();
        assert!(error.message.contains("/type"), "{}", error.message);
    }

    #[test]
    fn unreadable_schema_is_replaced_only_without_compatibility() {
        let unread = &["no schema"];
        let refused = code(unread, SchemaCompatibility::Backward, ORDER);
        assert_eq!(refused, Err(ErrorCode::SchemaIncompatible));
        assert!(code(unread, SchemaCompatibility::None, ORDER).is_ok());
    }

    #[test]
    fn schema_without_checks_is_accepted_with_warning() {
        let openapi = r#"{"openapi": "3.1.0", "components": {"schemas": {"Order": {}}}}"#;
        let judged = judge(&[], &TopicConfig::default(), FormatLevel::CURRENT, openapi).unwrap();
        assert!(
            judged.warnings[0].contains("/components/schemas/Order"),
            "{judged:?}"
        );
        let judged = judge(
            &versions(&[openapi]),
            &TopicConfig::default(),
            FormatLevel::CURRENT,
            openapi,
        )
        .unwrap();
        assert!(!judged.is_new && judged.warnings.is_empty());
    }

    #[test]
    fn a_topic_can_refuse_references() {
        let referring = r##"{"$defs": {"a": {}}, "items": {"$ref": "#/$defs/a"}}"##;
        let without = TopicConfig {
            schema_references: false,
            ..TopicConfig::default()
        };
        let judge = |older: &[&str], config: &TopicConfig, text: &str| {
            judge(&versions(older), config, FormatLevel::CURRENT, text)
        };
        let error = judge(&[], &without, referring).unwrap_err();
        assert_eq!(error.code, ErrorCode::SchemaInvalid);
        assert!(
            error.message.contains("schema_references"),
            "{}",
            error.message
        );
        assert!(judge(&[], &TopicConfig::default(), referring).is_ok());
        // What the topic has already stays.
        assert!(judge(&[referring], &without, referring).is_ok());
        assert!(judge(&[referring], &without, "{\"items\": {}}").is_ok());
    }

    #[test]
    fn newer_schema_features_require_format_level() {
        let referring = r##"{"$defs": {"a": {}}, "items": {"$ref": "#/$defs/a"}}"##;
        let first = FormatLevel::new(0);
        let error = judge(&[], &TopicConfig::default(), first, referring).unwrap_err();
        assert!(error.message.contains("upgrade"), "{}", error.message);
        assert!(judge(&[], &TopicConfig::default(), first, ORDER).is_ok());
    }

    #[test]
    fn error_messages_for_huge_schemas_are_truncated() {
        let key = "k".repeat(SCHEMA_BYTES_MAX / 2);
        let text = format!(r#"{{"properties":{{"{key}":{{"type":1}}}}}}"#);
        let error = judge(
            &[],
            &asking(SchemaCompatibility::None),
            FormatLevel::CURRENT,
            &text,
        )
        .unwrap_err();
        assert_eq!(error.code, ErrorCode::SchemaInvalid);
        assert!(error.message.len() < 3_000);
    }
}
