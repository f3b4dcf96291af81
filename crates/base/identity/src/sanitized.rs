//! Untrusted values in messages.

use std::fmt;

/// Maximum number of characters that are shown.
const SANITIZED_CHARS_MAX: usize = 128;

/// The beginning of an untrusted value: at most 128 characters, without control characters and characters that
/// change the text direction.
#[derive(Clone, PartialEq, Eq)]
pub struct SanitizedText(String);

impl SanitizedText {
    pub fn new(value: &str) -> Self {
        let mut shown: String = value
            .chars()
            .take(SANITIZED_CHARS_MAX)
            .map(|c| if is_harmless(c) { c } else { '\u{fffd}' })
            .collect();
        if value.chars().nth(SANITIZED_CHARS_MAX).is_some() {
            shown.push('…');
        }
        Self(shown)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

fn is_harmless(c: char) -> bool {
    c.is_ascii_graphic() || c == ' ' || c.is_alphanumeric()
}

impl fmt::Display for SanitizedText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.0)
    }
}

impl fmt::Debug for SanitizedText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// An optional value.
pub(crate) struct OrMissing<'a>(pub(crate) &'a Option<SanitizedText>);

impl fmt::Display for OrMissing<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(shown) => shown.fmt(f),
            None => f.write_str("none"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_are_cut() {
        let shown = SanitizedText::new(&"ü".repeat(10_000));
        assert_eq!(shown.as_str().chars().count(), SANITIZED_CHARS_MAX + 1);
        assert!(shown.as_str().ends_with('…'));
        assert_eq!(
            SanitizedText::new("kbroker-inbox").to_string(),
            "\"kbroker-inbox\""
        );
    }

    #[test]
    fn control_characters_are_replaced() {
        let shown = SanitizedText::new("a\u{1b}[2J\n\u{0}\u{202e}b");
        assert_eq!(shown.as_str(), "a\u{fffd}[2J\u{fffd}\u{fffd}\u{fffd}b");
    }
}
