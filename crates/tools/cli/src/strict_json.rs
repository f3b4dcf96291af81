//! JSON in which an object has each key once. Of a key that is there twice, parsers keep one value and drop the
//! other without a word.

use std::collections::HashSet;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// Reads a text. The error says what is wrong, and in which line.
pub fn read_json(text: &str) -> Result<serde_json::Value, String> {
    let read = serde_json::from_str::<UniqueKeys>(text).and_then(|_| serde_json::from_str(text));
    read.map_err(|error| error.to_string())
}

/// Any value, whose objects were checked.
struct UniqueKeys;

impl<'de> Deserialize<'de> for UniqueKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

impl<'de> Visitor<'de> for UniqueKeys {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_str<E>(self, _: &str) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        while items.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self, A::Error> {
        let mut keys = HashSet::new();
        while let Some(key) = members.next_key::<String>()? {
            if keys.contains(&key) {
                return Err(A::Error::custom(format_args!("duplicate key {key:?}")));
            }
            keys.insert(key);
            members.next_value::<Self>()?;
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_is_there_twice_is_refused_by_its_name() {
        let text = r#"{"a": [{"b": 1, "c": -1.5}, {"b": null}], "b": {"a": true, "b": "x"}}"#;
        let plain: serde_json::Value = serde_json::from_str(text).unwrap();
        assert_eq!(read_json(text), Ok(plain));
        for twice in [
            "{\"id\": 1,\n\"id\": 1}",
            "[{\"a\": [{\"id\": 1,\n\"\\u0069d\": 2}]}]",
        ] {
            let error = read_json(twice).unwrap_err();
            assert!(
                error.starts_with("duplicate key \"id\" at line 2"),
                "{error}"
            );
        }
        assert!(read_json("{").is_err());
    }
}
