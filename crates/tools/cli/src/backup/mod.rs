//! `backup` and `restore`: copy topics, records, groups and access rules to a directory and back.
//!
//! The directory has a file of records for each partition, and the catalog, which is written last.

mod catalog;
mod quotas;
mod record_file;
mod restore;
mod save;

use std::time::Instant;

pub(crate) use restore::RestoreArgs;
pub(crate) use restore::run as restore;
pub(crate) use save::BackupArgs;
pub(crate) use save::run as save;

use flotilla_client::TopicName;
use serde::Serialize;

use self::catalog::Gaps;
use crate::error::CommandError;
use crate::output::{Output, OutputFormat};

/// What has been copied so far.
struct Progress<'a> {
    output: &'a mut Output,
    topics: usize,
    records: u64,
    shown_at: Instant,
    gaps: Gaps,
}

impl<'a> Progress<'a> {
    fn new(output: &'a mut Output) -> Self {
        Self {
            output,
            topics: 0,
            records: 0,
            shown_at: Instant::now(),
            gaps: Gaps::default(),
        }
    }

    fn add(&mut self, topic: &TopicName, records: usize) {
        self.records += records as u64;
        if self.output.can_show_progress(false)
            && self.shown_at.elapsed() >= Output::PROGRESS_INTERVAL
        {
            self.shown_at = Instant::now();
            self.output.progress(format_args!(
                "{} records, now of topic {topic}",
                self.records
            ));
        }
    }

    fn finish(self, result: &str, format: OutputFormat) -> Result<(), CommandError> {
        let Self {
            output,
            topics,
            records,
            gaps,
            ..
        } = self;
        output.clear_progress();
        gaps.warn(output);
        let mut remark = String::new();
        if gaps.may_be_behind.is_some() {
            remark += "; made without a majority, may be behind";
        }
        if !gaps.unread.is_empty() {
            remark += "; incomplete";
        }
        match format {
            OutputFormat::Table => output.line(format_args!(
                "{result}: topics: {topics}, records: {records}{remark}"
            )),
            OutputFormat::Json => output.json(&Summary {
                records,
                result,
                topics,
                gaps,
            }),
        }
    }
}

#[derive(Serialize)]
struct Summary<'a> {
    records: u64,
    result: &'a str,
    topics: usize,
    #[serde(flatten)]
    gaps: Gaps,
}

/// Runs file operations while the client continues to send and receive.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work)
        .await
        .expect("invariant: file operations do not panic")
}
