//! Turns the names of tables and columns into names that Avro allows.

use std::borrow::Cow;
use std::fmt::Write as _;

use crate::reader::Reader;

/// `schema.name.adjustment.mode` and `field.name.adjustment.mode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NameAdjustment {
    #[default]
    None,
    /// `avro`: other characters than ASCII letters and digits become `_`.
    Underscore,
    /// `avro_unicode`: they become their code, as in `_u002d`, so different names stay different.
    Unicode,
}

impl NameAdjustment {
    pub(crate) fn read(reader: &mut Reader, property: &str) -> Self {
        match reader.choice(property) {
            "avro" => Self::Underscore,
            "avro_unicode" => Self::Unicode,
            _ => Self::None,
        }
    }

    /// The name of a field, or one part of the name of a schema.
    pub fn apply(self, name: &str) -> Cow<'_, str> {
        if self == Self::None || (self == Self::Underscore && is_avro_name(name)) {
            return Cow::Borrowed(name);
        }
        let mut adjusted = String::with_capacity(name.len() + 1);
        // Debezium counts characters as Java does.
        for (index, unit) in name.encode_utf16().enumerate() {
            let allowed = u8::try_from(unit).ok().filter(u8::is_ascii_alphanumeric);
            let is_leading_digit = index == 0 && allowed.is_some_and(|byte| byte.is_ascii_digit());
            match (self, allowed) {
                (_, Some(byte)) if !is_leading_digit => adjusted.push(char::from(byte)),
                (Self::Unicode, _) => _ = write!(adjusted, "_u{unit:04x}"),
                (_, Some(digit)) => adjusted.extend(['_', char::from(digit)]),
                (_, None) => adjusted.push('_'),
            }
        }
        if adjusted.is_empty() {
            adjusted.push('_');
        }
        Cow::Owned(adjusted)
    }
}

/// Whether Avro allows this name for a field.
pub fn is_avro_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    let first = name.bytes().next();
    first.is_some_and(|first| !first.is_ascii_digit()) && name.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The results are those of Debezium 3.7.
    #[test]
    fn names_are_adjusted_as_in_debezium() {
        for (name, underscore, unicode) in [
            ("first-name", "first_name", "first_u002dname"),
            ("a_b", "a_b", "a_u005fb"),
            ("1st", "_1st", "_u0031st"),
            ("größe", "gr__e", "gr_u00f6_u00dfe"),
            ("x🙂", "x__", "x_ud83d_ude42"),
        ] {
            assert_eq!(NameAdjustment::Underscore.apply(name), underscore);
            assert_eq!(NameAdjustment::Unicode.apply(name), unicode);
            assert!(is_avro_name(underscore) && is_avro_name(unicode));
            assert_eq!(is_avro_name(name), name == "a_b");
        }
    }
}
