//! Shows the findings and the progress of an import.

use std::time::{Duration, Instant};

use flotilla_import::{Finding, Observer, Progress};

use crate::Output;
use crate::output::one_line;

/// Time between two lines of progress if stderr is not a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Reporter<'a> {
    output: &'a mut Output,
    describe: fn(Progress) -> String,
    /// The last line for a log, and its time.
    logged: (Option<Progress>, Instant),
}

impl<'a> Reporter<'a> {
    pub(super) fn new(output: &'a mut Output, describe: fn(Progress) -> String) -> Self {
        Self {
            output,
            describe,
            logged: (None, Instant::now()),
        }
    }
}

impl Observer for Reporter<'_> {
    fn note(&mut self, text: &str) {
        self.output.clear_progress();
        self.output.note(one_line(text));
    }

    fn findings(&mut self, findings: &[Finding]) {
        for finding in findings {
            self.note(&line_of(finding));
        }
    }

    fn progress(&mut self, progress: Progress) {
        let (logged, logged_at) = self.logged;
        if self.output.can_show_progress(false) {
            self.output.progress((self.describe)(progress));
        } else if logged != Some(progress) && logged_at.elapsed() >= LOG_INTERVAL {
            self.output.note((self.describe)(progress));
            self.logged = (Some(progress), Instant::now());
        }
    }
}

pub(super) fn line_of(finding: &Finding) -> String {
    format!("{}: {}", finding.level.as_str(), one_line(&finding.message))
}

pub(super) fn copied(progress: Progress) -> String {
    let mebibytes = progress.bytes as f64 / f64::from(1 << 20);
    let remark = if progress.is_failing {
        " or more (retrying)"
    } else {
        ""
    };
    format!(
        "copied: records: {}, MiB: {mebibytes:.1}, lag: {}{remark}",
        progress.records, progress.lag
    )
}

pub(super) fn compared(progress: Progress) -> String {
    format!("equal records: {}", progress.records)
}
