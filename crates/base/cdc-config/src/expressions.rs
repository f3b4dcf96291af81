//! Regular expressions as Debezium's users write them, which are Java's.

pub(crate) use flotilla_regex_cost::Case;
use flotilla_regex_cost::Estimate;
use regex::{Regex, RegexBuilder};

use crate::limits::{
    CONNECTOR_EXPRESSION_BYTES_MAX, CONNECTOR_LOOK_AHEADS_MAX, CONNECTOR_PROGRAMS_BYTES_MAX,
    RENAMING_BYTES_MAX, RENAMING_GROUPS_MAX,
};
use crate::look_ahead;
use crate::pattern::{Expression, LookAhead, NamePattern};

/// Length at which an expression is cut in an error.
const EXCERPT_BYTES_MAX: usize = 200;

/// Parts of Java's regular expressions that would need another engine.
const UNSUPPORTED: [(&str, &str); 4] = [
    ("(?<=", "look-behind"),
    ("(?<!", "look-behind"),
    ("(?>", "atomic groups"),
    ("\\k<", "back references"),
];

/// Compiles the expressions of one connector. Each one is paid for before it is compiled.
pub(crate) struct Compiler {
    bytes_left: u64,
    look_aheads_left: usize,
    /// Without it, expressions are only checked, and the results match nothing but the empty text.
    compiles: bool,
    /// See [`Self::lenient`].
    is_lenient: bool,
}

impl Compiler {
    pub(crate) const fn new() -> Self {
        Self {
            bytes_left: CONNECTOR_PROGRAMS_BYTES_MAX,
            look_aheads_left: CONNECTOR_LOOK_AHEADS_MAX,
            compiles: true,
            is_lenient: false,
        }
    }

    pub(crate) const fn only_checking() -> Self {
        Self {
            compiles: false,
            ..Self::new()
        }
    }

    /// For expressions that were stored before there were limits. The library still limits the size of each program, and a
    /// search may need no more memory than one within the limits.
    pub(crate) const fn lenient(self) -> Self {
        Self {
            bytes_left: u64::MAX,
            is_lenient: true,
            ..self
        }
    }

    /// An expression that has to match a whole text, with its groups.
    pub(crate) fn whole(&mut self, expression: &str, case: Case) -> Result<Expression, String> {
        refuse_long(expression)?;
        let (translated, look_aheads) = self.translate(expression, case)?;
        let estimate = self.pay(expression, &translated, case)?;
        let memory = estimate
            .bytes()
            .saturating_mul(estimate.group_count() as u64);
        let is_exempt =
            self.is_lenient && memory <= CONNECTOR_PROGRAMS_BYTES_MAX * RENAMING_GROUPS_MAX as u64;
        if estimate.group_count() > RENAMING_GROUPS_MAX && !is_exempt {
            return Err(format!(
                "has {} groups, but the limit is {RENAMING_GROUPS_MAX}: write `(?:` for those that the replacement does not use",
                estimate.group_count()
            ));
        }
        let built = self.build(&translated, case);
        let regex = built.map_err(|reason| invalid(expression, &reason))?;
        Ok(Expression { regex, look_aheads })
    }

    /// Translates the text that replaces a match of an expression from [`Self::whole`]. An expression that was not compiled
    /// has no groups, so the references to them stay as they are.
    pub(crate) fn replacement(
        &self,
        text: &str,
        expression: &Expression,
    ) -> Result<String, String> {
        if text.len() > RENAMING_BYTES_MAX && !self.is_lenient {
            return Err(format!(
                "has {} bytes, but the limit is {RENAMING_BYTES_MAX}",
                text.len()
            ));
        }
        if self.compiles {
            replacement(text, &expression.regex)
        } else {
            Ok(text.replace('\\', ""))
        }
    }

    /// Expressions with commas between, of which one has to match a whole name. `None` if the list is empty.
    pub(crate) fn names(&mut self, list: &str) -> Result<Option<NamePattern>, String> {
        refuse_long(list)?;
        let (mut alternatives, mut expressions) = (Vec::new(), Vec::new());
        for expression in split_list(list) {
            let (translated, look_aheads) = self.translate(&expression, Case::Ignored)?;
            let estimate = self.pay(&expression, &translated, Case::Ignored)?;
            if look_aheads.is_empty() {
                alternatives.push(format!("(?:{})", estimate.without_groups()));
            } else {
                let built = self.build(&estimate.without_groups(), Case::Ignored);
                let regex = built.map_err(|reason| invalid(&expression, &reason))?;
                expressions.push(Expression { regex, look_aheads });
            }
        }
        if !alternatives.is_empty() {
            let built = self.build(&alternatives.join("|"), Case::Ignored);
            expressions.push(built.map_err(|reason| invalid(list, &reason))?.into());
        }
        Ok((!expressions.is_empty()).then_some(NamePattern(expressions)))
    }

