//! What readers of the archive tell its writer. They may have no other way to reach it.
//!
//! No point refers to a report, and each one replaces the last one of its sender.

use futures::TryStreamExt;

use crate::{ArchiveError, ArchiveStore, ReaderReport};

const FOLDER: &str = "reports";
/// Further objects in the folder, and larger ones, are ignored.
const REPORTS_MAX: usize = 32;
const REPORT_BYTES_MAX: u64 = 1 << 20;

fn key(standby: u64) -> String {
    format!("{FOLDER}/{standby:016x}")
}

pub async fn write(store: &ArchiveStore, report: &ReaderReport) -> Result<(), ArchiveError> {
    store
        .put(&key(report.standby), vec![report.to_bytes()])
        .await
}

/// The last report of a sender. `None` if there is none, or if it is damaged.
pub async fn read(
    store: &ArchiveStore,
    standby: u64,
) -> Result<Option<ReaderReport>, ArchiveError> {
    match store.get(&key(standby), None, futures::future::ok).await {
        Ok(bytes) => {
            Ok(ReaderReport::from_bytes(&bytes).filter(|report| report.standby == standby))
        }
        Err(error) if error.is_loss() => Ok(None),
        Err(error) => Err(error),
    }
}

pub async fn read_all(store: &ArchiveStore) -> Result<Vec<ReaderReport>, ArchiveError> {
    let listed = store.retry(|| store.list(FOLDER, None).try_collect::<Vec<_>>());
    let senders = listed.await?.into_iter().filter_map(|object| {
        let name = object.key.strip_prefix(FOLDER)?.strip_prefix('/')?;
        let standby = u64::from_str_radix(name, 16).ok()?;
        (object.bytes <= REPORT_BYTES_MAX).then_some(standby)
    });
    let mut reports = Vec::new();
    for standby in senders.take(REPORTS_MAX).collect::<Vec<_>>() {
        reports.extend(read(store, standby).await?);
    }
    Ok(reports)
}

pub async fn delete(store: &ArchiveStore, standby: u64) -> Result<(), ArchiveError> {
    store.delete(&[key(standby)]).await
}
