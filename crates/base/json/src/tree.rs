//! The values in a JSON document, each with the text that it was written as.

use crate::readable::check_readable;
use crate::tokens::{Token, TokenKind, Tokens};

/// The depth that `serde_json` allows.
const DEPTH_MAX: usize = 128;

/// A value and its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node<'a> {
    pub text: &'a str,
    pub kind: NodeKind<'a>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeKind<'a> {
    Null,
    Boolean,
    Int32,
    Int64,
    Double,
    Text,
    Array(Vec<Node<'a>>),
    /// Names as they are written, with quotes.
    Object(Vec<(&'a str, Node<'a>)>),
    /// An object or an array whose parts were not read.
    Nested,
}

impl<'a> Node<'a> {
    /// Validates a document and reads all its values.
    pub fn parse(json: &'a str) -> Result<Self, serde_json::Error> {
        check_readable(json)?;
        Self::scan(json, DEPTH_MAX).ok_or_else(|| serde::de::Error::custom("it is not JSON"))
    }

    /// Reads a document that is known to be valid, down to `depth` levels. Deeper values can have any depth.
    pub fn scan(json: &'a str, depth: usize) -> Option<Self> {
        let mut tokens = Tokens::new(json);
        read_value(tokens.next()?, &mut tokens, depth)
    }

    /// A field of an object. The name has no characters that JSON escapes.
    pub fn get(&self, name: &str) -> Option<&Node<'a>> {
        let NodeKind::Object(fields) = &self.kind else {
            return None;
        };
        let is_name = |written: &str| written.get(1..written.len() - 1) == Some(name);
        fields
            .iter()
            .find(|(written, _)| is_name(written))
            .map(|(_, node)| node)
    }

    /// The content of a string.
    pub fn unquoted(&self) -> String {
        unquoted(self.text)
    }
}

/// A JSON string.
pub fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// The content of a JSON string. Any other value is returned as it is.
pub fn unquoted(json: &str) -> String {
    serde_json::from_str(json).unwrap_or_else(|_| json.to_owned())
}

fn read_value<'a>(first: Token<'a>, tokens: &mut Tokens<'a>, depth: usize) -> Option<Node<'a>> {
    let kind = match first.kind {
        TokenKind::ObjectStart | TokenKind::ArrayStart if depth == 0 => {
            skip_nested(tokens)?;
            NodeKind::Nested
        }
        TokenKind::ObjectStart => NodeKind::Object(read_list(tokens, |name, tokens| {
            let is_member =
                name.kind == TokenKind::String && tokens.next()?.kind == TokenKind::Colon;
            let first = tokens.next().filter(|_| is_member)?;
            Some((name.text, read_value(first, tokens, depth - 1)?))
        })?),
        TokenKind::ArrayStart => NodeKind::Array(read_list(tokens, |first, tokens| {
            read_value(first, tokens, depth - 1)
        })?),
        TokenKind::String => NodeKind::Text,
        TokenKind::Word => kind_of_word(first.text),
        TokenKind::End | TokenKind::Comma | TokenKind::Colon => return None,
    };
    let text = tokens.since(first.start);
    Some(Node { text, kind })
}

/// Reads the items of an object or an array, and its end.
fn read_list<'a, T>(
    tokens: &mut Tokens<'a>,
    read_item: impl Fn(Token<'a>, &mut Tokens<'a>) -> Option<T>,
) -> Option<Vec<T>> {
    let mut items = Vec::new();
    loop {
        let token = tokens.next()?;
        match token.kind {
            TokenKind::End => return Some(items),
            TokenKind::Comma => {}
            _ => items.push(read_item(token, tokens)?),
        }
    }
}

/// Skips the rest of an object or an array without recursion.
fn skip_nested(tokens: &mut Tokens<'_>) -> Option<()> {
    let mut open = 1_usize;
    while open > 0 {
        match tokens.next()?.kind {
            TokenKind::ObjectStart | TokenKind::ArrayStart => open += 1,
            TokenKind::End => open -= 1,
            _ => {}
        }
    }
    Some(())
}

fn kind_of_word(word: &str) -> NodeKind<'static> {
    match word {
        "null" => NodeKind::Null,
        "true" | "false" => NodeKind::Boolean,
        _ if word.parse::<i32>().is_ok() => NodeKind::Int32,
        _ if word.parse::<i64>().is_ok() => NodeKind::Int64,
        _ => NodeKind::Double,
    }
}
