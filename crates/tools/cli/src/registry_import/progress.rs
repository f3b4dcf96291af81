//! The progress line of an import.

use std::time::Instant;

use crate::Output;

pub(super) struct Progress<'a> {
    pub(super) output: &'a mut Output,
    shown_at: Instant,
}

impl<'a> Progress<'a> {
    pub(super) fn new(output: &'a mut Output) -> Self {
        Self {
            output,
            shown_at: Instant::now(),
        }
    }

    pub(super) fn show(&mut self, what: &str, done: usize, total: usize) {
        if self.output.can_show_progress(false)
            && self.shown_at.elapsed() >= Output::PROGRESS_INTERVAL
        {
            self.shown_at = Instant::now();
            self.output
                .progress(format_args!("{done} of {total} {what}"));
        }
    }
}
