//! Limits the length of user-provided text in messages, so that it fits into a log line.

use std::fmt::{self, Write};

/// Maximum length of such a string, in bytes before the ellipsis.
const BYTES_MAX: usize = 200;

/// Formats `value` on one line, truncated to the maximum length.
pub(crate) fn bounded(value: impl fmt::Display) -> String {
    let mut text = Bounded {
        kept: String::new(),
    };
    if write!(text, "{value}").is_err() {
        text.kept.push('…');
    }
    text.kept
}

struct Bounded {
    kept: String,
}

impl Write for Bounded {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for character in text.chars() {
            if self.kept.len() + character.len_utf8() > BYTES_MAX {
                // The error stops the formatting, so that the rest of the text is never produced.
                return Err(fmt::Error);
            }
            self.kept.push(if character.is_control() {
                ' '
            } else {
                character
            });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_cut_between_characters() {
        let text = bounded("é".repeat(1_000));
        assert_eq!(text, format!("{}…", "é".repeat(100)));
    }

    #[test]
    fn text_stays_on_one_line() {
        assert_eq!(bounded("a\nb"), "a b");
    }
}
