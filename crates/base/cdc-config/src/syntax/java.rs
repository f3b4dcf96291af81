//! Java's `.properties` files.
//!
//! Java also accepts `:` and a space between name and value. Here only `=` counts, so that YAML is not misread.

use serde_json::{Map, Value};

use super::SyntaxError;

/// Whether the first line that is not a comment sets a property.
pub(super) fn is_properties(text: &str) -> bool {
    let first = text
        .lines()
        .map(str::trim_start)
        .find(|line| !is_comment(line));
    first.and_then(split).is_some()
}

pub(super) fn parse(text: &str) -> Result<Map<String, Value>, SyntaxError> {
    if !text.contains('\n') {
        let what = "a .properties file";
        return Err(SyntaxError::NoLineEnds { what });
    }
    // As properties, the quotes of YAML would become parts of the values.
    let has_equals_sign = |line: &str| {
        line.split(':')
            .next()
            .is_some_and(|start| start.contains('='))
    };
    if !text.lines().any(has_equals_sign) {
        return Err(SyntaxError::Yaml);
    }
    let mut properties = Map::new();
    let mut lines = text.lines().map(str::trim_start).zip(1..);
    while let Some((first, line)) = lines.find(|(text, _)| !is_comment(text)) {
        let invalid = |reason| SyntaxError::InvalidLine { line, reason };
        let (name, mut part) = split(first).ok_or_else(|| invalid("is not NAME=VALUE"))?;
        let mut value = String::new();
        while let Some(start) = continued(part) {
            value.push_str(start);
            part = lines.next().map_or("", |(next, _)| next);
        }
        value.push_str(part);
        let value = unescape(&value).ok_or_else(|| invalid("has an invalid \\u escape"))?;
        if properties.insert(name.to_owned(), value.into()).is_some() {
            let property = name.to_owned();
            return Err(SyntaxError::Duplicate { property });
        }
    }
    Ok(properties)
}

fn is_comment(line: &str) -> bool {
    line.is_empty() || line.starts_with(['#', '!'])
}

fn split(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.split_once(['=', ':'])?;
    let name = name.trim_end();
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (!name.is_empty() && name.bytes().all(is_allowed)).then(|| (name, value.trim_start()))
}

/// The line without its last backslash, if that continues it on the next line.
fn continued(line: &str) -> Option<&str> {
    let backslashes = line.len() - line.trim_end_matches('\\').len();
    line.strip_suffix('\\').filter(|_| backslashes % 2 == 1)
}

fn unescape(value: &str) -> Option<String> {
    // An escape is one unit of UTF-16, so a character can take two.
    let mut units = Vec::with_capacity(value.len());
    let mut characters = value.chars();
    while let Some(mut character) = characters.next() {
        if character == '\\' {
            character = match characters.next()? {
                'f' => '\x0c',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'u' => {
                    let (digits, rest) = characters.as_str().split_at_checked(4)?;
                    units.push(u16::from_str_radix(digits, 16).ok()?);
                    characters = rest.chars();
                    continue;
                }
                other => other,
            };
        }
        units.extend_from_slice(character.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn yaml_is_not_taken_for_properties() {
        assert_eq!(parse("name: a\nurl: \"b?c=d\"\n"), Err(SyntaxError::Yaml));
    }

    proptest! {
        #[test]
        fn escaped_values_round_trip(value in r"[a=#\\ä😀\n]{0,12}") {
            let plain = value.replace('\\', r"\\").replace('\n', r"\n");
            let units: Vec<_> = value.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect();
            let file = format!("! note\na : {plain}\r\nb={}\n", units.join("\\\n  "));
            let properties = parse(&file).unwrap();
            prop_assert_eq!(properties["a"].as_str(), Some(value.as_str()));
            prop_assert_eq!(properties["b"].as_str(), Some(value.as_str()));
        }
    }
}
