//! Transfers between real files and sockets.

use std::io::{ErrorKind, Read};
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;

use crate::{FileBytes, LentFile, Part, Pipe, Transfer, TransferError};

/// More than a pipe holds.
const STORED_BYTES: usize = 2_500_000;

struct Message {
    file: Arc<std::fs::File>,
    parts: Vec<Part>,
    expected: Vec<u8>,
    faults: Arc<AtomicUsize>,
}

/// A head in memory, and two ranges of a file that do not begin at a page.
fn message() -> Message {
    let stored: Vec<u8> = (0..STORED_BYTES).map(|at| (at % 251) as u8).collect();
    let file = Arc::new(tempfile::tempfile().unwrap());
    file.write_all_at(&stored, 0).unwrap();
    let faults = Arc::new(AtomicUsize::new(0));
    let mut parts = vec![Part::Memory(Bytes::from_static(b"head"))];
    let mut expected = b"head".to_vec();
    for range in [7..100_000, 100_100..STORED_BYTES] {
        let faults = Arc::clone(&faults);
        expected.extend(&stored[range.clone()]);
        parts.push(Part::File(FileBytes {
            file: LentFile::new(Arc::clone(&file)).unwrap(),
            range: range.start as u64..range.end as u64,
            checksum_before: 9,
            checksum: crc32c::crc32c_append(9, &stored[range]),
            on_fault: Box::new(move |_| {
                faults.fetch_add(1, Ordering::Relaxed);
            }),
        }));
    }
    Message {
        file,
        parts,
        expected,
        faults,
    }
}

/// Returns what has arrived, and the error that has ended the transfer.
fn transfer(parts: Vec<Part>) -> (Vec<u8>, Option<TransferError>) {
    let (socket, mut receiver) = UnixStream::pair().unwrap();
    socket.set_nonblocking(true).unwrap();
    receiver.set_nonblocking(true).unwrap();
    let mut transfer = Transfer::new(Pipe::open().unwrap(), parts);
    let mut received = Vec::new();
    while !transfer.is_complete() {
        transfer = match transfer.fill() {
            Ok(filled) => filled,
            Err(error) => return (received, Some(error)),
        };
        while transfer.has_queued() {
            transfer.send(socket.as_fd()).unwrap();
            let emptied = receiver.read_to_end(&mut received).unwrap_err();
            assert_eq!(emptied.kind(), ErrorKind::WouldBlock);
        }
    }
    (received, None)
}

#[test]
fn parts_arrive_in_order() {
    let message = message();
    let (received, error) = transfer(message.parts);
    assert!(error.is_none(), "{error:?}");
    assert!(received == message.expected);
    assert_eq!(message.faults.load(Ordering::Relaxed), 0);
}

#[test]
fn message_with_a_flipped_bit_stays_incomplete() {
    for position in [7, 99_999, 100_100, 1_500_000, STORED_BYTES - 1] {
        let message = message();
        let flipped = (position % 251) as u8 ^ 4;
        message
            .file
            .write_all_at(&[flipped], position as u64)
            .unwrap();
        let (received, error) = transfer(message.parts);
        assert!(matches!(error, Some(TransferError::Checksum)), "{position}");
        assert!(received.len() < message.expected.len(), "{position}");
        assert_eq!(message.faults.load(Ordering::Relaxed), 1);
    }
}

#[test]
fn shortened_file_is_a_fault() {
    let message = message();
    message.file.set_len(2_000_000).unwrap();
    let (_, error) = transfer(message.parts);
    assert!(matches!(error, Some(TransferError::Io(_))), "{error:?}");
    assert_eq!(message.faults.load(Ordering::Relaxed), 1);
}
