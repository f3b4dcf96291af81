//! Regular expressions as Debezium's users write them, which are Java's.

use regex::{Regex, RegexBuilder};

use crate::NamePattern;

/// Parts of Java's regular expressions that would need another engine.
const UNSUPPORTED: [(&str, &str); 6] = [
    ("(?=", "look-ahead"),
    ("(?!", "look-ahead"),
    ("(?<=", "look-behind"),
    ("(?<!", "look-behind"),
    ("(?>", "atomic groups"),
    ("\\k<", "back references"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Case {
    Sensitive,
    Ignored,
}

/// An expression that has to match a whole text.
pub(crate) fn whole(expression: &str, case: Case) -> Result<Regex, String> {
    let translated = translate(expression)?;
    // By itself first, so that the error does not speak of the anchors, and parentheses cannot end the group around it.
    let build = |expression: &str| {
        RegexBuilder::new(expression)
            .case_insensitive(case == Case::Ignored)
            .build()
            .map_err(|error| reason(&error))
    };
    build(&translated)
        .and_then(|_| build(&format!("^(?:{translated})$")))
        .map_err(|reason| format!("`{expression}` is not a regular expression: {reason}"))
}

/// Expressions with commas between, of which one has to match a whole name. `None` if the list is empty.
pub(crate) fn names(list: &str) -> Result<Option<NamePattern>, String> {
    let expressions = split_list(list);
    for expression in &expressions {
        whole(expression, Case::Ignored)?;
    }
    if expressions.is_empty() {
        return Ok(None);
    }
    let alternatives: Vec<_> = expressions
        .iter()
        .map(|expression| format!("(?:{expression})"))
        .collect();
    let expression = whole(&alternatives.join("|"), Case::Ignored)?;
    Ok(Some(NamePattern { expression }))
}

/// The parts between commas, without empty ones. `\,` is a comma within an expression.
pub(crate) fn split_list(list: &str) -> Vec<String> {
    let mut parts = vec![String::new()];
    let mut characters = list.chars().peekable();
    while let Some(character) = characters.next() {
        if character == ',' {
            parts.push(String::new());
            continue;
        }
        let Some(part) = parts.last_mut() else {
            continue;
        };
        match (character, characters.peek()) {
            ('\\', Some(',')) => {
                part.push(',');
                characters.next();
            }
            ('\\', Some(&escaped)) => {
                part.extend([character, escaped]);
                characters.next();
            }
            _ => part.push(character),
        }
    }
    let trimmed = parts.iter().map(|part| part.trim().to_owned());
    trimmed.filter(|part| !part.is_empty()).collect()
}

/// The text with which Java replaces a match, in the form of [`Regex::replace`]: `$1` is a group, and `\$` a dollar.
pub(crate) fn replacement(text: &str, expression: &Regex) -> Result<String, String> {
    let mut translated = String::with_capacity(text.len());
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '\\' => match characters.next() {
                Some('$') => translated.push_str("$$"),
                Some(escaped) => translated.push(escaped),
                None => return Err(format!("`{text}` ends with a backslash")),
            },
            '$' if characters.next_if_eq(&'{').is_some() => {
                let name: String = characters
                    .by_ref()
                    .take_while(|character| *character != '}')
                    .collect();
                let is_known = expression
                    .capture_names()
                    .flatten()
                    .any(|known| known == name);
                let is_number = name
                    .parse()
                    .is_ok_and(|number: usize| number < expression.captures_len());
                if !is_known && !is_number {
                    return Err(format!("the regular expression has no group `{name}`"));
                }
                translated.push_str(&format!("${{{name}}}"));
            }
            '$' => {
                let group = group_number(&mut characters, expression.captures_len());
                let group = group.ok_or_else(|| {
                    format!("in `{text}`, `$` is not followed by a group of the regular expression; write `\\$` for a dollar")
                })?;
                translated.push_str(&format!("${{{group}}}"));
            }
            _ => translated.push(character),
        }
    }
    Ok(translated)
}

/// Java takes as many digits as there are groups for.
fn group_number(
    characters: &mut std::iter::Peekable<std::str::Chars<'_>>,
    groups: usize,
) -> Option<usize> {
    let digit = |character: &char| character.to_digit(10).map(|digit| digit as usize);
    let mut number = characters
        .peek()
        .and_then(digit)
        .filter(|number| *number < groups)?;
    characters.next();
    while let Some(longer) = characters
        .peek()
        .and_then(digit)
        .map(|digit| number * 10 + digit)
        && longer < groups
    {
        number = longer;
        characters.next();
    }
    Some(number)
}

