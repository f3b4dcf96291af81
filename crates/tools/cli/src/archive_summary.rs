//! The lines about the archive in `archive status` and `topic describe`.

use flotilla_client::admin::ArchiveDescription;

use crate::Output;
use crate::error::CommandError;
use crate::output::{Table, time_text_in_seconds};

pub(crate) fn print_partitions(
    archive: &ArchiveDescription,
    output: &mut Output,
) -> Result<(), CommandError> {
    output.line(summary(archive))?;
    if archive.partitions.is_empty() {
        return Ok(());
    }
    let mut table = Table::new([
        "PARTITION",
        "ARCHIVE START",
        "ARCHIVE END",
        "LOCAL START",
        "ARCHIVED BYTES",
    ]);
    for archived in &archive.partitions {
        table.row([
            archived.partition.to_string(),
            archived.start.to_string(),
            archived.end.to_string(),
            archived.local_start.to_string(),
            archived.archived_bytes.to_string(),
        ]);
    }
    output.line(table)
}

pub(crate) fn summary(archive: &ArchiveDescription) -> String {
    let state = archive.state.as_str();
    let time = archive.last_point_at.and_then(time_text_in_seconds);
    let age = archive
        .last_point_age
        .map(|age| format!(" ({} s ago)", age.as_secs()));
    match time {
        Some(time) => format!(
            "archive: {state}, last recovery point at {time}{}",
            age.unwrap_or_default()
        ),
        None => format!("archive: {state}, no recovery point is known"),
    }
}
