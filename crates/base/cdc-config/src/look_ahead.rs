//! Separates the look-aheads of a regular expression, which the crate `regex` does not have.
//!
//! If all that precedes a look-ahead has a fixed length, it is tested at one known place. Then `P(?!X)R` matches exactly the
//! names that `PR` matches and `PX.*` does not. Other look-aheads would need backtracking, whose time has no useful bound.

use crate::limits::CONNECTOR_LOOK_AHEADS_MAX;
use crate::pattern::LookAhead;

const NOT_FIXED: &str = "look-ahead is supported only at the beginning or after plain text, and not within alternatives or \
                         repetitions, as in `public\\.(?!tmp_).*`";

/// The expression without its look-aheads, and at most `count_max` of them.
pub(crate) fn separate(
    expression: &str,
    count_max: usize,
) -> Result<(String, Vec<LookAhead<String>>), String> {
    let (mut plain, mut found) = (String::new(), Vec::new());
    // What precedes, without its groups. `None` once its length can vary.
    let mut prefix = Some(String::new());
    // The open groups, and how many of them contain a look-ahead.
    let (mut depth, mut enclosing) = (0_usize, 0);
    let mut rest = expression;
    while !rest.is_empty() {
        let (token, after) = rest.split_at(token_length(rest));
        if matches!(token, "(?=" | "(?!") {
            let (content, after) = split_group(after).ok_or("a group is not closed")?;
            let prefix = prefix.as_deref().filter(|_| !is_repeated(after));
            let prefix = prefix.ok_or(NOT_FIXED)?;
            if found.len() == count_max {
                return Err(format!(
                    "a connector can have {CONNECTOR_LOOK_AHEADS_MAX} look-aheads at most"
                ));
            }
            found.push(LookAhead {
                expression: format!("{prefix}(?:{content})(?s:.*)"),
                is_negative: token == "(?!",
            });
            // Later groups keep their numbers.
            plain.push_str(&format!("(?:{content}){{0}}"));
            (enclosing, rest) = (depth, after);
            continue;
        }
        match token {
            "|" if !found.is_empty() && depth <= enclosing => return Err(NOT_FIXED.to_owned()),
            ")" if depth > 0 && depth <= enclosing && is_repeated(after) => {
                return Err(NOT_FIXED.to_owned());
            }
            ")" => {
                depth = depth.saturating_sub(1);
                enclosing = enclosing.min(depth);
            }
            "|" | "*" | "+" | "?" | "{" => prefix = None,
            _ if token.starts_with('(') => depth += 1,
            _ => prefix.iter_mut().for_each(|prefix| prefix.push_str(token)),
        }
        plain.push_str(token);
        rest = after;
    }
    Ok((plain, found))
}

fn is_repeated(after: &str) -> bool {
    after.starts_with(['*', '+', '?', '{'])
}

/// The content of a group that has begun, and what follows its end.
fn split_group(text: &str) -> Option<(&str, &str)> {
    let (mut depth, mut end) = (0_usize, 0);
    while end < text.len() {
        let token = &text[end..end + token_length(&text[end..])];
        if token == ")" {
            let Some(outer) = depth.checked_sub(1) else {
                return Some((&text[..end], &text[end + 1..]));
            };
            depth = outer;
        } else if token.starts_with('(') {
            depth += 1;
        }
        end += token.len();
    }
    None
}

/// The length of the first character, escape, class or beginning of a group. The `?` of flags is a token of its own.
fn token_length(text: &str) -> usize {
    let through = |end: char| text.find(end).map_or(text.len(), |place| place + 1);
    let begins = |starts: &[&str]| starts.iter().any(|start| text.starts_with(start));
    let characters = |count: usize| text.chars().take(count).map(char::len_utf8).sum();
    if begins(&["(?=", "(?!", "(?:"]) {
        3
    } else if begins(&["(?<", "(?P<"]) {
        through('>')
    } else if begins(&["\\p{", "\\P{", "\\x{"]) {
        through('}')
    } else if text.starts_with('[') {
        class_length(text)
    } else {
        characters(if text.starts_with('\\') { 2 } else { 1 })
    }
}

fn class_length(text: &str) -> usize {
    let (mut depth, mut is_escaped) = (0, false);
    for (place, character) in text.char_indices() {
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '[' => depth += 1,
            ']' if depth == 1 => return place + 1,
            ']' => depth -= 1,
            _ => {}
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn look_aheads_without_a_fixed_place_are_refused() {
        for expression in [
            ".*(?!a)b",
            "a|(?!b).",
            "(?!b).|a",
            "((?!a).)*",
            "(x(?!a).|b)",
            "(?!a)?b",
            "(?i)(?!a).",
        ] {
            assert_eq!(separate(expression, 9).unwrap_err(), NOT_FIXED);
        }
        assert!(separate("(?!a)(?!b).", 1).unwrap_err().contains("at most"));
    }

    proptest! {
        #[test]
        fn expressions_without_look_ahead_stay_as_they_are(text in "[a-cü()\\[\\]{}|*?<>:\\\\p]{0,20}") {
            prop_assert_eq!(separate(&text, 0), Ok((text, Vec::new())));
        }

        #[test]
        fn arbitrary_input_causes_no_panic(text in "(\\(\\?!|[aü()\\[\\]{|*?<\\\\]){0,12}") {
            let _ = separate(&text, 4);
        }
    }
}
