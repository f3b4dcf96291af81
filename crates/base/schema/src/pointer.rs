//! JSON pointers (RFC 6901), used as positions in errors.

use std::fmt;

/// The pointer to `key` inside what `parent` points to.
pub(crate) fn join(parent: &str, key: impl fmt::Display) -> String {
    let key = key.to_string().replace('~', "~0").replace('/', "~1");
    format!("{parent}/{key}")
}

/// Displays a pointer. The pointer of the whole document is empty and therefore shown as text.
pub(crate) struct DisplayPointer<'a>(pub(crate) &'a str);

impl fmt::Display for DisplayPointer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_empty() { "(root)" } else { self.0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_with_slashes_and_tildes_are_escaped() {
        assert_eq!(join("/properties", "a/b~c"), "/properties/a~1b~0c");
        assert_eq!(join("", 3), "/3");
    }
}
