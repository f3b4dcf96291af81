//! What the walker does with the parts of a value: nothing, or write them as JSON.

use std::fmt::{Debug, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_json::{DECIMAL_FIELD, DecimalSpan};

use super::error::{DecodeErrorKind, Decoded};
use crate::decimal::Decimal;
use crate::json;
use crate::limits::AVRO_DECIMAL_BYTES_MAX;

/// A few bytes must not stand for a long number, which the limit of the JSON does not count.
const LEADING_ZEROS_MAX: usize = 64;

pub(super) trait Output {
    const HAS_TEXT: bool = false;

    /// Checks that the bytes are UTF-8.
    fn string(&mut self, bytes: &[u8]) -> Decoded<()>;

    /// Punctuation, `null`, `true` or `false`.
    fn literal(&mut self, _text: &str) {}
    fn separate(&mut self) {}
    /// The name of a field or a symbol, which needs no escapes.
    fn name(&mut self, _name: &str) {}
    fn integer(&mut self, _value: i64) {}
    fn float(&mut self, _value: impl Into<f64> + Debug + Copy) {}

    fn bytes(&mut self, _bytes: &[u8], _decimal: Option<Decimal>) -> Decoded<()> {
        Ok(())
    }

    /// The object whose last field has just ended is a decimal.
    fn note_decimal_object(&mut self, _scale: i64, _unscaled: &[u8]) {}

    fn check_size(&self) -> Decoded<()> {
        Ok(())
    }
}

pub(super) struct Discard;

pub(super) struct Json {
    pub(super) text: String,
    pub(super) bytes_max: usize,
    pub(super) decimals: Vec<DecimalSpan>,
}

impl Output for Discard {
    #[inline(always)]
    fn string(&mut self, bytes: &[u8]) -> Decoded<()> {
        if !bytes.is_ascii() {
            utf8(bytes)?;
        }
        Ok(())
    }
}

impl Json {
    fn check_room(&self, size: usize) -> Decoded<()> {
        if self.text.len() + size > self.bytes_max {
            return Err(DecodeErrorKind::JsonTooLarge(self.bytes_max).into());
        }
        Ok(())
    }
}

impl Output for Json {
    const HAS_TEXT: bool = true;

    fn string(&mut self, bytes: &[u8]) -> Decoded<()> {
        self.check_room(bytes.len())?;
        json::write_string(&mut self.text, utf8(bytes)?);
        Ok(())
    }

    fn literal(&mut self, text: &str) {
        self.text.push_str(text);
    }

    fn separate(&mut self) {
        json::separate(&mut self.text);
    }

    fn name(&mut self, name: &str) {
        self.text.extend(["\"", name, "\""]);
    }

    fn integer(&mut self, value: i64) {
        self.text.push_str(itoa::Buffer::new().format(value));
    }

    fn float(&mut self, value: impl Into<f64> + Debug + Copy) {
        match json::non_finite_name(value.into()) {
            Some(name) => self.name(name),
            None => write!(self.text, "{value:?}").expect("a string accepts every write"),
        }
    }

    fn bytes(&mut self, bytes: &[u8], decimal: Option<Decimal>) -> Decoded<()> {
        self.text.push('"');
        if let Some(decimal) = decimal {
            let start = self.text.len();
            decimal.write_text(&mut self.text, bytes);
            self.decimals.push(DecimalSpan {
                span: start - 1..self.text.len() + 1,
                replacement: self.text[start..].to_owned(),
            });
        } else {
            self.check_room(bytes.len())?;
            STANDARD.encode_string(bytes, &mut self.text);
        }
        self.text.push('"');
        Ok(())
    }

    /// One beyond the limits gets no number, so a filter that compares it fails.
    fn note_decimal_object(&mut self, scale: i64, unscaled: &[u8]) {
        let Ok(scale) = u16::try_from(scale) else {
            return;
        };
        let scale_max = LEADING_ZEROS_MAX + 3 * unscaled.len();
        if usize::from(scale) > scale_max || unscaled.len() > AVRO_DECIMAL_BYTES_MAX {
            return;
        }
        let mut replacement = format!(r#","{DECIMAL_FIELD}":"#);
        let precision = u16::MAX;
        Decimal { precision, scale }.write_text(&mut replacement, unscaled);
        let span = self.text.len()..self.text.len();
        self.decimals.push(DecimalSpan { span, replacement });
    }

    fn check_size(&self) -> Decoded<()> {
        self.check_room(0)
    }
}

fn utf8(bytes: &[u8]) -> Decoded<&str> {
    str::from_utf8(bytes).map_err(|_| DecodeErrorKind::InvalidUtf8.into())
}
