//! A pass over the text before the parser sees it: it removes comments, and refuses what the parser cannot bound.

use std::borrow::Cow;

use crate::error::ParseError;
use crate::limits::{PROTOBUF_SCHEMA_BYTES_MAX, PROTOBUF_SCHEMA_DEPTH_MAX};

/// Returns the text in ASCII, with spaces in place of its comments. Its lines stay the same.
pub(super) fn prepare(text: &str) -> Result<String, ParseError> {
    let text = with_line_feeds(text);
    let mut rest = text.strip_prefix('\u{feff}').unwrap_or(&text);
    let mut prepared = String::with_capacity(rest.len());
    let mut shape = Shape::default();
    let mut previous = [""; 2];
    while !rest.is_empty() {
        let comment = comment_length(rest);
        let (token, after) = rest.split_at(comment.unwrap_or_else(|| token_length(rest)));
        if comment.is_some() {
            let blank = |character| if character == '\n' { '\n' } else { ' ' };
            prepared.extend(token.chars().map(blank));
        } else {
            shape.add(token)?;
            match (previous, token) {
                // The parser takes no sign before these words in an option. It reads this number as infinity.
                (["=", "-"], "inf") => prepared.push_str("1e999"),
                (["=", "-"], "nan") => {
                    if let Some(sign) = prepared.rfind('-') {
                        prepared.replace_range(sign..=sign, " ");
                    }
                    prepared.push_str(token);
                }
                _ => push_ascii(&mut prepared, token),
            }
            if !token.trim().is_empty() {
                previous = [previous[1], token];
            }
        }
        rest = after;
    }
    Ok(prepared)
}

/// Only a line feed ends a comment, so a file whose lines end with carriage returns alone would be one comment.
fn with_line_feeds(text: &str) -> Cow<'_, str> {
    if text.trim_end().contains('\n') {
        Cow::Borrowed(text)
    } else {
        Cow::Owned(text.replace('\r', "\n"))
    }
}

#[derive(Default)]
struct Shape {
    has_tokens: bool,
    depth: usize,
    /// The dots of the current name. In the name of an option, each one is a level of nesting.
    dots: usize,
    extensions: Option<ExtensionsStatement>,
    /// The parser copies the options of an `extensions` statement for each of its ranges.
    copied_bytes: usize,
}

struct ExtensionsStatement {
    depth: usize,
    commas: usize,
    has_options: bool,
}

impl Shape {
    fn add(&mut self, token: &str) -> Result<(), ParseError> {
        if token.trim().is_empty() {
            return Ok(());
        }
        if !self.has_tokens && token == "edition" {
            return Err(ParseError::Editions);
        }
        self.has_tokens = true;
        match token {
            "{" | "[" | "<" => self.depth += 1,
            "}" | "]" | ">" => self.depth = self.depth.saturating_sub(1),
            "." => self.dots += 1,
            _ => {}
        }
        if matches!(token, "=" | ";" | "," | ":" | "{") {
            self.dots = 0;
        }
        if self.depth.max(self.dots) > PROTOBUF_SCHEMA_DEPTH_MAX {
            return Err(ParseError::Limit {
                max: PROTOBUF_SCHEMA_DEPTH_MAX,
                unit: "levels of nesting",
            });
        }
        self.count_copies(token)
    }

    fn count_copies(&mut self, token: &str) -> Result<(), ParseError> {
        match (&mut self.extensions, token) {
            (None, "extensions") => {
                self.extensions = Some(ExtensionsStatement {
                    depth: self.depth,
                    commas: 0,
                    has_options: false,
                });
            }
            (None, _) => {}
            (Some(statement), _) if statement.has_options => {
                self.copied_bytes += statement.commas * token.len();
                if self.depth <= statement.depth {
                    self.extensions = None;
                }
            }
            (Some(statement), ",") => statement.commas += 1,
            (Some(statement), "[") => statement.has_options = true,
            (Some(_), ";" | "=" | ":" | "{" | "}") => self.extensions = None,
            (Some(_), _) => {}
        }
        if self.copied_bytes > PROTOBUF_SCHEMA_BYTES_MAX {
            return Err(ParseError::Limit {
                max: PROTOBUF_SCHEMA_BYTES_MAX,
                unit: "bytes in the options of its extension ranges",
            });
        }
        Ok(())
    }
}

/// Without optimization, the parser needs a stack frame for each character that is not ASCII.
fn push_ascii(prepared: &mut String, token: &str) {
    let is_string = token.starts_with(['"', '\'']);
    let mut is_escaped = false;
    for character in token.chars() {
        if character.is_ascii() {
            prepared.push(character);
        } else if is_string && !is_escaped {
            let mut buffer = [0; 4];
            let bytes = character.encode_utf8(&mut buffer).as_bytes();
            prepared.extend(bytes.escape_ascii().map(char::from));
        } else {
            // This is as invalid here as the character was.
            prepared.push('$');
        }
        is_escaped = character == '\\' && !is_escaped;
    }
}

fn comment_length(text: &str) -> Option<usize> {
    if text.starts_with("//") || text.starts_with('#') {
        return Some(text.find('\n').unwrap_or(text.len()));
    }
    let end = text.strip_prefix("/*")?.find("*/")?;
    Some(end + "/**/".len())
}

/// The length of a string, a word, or a single other character.
fn token_length(text: &str) -> usize {
    let is_word = |character: char| character.is_ascii_alphanumeric() || character == '_';
    match text.chars().next() {
        // The parser reports a comment that has no end.
        _ if text.starts_with("/*") => text.len(),
        Some(quote @ ('"' | '\'')) => string_length(text, quote),
        Some(first) if !is_word(first) => first.len_utf8(),
        _ => text
            .find(|character| !is_word(character))
            .unwrap_or(text.len()),
    }
}

fn string_length(text: &str, quote: char) -> usize {
    let mut is_escaped = false;
    for (offset, character) in text.char_indices().skip(1) {
        if character == '\n' || (character == quote && !is_escaped) {
            return offset + 1;
        }
        is_escaped = character == '\\' && !is_escaped;
    }
    text.len()
}
