//! Reads the options of one transformation or predicate.

use crate::reader::Reader;

/// Methods that return `None` have reported an error, or the node has yet to insert a part of the value.
pub(super) struct Options<'a> {
    pub(super) reader: &'a mut Reader,
    /// As in `transforms.unwrap.`.
    pub(super) prefix: String,
}

impl Options<'_> {
    pub(super) fn property(&self, option: &str) -> String {
        format!("{}{option}", self.prefix)
    }

    pub(super) fn error(&mut self, option: &str, message: impl Into<String>) {
        let property = self.property(option);
        self.reader.error(property, message);
    }

    pub(super) fn is_given(&self, option: &str) -> bool {
        self.reader.given(&self.property(option)).is_some()
    }

    pub(super) fn text(&self, option: &str) -> Option<String> {
        self.reader.known(&self.property(option)).map(str::to_owned)
    }

    /// For the few options whose value can be the empty string.
    pub(super) fn is_empty(&self, option: &str) -> bool {
        self.reader.is_empty(&self.property(option))
    }

    pub(super) fn required(&mut self, option: &str) -> Option<String> {
        if !self.is_given(option) {
            self.error(option, "is required");
        }
        self.text(option)
    }

    pub(super) fn required_or_empty(&mut self, option: &str) -> Option<String> {
        match self.is_empty(option) {
            true => Some(String::new()),
            false => self.required(option),
        }
    }

    pub(super) fn list(&self, option: &str) -> Vec<String> {
        self.reader.list(&self.property(option))
    }

    pub(super) fn required_list(&mut self, option: &str) -> Option<Vec<String>> {
        self.required(option)?;
        let list = self.list(option);
        if list.is_empty() {
            self.error(option, "is an empty list");
        }
        Some(list)
    }

    /// One of the values, in any case.
    pub(super) fn choice(&mut self, option: &str, values: &[&'static str]) -> Option<&'static str> {
        let text = self.text(option)?;
        let chosen = values
            .iter()
            .find(|value| value.eq_ignore_ascii_case(&text));
        if chosen.is_none() {
            self.error(option, format!("`{text}` is none of {}", values.join(", ")));
        }
        chosen.copied()
    }

    pub(super) fn flag(&mut self, option: &str) -> Option<bool> {
        let chosen = self.choice(option, &["true", "false"]);
        chosen.map(|chosen| chosen == "true")
    }
}
