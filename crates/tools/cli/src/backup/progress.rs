//! The progress and the summary of a backup or a restore.

use std::fmt::Display;
use std::time::Instant;

use flotilla_archive::Damage;
use flotilla_client::TopicName;
use serde::{Deserialize, Serialize};

use crate::Exit;
use crate::error::CommandError;
use crate::output::{Output, OutputFormat};

/// What a backup may lack. Releases that do not know these fields ignore them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Gaps {
    /// Why newer records and changes may be missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub may_be_behind: Option<String>,
    /// What could not be read. Such a partition has the records that were read before the error, usually none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<String>,
}

impl Gaps {
    /// Leaves out the partitions of other topics. No names mean all topics.
    pub(super) fn limit_to(&mut self, topics: &[TopicName]) {
        self.unread.retain(|part| {
            let named = part
                .split_once("partition ")
                .and_then(|(_, rest)| rest.split_once('/'));
            let is_chosen =
                |(name, _): (&str, &str)| topics.iter().any(|topic| topic.as_str() == name);
            topics.is_empty() || named.is_none_or(is_chosen)
        });
    }

    pub(super) fn warn(&self, output: &mut Output) {
        if let Some(reason) = &self.may_be_behind {
            output.note(format_args!(
                "warning: the backup was read from copies, and may lack the newest records and changes: {reason}"
            ));
        }
        for part in &self.unread {
            output.note(format_args!("warning: the backup lacks {part}"));
        }
    }
}

/// What has been copied so far.
pub(super) struct Progress<'a> {
    pub(super) output: &'a mut Output,
    pub(super) topics: usize,
    pub(super) records: u64,
    shown_at: Instant,
    pub(super) gaps: Gaps,
    /// What a restore could not read from the archive.
    pub(super) damage: Vec<Damage>,
}

impl<'a> Progress<'a> {
    pub(super) fn new(output: &'a mut Output) -> Self {
        Self {
            output,
            topics: 0,
            records: 0,
            shown_at: Instant::now(),
            gaps: Gaps::default(),
            damage: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, topic: impl Display, records: usize) {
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

    /// The exit code says whether something is missing.
    pub(super) fn finish(self, result: &str, format: OutputFormat) -> Result<Exit, CommandError> {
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
        let mut exit = Exit::Done;
        if !gaps.unread.is_empty() {
            remark += "; incomplete";
            exit = Exit::Partial;
        }
        let printed = match format {
            OutputFormat::Table => output.line(format_args!(
                "{result}: topics: {topics}, records: {records}{remark}"
            )),
            OutputFormat::Json => output.json(&Summary {
                records,
                result,
                topics,
                gaps,
            }),
        };
        printed.map(|()| exit)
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
