//! The cluster whose records are saved.

use flotilla_protocol::v1;
use futures::future::BoxFuture;

use crate::{ArchiveError, ArchivedBatch};

pub trait Source: Sync {
    /// Its errors are [`ArchiveError::Source`].
    fn read(
        &self,
        request: v1::ReadStoredRequest,
    ) -> BoxFuture<'_, Result<v1::ReadStoredResponse, ArchiveError>>;
}

/// The verified batches of one read, and the rest of its response. It always advances.
pub(crate) async fn read_batches(
    source: &dyn Source,
    request: v1::ReadStoredRequest,
) -> Result<(Vec<ArchivedBatch>, v1::ReadStoredResponse), ArchiveError> {
    let offset = request.offset;
    let mut read = source.read(request).await?;
    if read.next_offset <= offset {
        let problem = format!("a read at offset {offset} does not advance");
        return Err(ArchiveError::Source(problem));
    }
    let batches = read.batches.drain(..).map(ArchivedBatch::from_message);
    let batches: Result<_, _> = batches.collect();
    let batches = batches.map_err(|error| ArchiveError::Source(error.to_string()))?;
    Ok((batches, read))
}
