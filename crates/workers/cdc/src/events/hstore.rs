//! Values of the type `hstore` in PostgreSQL's text format, as in `"a"=>"1", "b"=>NULL`.

use std::borrow::Cow;

use super::array::read_quoted;
use super::json::{Separator, write_text};
use super::value::ValueError;

const INVALID: ValueError = ValueError::Invalid("hstore");

/// Writes an object.
pub(super) fn write_hstore(text: &str, out: &mut Vec<u8>) -> Result<(), ValueError> {
    let mut rest = text;
    let mut separator = Separator::default();
    out.push(b'{');
    while !rest.is_empty() {
        let (key, value, following) = read_pair(rest).ok_or(INVALID)?;
        separator.write(out);
        write_text(&key, out);
        out.push(b':');
        match value {
            Some(value) => write_text(&value, out),
            None => out.extend_from_slice(b"null"),
        }
        rest = following;
    }
    out.push(b'}');
    Ok(())
}

type Pair<'a> = (Cow<'a, str>, Option<Cow<'a, str>>, &'a str);

/// A key, its value, and what follows them.
fn read_pair(text: &str) -> Option<Pair<'_>> {
    let (key, rest) = read_quoted(text)?;
    let rest = rest.strip_prefix("=>")?;
    let (value, rest) = match rest.strip_prefix("NULL") {
        Some(rest) => (None, rest),
        None => read_quoted(rest).map(|(value, rest)| (Some(value), rest))?,
    };
    let following = if rest.is_empty() {
        rest
    } else {
        rest.strip_prefix(", ")?
    };
    Some((key, value, following))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn hstore_pairs_are_parsed(pairs: BTreeMap<String, Option<String>>) {
            let quote = |text: &String| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
            let texts = pairs.iter().map(|(key, value)| {
                let value = value.as_ref().map_or_else(|| "NULL".to_owned(), quote);
                format!("{}=>{value}", quote(key))
            });
            let mut out = Vec::new();
            write_hstore(&texts.collect::<Vec<_>>().join(", "), &mut out).unwrap();
            let found: BTreeMap<String, Option<String>> = serde_json::from_slice(&out).unwrap();
            prop_assert_eq!(found, pairs);
        }
    }

    #[test]
    fn incomplete_values_are_refused() {
        for wrong in [
            "a",
            "\"a\"",
            "\"a\"=>",
            "\"a\"=>\"1\",",
            "\"a\"=>NULL\"b\"=>NULL",
        ] {
            assert_eq!(
                write_hstore(wrong, &mut Vec::new()),
                Err(INVALID),
                "{wrong}"
            );
        }
    }
}
