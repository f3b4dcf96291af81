//! Lines, blocks and indentation.

#[derive(Default)]
pub(super) struct Page {
    text: String,
    depth: usize,
    /// Whether the next line starts a section.
    is_section_due: bool,
}

impl Page {
    pub(super) fn into_text(self) -> String {
        self.text
    }

    /// Puts an empty line between what the block has so far and what follows, if there are both.
    pub(super) fn section(&mut self) {
        self.is_section_due = true;
    }

    pub(super) fn line(&mut self, lines: &str) {
        if self.is_block_empty() {
            self.text.push('\n');
        } else if self.is_section_due {
            self.indent(self.depth.saturating_sub(1));
            self.text.push('\n');
        }
        self.is_section_due = false;
        for line in lines.split('\n') {
            self.indent(self.depth);
            self.text.push_str(line);
            self.text.push('\n');
        }
    }

    pub(super) fn open(&mut self, header: &str) {
        self.line(&format!("{header} {{"));
        // An empty block ends on the same line.
        self.text.pop();
        self.depth += 1;
    }

    pub(super) fn close(&mut self) {
        self.close_with("}");
    }

    pub(super) fn close_with(&mut self, end: &str) {
        self.depth -= 1;
        self.is_section_due = false;
        if !self.is_block_empty() {
            self.indent(self.depth);
        }
        self.text.push_str(end);
        self.text.push('\n');
    }

    fn is_block_empty(&self) -> bool {
        self.text.ends_with('{')
    }

    fn indent(&mut self, depth: usize) {
        self.text.extend(std::iter::repeat_n("  ", depth));
    }
}
