//! Parses JSON objects and refuses duplicate members.
//!
//! Different parsers may use different values of a duplicate member, so the value that was checked may not be
//! the one that is used. RFC 7515 (section 4) and RFC 7519 (section 4) allow parsers to refuse such objects.
//! This parser refuses them at any depth.

use flotilla_json::{StrictError, parse_strict};
use serde_json::{Map, Value};

use crate::sanitized::SanitizedText;

/// Members of an object, by name.
pub(crate) type Members = Map<String, Value>;

/// Why a string is not a valid object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ObjectError {
    NotAnObject,
    Duplicate(SanitizedText),
}

/// The parser limits the nesting depth to 128.
pub(crate) fn parse_object(text: &[u8]) -> Result<Members, ObjectError> {
    let text = std::str::from_utf8(text).map_err(|_| ObjectError::NotAnObject)?;
    match parse_strict(text) {
        Ok(Value::Object(members)) => Ok(members),
        Err(StrictError::Duplicate(found)) => {
            Err(ObjectError::Duplicate(SanitizedText::new(&found.key)))
        }
        Ok(_) | Err(StrictError::Invalid(_)) => Err(ObjectError::NotAnObject),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_object_is_parsed() {
        let text = r#"{"a":[1,-2,1.5,true,null,"x"],"b":{"c":{}}}"#;
        let members = parse_object(text.as_bytes()).unwrap();
        assert_eq!(Value::Object(members).to_string(), text);
    }

    #[test]
    fn duplicates_are_found_at_any_depth_and_however_they_are_written() {
        for text in [
            r#"{"exp":1,"exp":2}"#,
            r#"{"exp":1,"\u0065xp":2}"#,
            r#"{"a":[{"b":{"exp":1,"exp":1}}]}"#,
        ] {
            let found = parse_object(text.as_bytes());
            assert_eq!(
                found,
                Err(ObjectError::Duplicate(SanitizedText::new("exp"))),
                "{text}"
            );
        }
    }

    #[test]
    fn other_values_than_objects_are_refused() {
        let bomb = "[".repeat(100_000);
        for text in [
            "",
            "1",
            "[]",
            "null",
            "{",
            "{}x",
            "{'a':1}",
            "{\"a\":1e400}",
            "\u{feff}{}",
            &bomb,
        ] {
            assert_eq!(parse_object(text.as_bytes()), Err(ObjectError::NotAnObject));
        }
        assert_eq!(
            parse_object(b"{\"a\":\"\xff\"}"),
            Err(ObjectError::NotAnObject)
        );
    }
}
