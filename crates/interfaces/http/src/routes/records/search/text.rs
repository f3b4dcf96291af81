//! Finds a text, however JSON has escaped it.

use flotilla_json::unescaped;
use memchr::memmem::{self, Finder};

/// A string can contain JSON, whose strings can contain JSON again.
const LEVELS_MAX: usize = 4;
/// .NET writes the second form.
const ESCAPED_QUOTES: [&str; 2] = [r#"\""#, r"\u0022"];

/// The text as it was given, and without its own escape sequences, which a user may have copied from a record.
pub(super) struct SearchedText(Vec<Finder<'static>>);

impl SearchedText {
    pub(super) fn new(text: &str) -> Self {
        let forms = [Some(text.as_bytes().to_vec()), unescaped(text.as_bytes())];
        let forms = forms.into_iter().flatten();
        Self(forms.map(|form| Finder::new(&form).into_owned()).collect())
    }

    pub(super) fn is_in(&self, field: &[u8]) -> bool {
        self.is_written_in(field) || self.is_escaped_in(field, LEVELS_MAX)
    }

    fn is_written_in(&self, field: &[u8]) -> bool {
        self.0.iter().any(|form| form.find(field).is_some())
    }

    fn is_escaped_in(&self, field: &[u8], levels: usize) -> bool {
        let Some(plain) = unescaped(field) else {
            return false;
        };
        let has_json_in_string = || {
            ESCAPED_QUOTES
                .iter()
                .any(|quote| memmem::find(field, quote.as_bytes()).is_some())
        };
        self.is_written_in(&plain)
            || (levels > 1 && has_json_in_string() && self.is_escaped_in(&plain, levels - 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_found_in_every_escaped_form() {
        for (text, field) in [
            ("Zoë", r#"{"name":"Zoë"}"#),
            ("Zoë", r#"{"name":"Zo\u00EB"}"#),
            ("Zoë", r#"{"payload":"{\"name\":\"Zo\\u00eb\"}"}"#),
            ("Zoë", r#"{"payload":"[\u0022Zo\\u00EB\u0022]"}"#),
            ("a/b <c>", r#""a\/b \u003cc\u003e""#),
            ("say \"😀\"", r#""say \"\ud83d\ude00\"""#),
            (r"C:\new", r#""C:\\new""#),
            (r"Zo\u00eb", r#"{"name":"Zoë"}"#),
        ] {
            assert!(
                SearchedText::new(text).is_in(field.as_bytes()),
                "{text} in {field}"
            );
        }
    }

    #[test]
    fn escaped_backslash_starts_no_escape() {
        assert!(!SearchedText::new("Zoë").is_in(br#"{"path":"Zo\\u00eb"}"#));
    }
}
