//! Splits JSON objects into their members, without allocating. Topics can contain anything, so invalid input only ends the list.

/// The name without its quotes, and the value as it is written.
pub(super) type Member<'a> = (&'a [u8], &'a [u8]);

/// The members of an object. There are none if `json` is another value.
pub(super) fn members(json: &[u8]) -> impl Iterator<Item = Member<'_>> {
    let mut rest = json
        .trim_ascii_start()
        .strip_prefix(b"{")
        .unwrap_or_default();
    std::iter::from_fn(move || {
        let (name, after_name) = split_value(rest)?;
        let name = name.strip_prefix(b"\"")?.strip_suffix(b"\"")?;
        let (value, after) = split_value(after_name.trim_ascii_start().strip_prefix(b":")?)?;
        rest = after
            .trim_ascii_start()
            .strip_prefix(b",")
            .unwrap_or_default();
        Some((name, value))
    })
}

pub(super) fn member<'a>(json: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    members(json).find_map(|(known, value)| (known == name).then_some(value))
}

pub(super) fn is_object(json: &[u8]) -> bool {
    json.trim_ascii_start().starts_with(b"{")
}

/// A key or a value without the schema that Kafka Connect's converter puts around it.
pub(crate) fn payload(json: &[u8]) -> &[u8] {
    if !json.starts_with(b"{\"schema\":") {
        return json;
    }
    let mut parts = members(json);
    match (parts.next(), parts.next(), parts.next()) {
        (Some((_, schema)), Some((b"payload", payload)), None)
            if schema == b"null" || member(schema, b"optional").is_some() =>
        {
            payload
        }
        _ => json,
    }
}

/// The bytes before `part`, which must be a slice of `whole`.
pub(super) fn before<'a>(whole: &'a [u8], part: &[u8]) -> &'a [u8] {
    &whole[..part.as_ptr().addr() - whole.as_ptr().addr()]
}

/// `whole` with `new` in place of `part`, which must be a slice of it.
pub(super) fn replaced(whole: &[u8], part: &[u8], new: &[u8]) -> Vec<u8> {
    let start = before(whole, part);
    [start, new, &whole[start.len() + part.len()..]].concat()
}

/// The first value, and what follows it.
fn split_value(json: &[u8]) -> Option<(&[u8], &[u8])> {
    let json = json.trim_ascii_start();
    let length = match json.first()? {
        b'"' => string_end(json, 0)?,
        b'{' | b'[' => nested_end(json)?,
        _ => {
            let is_end =
                |byte: &u8| matches!(byte, b',' | b'}' | b']') || byte.is_ascii_whitespace();
            json.iter().position(is_end)?
        }
    };
    Some(json.split_at(length))
}

fn string_end(json: &[u8], start: usize) -> Option<usize> {
    let mut at = start + 1;
    while at < json.len() {
        match json[at] {
            b'"' => return Some(at + 1),
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    None
}

fn nested_end(json: &[u8]) -> Option<usize> {
    let (mut at, mut open) = (0, 0_usize);
    while at < json.len() {
        match json[at] {
            b'"' => at = string_end(json, at)? - 1,
            b'{' | b'[' => open += 1,
            b'}' | b']' if open == 1 => return Some(at + 1),
            b'}' | b']' => open -= 1,
            _ => {}
        }
        at += 1;
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Map, Value};

    use super::*;

    fn values() -> impl Strategy<Value = Value> {
        let text = r#"[a"\\{}\[\],: ä]{0,6}"#;
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<i64>().prop_map(Value::from),
            text.prop_map(Value::from),
        ];
        leaf.prop_recursive(3, 16, 4, move |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::vec((text, inner), 0..4).prop_map(Value::from_iter),
            ]
        })
    }

    proptest! {
        #[test]
        fn members_are_those_that_serde_json_reads(fields in prop::collection::vec(("[a-c]{1,2}", values()), 0..5)) {
            let object = Value::from_iter(fields);
            for text in [format!("{object}"), format!("{object:#}")] {
                let read = members(text.as_bytes()).map(|(name, value)| {
                    (String::from_utf8_lossy(name).into_owned(), serde_json::from_slice(value).unwrap())
                });
                prop_assert_eq!(&Value::from(read.collect::<Map<_, _>>()), &object);
            }
        }

        #[test]
        fn invalid_json_causes_no_panic(text in r#"(\{"schema":)?[a1"\\{}\[\],: ]{0,24}"#) {
            members(payload(text.as_bytes())).count();
        }
    }

    #[test]
    fn row_with_the_names_of_a_frame_is_no_frame() {
        let framed = br#"{"schema":{"type":"int32","optional":false},"payload":7}"#;
        assert_eq!(payload(framed), b"7");
        let row = br#"{"schema":"public","payload":7}"#;
        assert_eq!(payload(row), row);
    }
}
