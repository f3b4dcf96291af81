//! Arrays in PostgreSQL's text format, as in `{1,NULL,"two words"}`.

use std::borrow::Cow;

use super::value::ValueError;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ArrayItem<'a> {
    /// The beginning of an array. Within another one it is a further dimension.
    Open,
    Close,
    Null,
    Element(Cow<'a, str>),
}

/// Reads the items of an array one after another.
pub(super) struct ArrayItems<'a> {
    rest: &'a str,
    delimiter: char,
    depth: usize,
}

impl<'a> ArrayItems<'a> {
    /// The delimiter depends on the type of the elements.
    pub(super) fn new(text: &'a str, delimiter: char) -> Self {
        // Indexes that do not begin with 1 come first, as in `[0:1]={1,2}`.
        let rest = match text.split_once('=') {
            Some((bounds, rest)) if bounds.starts_with('[') => rest,
            _ => text,
        };
        Self {
            rest,
            delimiter,
            depth: 0,
        }
    }

    /// `None` at the end of the array.
    pub(super) fn next(&mut self) -> Result<Option<ArrayItem<'a>>, ValueError> {
        if self.depth > 0 {
            self.rest = self.rest.strip_prefix(self.delimiter).unwrap_or(self.rest);
        }
        let rest = self.rest;
        match rest.chars().next() {
            Some('{') => {
                self.depth += 1;
                self.rest = &rest[1..];
                Ok(Some(ArrayItem::Open))
            }
            Some('}') if self.depth > 0 => {
                self.depth -= 1;
                self.rest = &rest[1..];
                Ok(Some(ArrayItem::Close))
            }
            None if self.depth == 0 => Ok(None),
            None => Err(INVALID),
            Some(_) if self.depth == 0 => Err(INVALID),
            Some('"') => {
                let (element, rest) = read_quoted(rest).ok_or(INVALID)?;
                self.rest = rest;
                Ok(Some(ArrayItem::Element(element)))
            }
            Some(_) => {
                let end = rest.find([self.delimiter, '}']).ok_or(INVALID)?;
                self.rest = &rest[end..];
                Ok(Some(match &rest[..end] {
                    "NULL" => ArrayItem::Null,
                    element => ArrayItem::Element(Cow::Borrowed(element)),
                }))
            }
        }
    }
}

const INVALID: ValueError = ValueError::Invalid("array");

/// Reads a string in quotes, in which a backslash stands before quotes and backslashes. Also returns what follows it.
pub(super) fn read_quoted(text: &str) -> Option<(Cow<'_, str>, &str)> {
    let text = text.strip_prefix('"')?;
    let first = text.find(['"', '\\'])?;
    if text.as_bytes()[first] == b'"' {
        return Some((Cow::Borrowed(&text[..first]), &text[first + 1..]));
    }
    let mut unquoted = text[..first].to_owned();
    let mut characters = text[first..].char_indices();
    while let Some((place, character)) = characters.next() {
        match character {
            '"' => return Some((Cow::Owned(unquoted), &text[first + place + 1..])),
            '\\' => unquoted.push(characters.next()?.1),
            _ => unquoted.push(character),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn items(text: &str) -> Result<Vec<ArrayItem<'_>>, ValueError> {
        let mut items = ArrayItems::new(text, ',');
        let mut found = Vec::new();
        while let Some(item) = items.next()? {
            found.push(item);
        }
        Ok(found)
    }

    fn element(text: &str) -> ArrayItem<'_> {
        ArrayItem::Element(Cow::Borrowed(text))
    }

    #[test]
    fn arrays_have_dimensions_nulls_and_other_first_indexes() {
        use ArrayItem::{Close, Null, Open};
        assert_eq!(items("{}").unwrap(), [Open, Close]);
        let nested = [
            Open,
            Open,
            element("1"),
            Null,
            Close,
            Open,
            element("NULL"),
            element(""),
            Close,
            Close,
        ];
        assert_eq!(
            items(r#"[0:1][2:3]={{1,NULL},{"NULL",""}}"#).unwrap(),
            nested
        );
        for wrong in ["1", "{1", "{\"1}", "{1}2"] {
            assert_eq!(items(wrong), Err(INVALID), "{wrong}");
        }
    }

    /// Writes an array as PostgreSQL does, but with quotes around all elements.
    fn quoted(elements: &[Option<String>]) -> String {
        let elements = elements.iter().map(|element| match element {
            Some(text) => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
            None => "NULL".to_owned(),
        });
        format!("{{{}}}", elements.collect::<Vec<_>>().join(","))
    }

    proptest! {
        #[test]
        fn array_elements_are_parsed(elements: Vec<Option<String>>) {
            let text = quoted(&elements);
            let found = items(&text).unwrap();
            let expected = elements.iter().map(|element| match element {
                Some(text) => ArrayItem::Element(Cow::Borrowed(text.as_str())),
                None => ArrayItem::Null,
            });
            prop_assert_eq!(&found[1..found.len() - 1], expected.collect::<Vec<_>>());
        }

        #[test]
        fn arbitrary_input_causes_no_panic(text in "[\\[\\]{}\",\\\\=a]{0,30}") {
            let _ = items(&text);
        }
    }
}
