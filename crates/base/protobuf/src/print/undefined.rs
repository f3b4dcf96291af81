//! Options without a definition as text. Their type is unknown, so a value keeps its tokens and their order.

use prost_types::UninterpretedOption;

use super::options::quoted;

/// `name = value`, in one line.
pub(super) fn assignment(option: &UninterpretedOption) -> String {
    let mut parts = Vec::new();
    for part in &option.name {
        parts.push(if part.is_extension {
            format!("({})", part.name_part)
        } else {
            part.name_part.clone()
        });
    }
    format!("{} = {}", parts.join("."), value(option))
}

fn value(option: &UninterpretedOption) -> String {
    if let Some(word) = &option.identifier_value {
        word.clone()
    } else if let Some(number) = option.positive_int_value {
        number.to_string()
    } else if let Some(number) = option.negative_int_value {
        number.to_string()
    } else if let Some(number) = option.double_value {
        format!("{number:?}")
    } else if let Some(bytes) = &option.string_value {
        match str::from_utf8(bytes) {
            Ok(text) => quoted(text),
            Err(_) => format!("\"{}\"", bytes.escape_ascii()),
        }
    } else {
        aggregate(option.aggregate_value())
    }
}

/// The parser has put a space between all tokens. Other parsers refuse it after a sign and within a name.
fn aggregate(spaced: &str) -> String {
    let is_word = |token: &str| token.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
    let mut text = String::from('{');
    let mut previous = "{";
    for token in tokens(spaced).into_iter().chain(["}"]) {
        let is_attached = matches!(previous, "-" | "[")
            || matches!(token, ":" | "," | ";" | "]")
            || (matches!(previous, "." | "/") && is_word(token))
            || (is_word(previous) && matches!(token, "." | "/"))
            || (previous == "{" && token == "}");
        if !is_attached {
            text.push(' ');
        }
        text.push_str(token);
        previous = token;
    }
    text
}

/// Splits at the white space outside of strings, which the parser has put in double quotes.
fn tokens(spaced: &str) -> Vec<&str> {
    let mut is_string = false;
    let mut is_escaped = false;
    let is_separator = |character: char| {
        is_string ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        character.is_ascii_whitespace() && !is_string
    };
    let tokens = spaced.split(is_separator);
    tokens.filter(|token| !token.is_empty()).collect()
}
