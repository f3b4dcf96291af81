//! Reads a large request with memory from the budget of the node.

use std::io;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use flotilla_net::ConnectionHandle;
use flotilla_net::memory::budget;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::error::Elapsed;
use tokio::time::timeout;

/// Smaller requests never wait. Heartbeats and nearly all requests of administrators are among them.
pub(super) const LARGE_BYTES: usize = 8 << 10;
/// A smaller request may wait long for its response, even while memory is short.
const ORDINARY_BYTES: usize = 64 << 10;
/// The first field of a produce request.
const PRODUCE_KEY: [u8; 2] = [0, 0];

/// Reads a request of `length` bytes whose beginning is in `received`. Its memory is counted until the last slice of it is
/// dropped. The time for which it waits for memory does not count towards the timeout. `None` at the end of the stream.
pub(super) async fn read(
    stream: &mut (impl AsyncRead + Unpin),
    received: &mut BytesMut,
    length: usize,
    unfinished_timeout: Duration,
) -> Result<io::Result<Option<Bytes>>, Elapsed> {
    let connection = ConnectionHandle::current();
    let mut lease = budget().requests.reserve(length, connection.as_ref()).await;
    lease.settle(length);
    // The buffer of the connection would keep this size while the client is idle.
    let mut request = BytesMut::with_capacity(length + 1);
    request.put(received.split_to(length.min(received.len())));
    let reading = async move {
        while request.len() < length {
            // A read that does not fill its buffer shows that the socket is empty, which saves the next system call.
            let missing = length + 1 - request.len();
            if stream.read_buf(&mut (&mut request).limit(missing)).await? == 0 {
                return Ok(None);
            }
        }
        received.extend_from_slice(&request[length..]);
        request.truncate(length);
        // A produce request waits for the disks now. The client decides how long other requests wait.
        if request.starts_with(&PRODUCE_KEY) || length < ORDINARY_BYTES {
            lease.detach();
        }
        Ok(Some(lease.attach(request.freeze())))
    };
    timeout(unfinished_timeout, reading).await
}