    /// The expression for the crate `regex`, and its compiled look-aheads.
    fn translate(
        &mut self,
        written: &str,
        case: Case,
    ) -> Result<(String, Vec<LookAhead<Regex>>), String> {
        let separated = look_ahead::separate(&translate(written)?, self.look_aheads_left);
        let (translated, look_aheads) =
            separated.map_err(|reason| format!("`{}`: {reason}", excerpt(written)))?;
        self.look_aheads_left -= look_aheads.len();
        let compiled = look_aheads.iter().map(|ahead| {
            let estimate = self.pay(written, &ahead.expression, case)?;
            let built = self.build(&estimate.without_groups(), case);
            Ok(LookAhead {
                expression: built.map_err(|reason| invalid(written, &reason))?,
                is_negative: ahead.is_negative,
            })
        });
        Ok((translated, compiled.collect::<Result<_, String>>()?))
    }

    /// Also checks the syntax by itself, so that the error does not speak of the anchors, and parentheses cannot end the group
    /// around it.
    fn pay<'a>(
        &mut self,
        written: &str,
        translated: &'a str,
        case: Case,
    ) -> Result<Estimate<'a>, String> {
        let estimate =
            Estimate::of(translated, case).map_err(|reason| invalid(written, &reason))?;
        let left = self.bytes_left.checked_sub(estimate.bytes());
        self.bytes_left = left.ok_or_else(|| {
            format!(
                "with `{}`, the regular expressions of the connector exceed the limit of {} MiB when they are compiled: use smaller \
                 counts in {{}}, and `[a-z0-9_]` instead of `\\w`",
                excerpt(written),
                CONNECTOR_PROGRAMS_BYTES_MAX >> 20
            )
        })?;
        Ok(estimate)
    }

    fn build(&self, translated: &str, case: Case) -> Result<Regex, String> {
        let translated = if self.compiles { translated } else { "" };
        RegexBuilder::new(&format!("^(?:{translated})$"))
            .case_insensitive(case == Case::Ignored)
            .build()
            .map_err(|error| reason(&error))
    }
}

fn refuse_long(text: &str) -> Result<(), String> {
    match text.len() {
        ..=CONNECTOR_EXPRESSION_BYTES_MAX => Ok(()),
        bytes => Err(format!(
            "has {bytes} bytes, but the limit is {CONNECTOR_EXPRESSION_BYTES_MAX}"
        )),
    }
}

fn invalid(expression: &str, reason: &str) -> String {
    format!(
        "`{}` is not a regular expression: {reason}",
        excerpt(expression)
    )
}

fn excerpt(expression: &str) -> String {
    let start = &expression[..expression.floor_char_boundary(EXCERPT_BYTES_MAX)];
    let ellipsis = if start.len() < expression.len() {
        "…"
    } else {
        ""
    };
    format!("{start}{ellipsis}")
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
fn replacement(text: &str, expression: &Regex) -> Result<String, String> {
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
    use proptest::prelude::*;

    use super::*;

    fn names(list: &str) -> Result<Option<NamePattern>, String> {
        Compiler::new().names(list)
    }

    fn whole(expression: &str, case: Case) -> Result<Expression, String> {
        Compiler::new().whole(expression, case)
    }

    #[test]
    fn a_long_list_of_tables_is_within_the_limits() {
        let tables = (0..2_000).map(|number| format!("public.(orders|items)_{number}"));
        let list = Vec::from_iter(tables).join(",");
        assert!(Compiler::only_checking().names(&list).is_ok());
        let refused = names(&format!("{list},{list}")).unwrap_err();
        assert!(refused.contains("the limit is 65536"), "{refused}");
    }

    proptest! {
        /// However the expressions are divided among lists and properties.
        #[test]
        fn the_repeated_classes_of_a_connector_are_limited(
            lists in prop::collection::vec(prop::collection::vec((1..40_u64, 1..8_u64), 1..5), 1..5),
        ) {
            let (mut compiler, mut accepted, mut written) = (Compiler::only_checking(), 0, 0);
            for list in lists {
                let classes: u64 = list.iter().map(|(inner, outer)| inner * outer).sum();
                let list = list.iter().map(|(inner, outer)| format!(r"(\w{{{inner}}}){{{outer}}}"));
                written += classes;
                match compiler.names(&Vec::from_iter(list).join(",")) {
                    Ok(_) => accepted += classes,
                    Err(error) => prop_assert!(written > 500 && error.contains("32 MiB"), "{}", error),
                }
            }
            prop_assert!(accepted <= 512);
        }
    }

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
            ("public\\.(?!tmp_|x$).*", "public.TMP_1", false),
            ("public\\.(?!tmp_|x$).*", "public.xy", true),
            ("^(?!.*_old$)(?=p).*, a_old", "a_old", true),
            ("^(?!.*_old$)(?=p).*, a_old", "p_old", false),
            ("^(?!.*_old$)(?=p).*, a_old", "q", false),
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
            (".*(?!pg_)x", "look-ahead"),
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
        let expression = whole("(a)(?!x)(?<rest>.*)", Case::Sensitive).unwrap();
        for (text, expected) in [
            ("$1_x", "a_x"),
            ("$12", "a2"),
            ("${rest}-$0", "bc-abc"),
            ("\\$1", "$1"),
            ("plain", "plain"),
        ] {
            let replacement = replacement(text, &expression.regex).unwrap();
            assert_eq!(
                expression.replace("abc", replacement.as_str()),
                expected,
                "{text}"
            );
        }
        for text in ["$3", "$x", "${other}", "x\\"] {
            assert!(replacement(text, &expression.regex).is_err(), "{text}");
        }
    }
}
