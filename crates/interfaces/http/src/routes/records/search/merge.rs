//! Merges the records that the scans of all partitions find.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::Instant;

use super::conditions::FoundRecordBody;
use super::scan::{Scan, Source};
use crate::problem::Problem;

/// No further window is read after this time, or while the scans hold this many bytes.
const WORK_TIMEOUT: Duration = Duration::from_millis(500);
const HELD_BYTES_MAX: usize = 16 << 20;
/// Records that were found are returned after this time.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(150);
const CONCURRENT_MAX: usize = 16;

/// The next records. A record is returned only when every other partition has been searched up to its time.
pub(super) async fn find(
    source: &Source,
    scans: &mut [Scan],
) -> Result<Vec<FoundRecordBody>, Problem> {
    let share = source.limit.div_ceil(scans.len().max(1));
    let open = scans.iter_mut().filter(|scan| scan.remaining() > 0);
    let first: Vec<_> = open.map(|scan| scan.advance(source, share)).collect();
    stream::iter(first)
        .buffer_unordered(CONCURRENT_MAX)
        .try_collect::<()>()
        .await?;
    let (began, mut records) = (Instant::now(), Vec::new());
    while records.len() < source.limit {
        let open = (0..scans.len()).filter(|at| scans[*at].remaining() > 0);
        let Some(next) = open.min_by_key(|at| scans[*at].rank()) else {
            break;
        };
        if let Some(record) = scans[next].take_hit() {
            records.push(record);
            continue;
        }
        let timeout = if records.is_empty() {
            WORK_TIMEOUT
        } else {
            RESPONSE_TIMEOUT
        };
        let held_bytes: usize = scans.iter().map(Scan::held_bytes).sum();
        if began.elapsed() >= timeout || held_bytes >= HELD_BYTES_MAX {
            break;
        }
        scans[next]
            .advance(source, source.limit - records.len())
            .await?;
    }
    Ok(records)
}
