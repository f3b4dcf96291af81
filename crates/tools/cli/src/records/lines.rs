//! Reads the lines of a file or of stdin on a separate thread.

use std::io::{ErrorKind, Read};
use std::thread;

use bytes::{Bytes, BytesMut};
use tokio::sync::mpsc;

use super::marked_input::MarkedInput;
use crate::error::{CommandError, InputError};

/// Maximum length of a line. A line of JSON can be larger than its record.
const LINE_BYTES_MAX: usize = 32 << 20;
const CHUNK_BYTES: usize = 64 << 10;
/// Maximum number of chunks that are not yet split into lines.
const QUEUE_MAX: usize = 16;

/// Splits the input at line ends of Unix or Windows, which are removed. The last line does not need a line end. A
/// byte-order mark at the beginning is removed. Input with a byte-order mark of UTF-16 is converted to UTF-8.
pub(super) struct Lines {
    /// The name of the input, for messages.
    name: String,
    chunks: mpsc::Receiver<std::io::Result<Bytes>>,
    /// Data that was read and not yet returned.
    rest: BytesMut,
    /// The number of bytes at the beginning of `rest` that are known to contain no line feed.
    scanned: usize,
    lines_read: u64,
    has_ended: bool,
    skips_blank_lines: bool,
}

/// A line and its number, from 1.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) number: u64,
    pub(super) bytes: Bytes,
}

impl Lines {
    /// Starts reading.
    ///
    /// The thread ends at the end of the input, or at the next chunk after the receiver was dropped. Nothing waits for
    /// the thread, because a read from a terminal cannot be cancelled.
    pub(super) fn start(input: Box<dyn Read + Send>, name: &str) -> Result<Self, CommandError> {
        let (sender, chunks) = mpsc::channel(QUEUE_MAX);
        let reader = thread::Builder::new().name("input".to_owned());
        let spawned = reader.spawn(move || read_chunks(input, &sender));
        spawned.map_err(|source| CommandError::Read {
            name: name.to_owned(),
            source,
        })?;
        Ok(Self {
            name: name.to_owned(),
            chunks,
            rest: BytesMut::new(),
            scanned: 0,
            lines_read: 0,
            has_ended: false,
            skips_blank_lines: false,
        })
    }

    pub(super) fn skip_blank_lines(&mut self) {
        self.skips_blank_lines = true;
    }

    /// The next line, `None` at the end. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<Line>, CommandError> {
        loop {
            if let Some(line) = self.take_line() {
                if self.skips_blank_lines && line.bytes.trim_ascii().is_empty() {
                    continue;
                }
                return Ok(Some(line));
            }
            if self.rest.len() > LINE_BYTES_MAX {
                return Err(CommandError::Input {
                    line: self.lines_read + 1,
                    source: InputError::TooLong {
                        bytes_max: LINE_BYTES_MAX,
                    },
                });
            }
            if self.has_ended {
                return Ok(None);
            }
            match self.chunks.recv().await {
                Some(Ok(chunk)) => self.rest.extend_from_slice(&chunk),
                Some(Err(source)) => {
                    let name = self.name.clone();
                    return Err(CommandError::Read { name, source });
                }
                None => self.has_ended = true,
            }
        }
    }

    fn take_line(&mut self) -> Option<Line> {
        let unscanned = &self.rest[self.scanned..];
        let bytes = match unscanned.iter().position(|byte| *byte == b'\n') {
            Some(at) => {
                let mut line = self.rest.split_to(self.scanned + at + 1);
                let end = if line.ends_with(b"\r\n") { 2 } else { 1 };
                line.truncate(line.len() - end);
                line
            }
            None if self.has_ended && !self.rest.is_empty() => self.rest.split(),
            None => {
                self.scanned = self.rest.len();
                return None;
            }
        };
        self.scanned = 0;
        self.lines_read += 1;
        Some(Line {
            number: self.lines_read,
            bytes: bytes.freeze(),
        })
    }
}

fn read_chunks(input: Box<dyn Read + Send>, chunks: &mpsc::Sender<std::io::Result<Bytes>>) {
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut input = MarkedInput::new(input);
    loop {
        let read = match input.read(&mut chunk) {
            Ok(bytes) if bytes.is_empty() => return,
            Ok(bytes) => Ok(bytes),
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => Err(error),
        };
        let is_last = read.is_err();
        if chunks.blocking_send(read).is_err() || is_last {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{self, Cursor};

    use super::*;

    /// Gives a byte at a time and then fails.
    struct Broken(Cursor<&'static [u8]>);

    impl Read for Broken {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            match self.0.read(&mut buffer[..1])? {
                0 => Err(ErrorKind::TimedOut.into()),
                count => Ok(count),
            }
        }
    }

    async fn all(input: impl Read + Send + 'static) -> Vec<(u64, Vec<u8>)> {
        let mut lines = Lines::start(Box::new(input), "input").unwrap();
        let mut all = Vec::new();
        while let Some(line) = lines.next().await.unwrap() {
            all.push((line.number, line.bytes.to_vec()));
        }
        all
    }

    #[tokio::test]
    async fn lines_are_numbered_and_the_last_one_needs_no_line_feed() {
        let lines = all(Cursor::new(b"a\n\r\nb\r\r\nc\r")).await;
        let expected: [(u64, &[u8]); 4] = [(1, b"a"), (2, b""), (3, b"b\r"), (4, b"c\r")];
        assert_eq!(
            lines,
            expected.map(|(number, line)| (number, line.to_vec()))
        );
        assert!(all(Cursor::new(b"")).await.is_empty());
    }

    #[tokio::test]
    async fn lines_longer_than_a_chunk_stay_whole() {
        let long = vec![b'x'; 3 * CHUNK_BYTES + 5];
        let mut input = long.clone();
        input.push(b'\n');
        input.extend_from_slice(&long);
        assert_eq!(
            all(Cursor::new(input)).await,
            [(1, long.clone()), (2, long)]
        );
    }

    #[tokio::test]
    async fn an_endless_line_is_refused_with_its_number() {
        let endless = Cursor::new(b"first\n").chain(io::repeat(b'x'));
        let mut lines = Lines::start(Box::new(endless), "input").unwrap();
        assert_eq!(lines.next().await.unwrap().unwrap().number, 1);
        let error = lines.next().await.unwrap_err();
        assert!(matches!(error, CommandError::Input { line: 2, .. }));
    }

    #[tokio::test]
    async fn a_read_error_comes_after_the_lines_before_it() {
        let broken = Broken(Cursor::new(b"a\nb"));
        let mut lines = Lines::start(Box::new(broken), "pipe").unwrap();
        assert_eq!(lines.next().await.unwrap().unwrap().number, 1);
        let error = lines.next().await.unwrap_err();
        assert_eq!(error.message(), "cannot read pipe: timed out");
    }
}
