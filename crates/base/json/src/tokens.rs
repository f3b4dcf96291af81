//! Splits JSON into tokens without validating it.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenKind {
    ObjectStart,
    ArrayStart,
    /// The end of an object or an array.
    End,
    Comma,
    Colon,
    /// With its quotes.
    String,
    /// A number, `true`, `false` or `null`.
    Word,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Token<'a> {
    pub(crate) kind: TokenKind,
    pub(crate) text: &'a str,
    /// The position of its first byte.
    pub(crate) start: usize,
}

/// The tokens of a string, without the white space between them. They end early at a string that is not closed.
pub(crate) struct Tokens<'a> {
    json: &'a str,
    position: usize,
}

impl<'a> Tokens<'a> {
    pub(crate) const fn new(json: &'a str) -> Self {
        Self { json, position: 0 }
    }

    /// The input from `start` to the end of the last token.
    pub(crate) fn since(&self, start: usize) -> &'a str {
        &self.json[start..self.position]
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        let rest = self.json.as_bytes()[self.position..].trim_ascii_start();
        let start = self.json.len() - rest.len();
        let (kind, length) = match rest.first()? {
            b'{' => (TokenKind::ObjectStart, 1),
            b'[' => (TokenKind::ArrayStart, 1),
            b'}' | b']' => (TokenKind::End, 1),
            b',' => (TokenKind::Comma, 1),
            b':' => (TokenKind::Colon, 1),
            b'"' => (TokenKind::String, string_length(rest)?),
            _ => (TokenKind::Word, word_length(rest)),
        };
        self.position = start + length;
        let text = self.since(start);
        Some(Token { kind, text, start })
    }
}

pub(crate) fn string_length(rest: &[u8]) -> Option<usize> {
    let mut length = 1;
    loop {
        match rest.get(length)? {
            b'"' => return Some(length + 1),
            b'\\' => length += 2,
            _ => length += 1,
        }
    }
}

fn word_length(rest: &[u8]) -> usize {
    let is_end = |byte: &u8| matches!(byte, b',' | b']' | b'}') || byte.is_ascii_whitespace();
    rest.iter().position(is_end).unwrap_or(rest.len())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use crate::{Node, find_duplicate, lay_out, without_spaces};

    fn values() -> impl Strategy<Value = Value> {
        let text = r#"[a-c"\\{}\[\],: ä😀\n]{0,6}"#;
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            text.prop_map(Value::from),
        ];
        leaf.prop_recursive(4, 32, 4, move |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::vec((text, inner), 0..4).prop_map(Value::from_iter),
            ]
        })
    }

    proptest! {
        #[test]
        fn valid_json_is_split_as_serde_json_writes_it(value in values()) {
            let pretty = format!("{value:#}");
            prop_assert_eq!(without_spaces(&pretty), value.to_string());
            prop_assert_eq!(lay_out(&value.to_string()), &pretty[..]);
            prop_assert_eq!(Node::parse(&pretty).unwrap().text, &pretty[..]);
            prop_assert_eq!(find_duplicate(&pretty), None);
        }

        #[test]
        fn invalid_json_causes_no_panic(text in r#"[a1"\\{}\[\],: ä]{0,24}"#) {
            without_spaces(&text);
            find_duplicate(&text);
            Node::scan(&text, 2);
        }
    }
}