/// Writes an expression of Java as one of the crate `regex`, or says what is not supported.
fn translate(expression: &str) -> Result<String, String> {
    let mut translated = String::with_capacity(expression.len());
    let mut rest = expression;
    let mut is_in_class = false;
    // Whether the last thing was a quantifier. A `+` after it makes it possessive.
    let mut is_after_quantifier = false;
    while let Some(character) = rest.chars().next() {
        let unsupported = UNSUPPORTED
            .iter()
            .find(|(start, _)| rest.starts_with(start));
        if let Some((start, name)) = unsupported
            && !is_in_class
        {
            return Err(format!(
                "`{expression}` has {name} (`{start}`), which is not supported"
            ));
        }
        if character == '\\' {
            rest = escape(rest, &mut translated)?;
            is_after_quantifier = false;
            continue;
        }
        if !is_in_class && character == '+' && is_after_quantifier {
            return Err(format!(
                "`{expression}` has a possessive quantifier, which is not supported; leave out the second `+`"
            ));
        }
        match character {
            '[' => is_in_class = true,
            ']' => is_in_class = false,
            _ => {}
        }
        let is_quantifier = !is_in_class && matches!(character, '*' | '+' | '?' | '}');
        is_after_quantifier = is_quantifier && !translated.ends_with('(') && !is_after_quantifier;
        translated.push(character);
        rest = &rest[character.len_utf8()..];
    }
    Ok(translated)
}

/// Translates what a backslash stands for at the beginning of `text`, and returns the rest.
fn escape<'a>(text: &'a str, translated: &mut String) -> Result<&'a str, String> {
    let after = &text[1..];
    if let Some(quoted) = after.strip_prefix('Q') {
        let (quoted, rest) = quoted.split_once("\\E").unwrap_or((quoted, ""));
        translated.push_str(&regex::escape(quoted));
        return Ok(rest);
    }
    let Some(escaped) = after.chars().next() else {
        return Err(format!("`{text}` ends with a backslash"));
    };
    let rest = &after[escaped.len_utf8()..];
    match escaped {
        // Backslashes are often doubled once too often. No name contains one.
        '\\' if rest.starts_with(['.', 'd', 'w', 's', '$', '-', '_']) => return Ok(after),
        '1'..='9' => {
            return Err(format!(
                "`\\{escaped}` is a back reference, which is not supported"
            ));
        }
        'Z' => translated.push_str("\\z"),
        'p' | 'P' | 'x' if rest.starts_with('{') => {
            let end = rest.find('}').map_or(rest.len(), |end| end + 1);
            translated.extend(['\\', escaped]);
            translated.push_str(&rest[..end]);
            return Ok(&rest[end..]);
        }
        _ if escaped.is_alphanumeric() => translated.extend(['\\', escaped]),
        _ => translated.push_str(&regex::escape(escaped.encode_utf8(&mut [0; 4]))),
    }
    Ok(rest)
}

/// The last line of the message, which says what is wrong. The others show the place.
fn reason(error: &regex::Error) -> String {
    let message = error.to_string();
    let last = message.lines().last().unwrap_or_default();
    last.strip_prefix("error: ").unwrap_or(last).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_match_whole_names_as_in_java() {
        for (list, name, matches) in [
            ("public.orders", "public.orders", true),
            ("public.orders", "PUBLIC.Orders", true),
            ("public.orders", "public.orders2", false),
            ("public.orders, public.items ,", "public.items", true),
            ("public\\.(orders|items)", "public.items", true),
            ("public\\\\.orders", "public.orders", true),
            ("public\\\\.orders", "publicxorders", false),
            ("\\Qa.b\\E.*", "a.bc", true),
            ("\\Qa.b\\E.*", "axbc", false),
            ("public.(?<kind>x)\\_y", "public.x_y", true),
            ("public.a{1\\,2}", "public.aa", true),
            ("a|b", "ab", false),
            ("[^.]+\\.outbox[+]?", "x.outbox+", true),
        ] {
            let pattern = names(list).unwrap().unwrap();
            assert_eq!(pattern.matches(name), matches, "{list} and {name}");
        }
        assert!(names(" , ,").unwrap().is_none());
    }

    #[test]
    fn unsupported_expressions_are_rejected_with_a_reason() {
        for (expression, message) in [
            ("a*+", "possessive quantifier"),
            ("a{2}+", "possessive quantifier"),
            ("(?!pg_).*", "look-ahead"),
            ("(?<!a)b", "look-behind"),
            ("(a)\\1", "back reference"),
            ("*", "repetition operator missing expression"),
            ("a)(b", "not a regular expression"),
            ("a\\", "ends with a backslash"),
        ] {
            let error = whole(expression, Case::Sensitive).unwrap_err();
            assert!(error.contains(message), "{expression}: {error}");
        }
        for expression in ["a+?", "(?:a)+b+", "[*+]+", "(?i)a", "\\++", "\\p{L}+"] {
            assert!(whole(expression, Case::Sensitive).is_ok(), "{expression}");
        }
    }

    #[test]
    fn replacements_use_java_group_syntax() {
        let expression = whole("(a)(?<rest>.*)", Case::Sensitive).unwrap();
        for (text, expected) in [
            ("$1_x", "a_x"),
            ("$12", "a2"),
            ("${rest}-$0", "bc-abc"),
            ("\\$1", "$1"),
            ("plain", "plain"),
        ] {
            let replacement = replacement(text, &expression).unwrap();
            assert_eq!(
                expression.replace("abc", replacement.as_str()),
                expected,
                "{text}"
            );
        }
        for text in ["$3", "$x", "${other}", "x\\"] {
            assert!(replacement(text, &expression).is_err(), "{text}");
        }
    }
}
