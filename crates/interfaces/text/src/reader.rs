//! Reads commands from a connection.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::timeout;

use crate::config::TextConfig;
use crate::error::TextError;
use crate::framing::{Framing, Input};
use crate::payload_memory::PayloadMemory;

/// The client has sent all extra bytes behind a payload when none arrives for this time.
const SURPLUS_TIMEOUT: Duration = Duration::from_millis(50);

pub(crate) struct CommandReader<'a, R> {
    source: R,
    framing: Framing<'a>,
    memory: PayloadMemory,
    ended: bool,
}

impl<'a, R: AsyncRead + Unpin> CommandReader<'a, R> {
    pub(crate) fn new(source: R, config: &'a TextConfig) -> Self {
        Self {
            source,
            framing: Framing::new(config),
            memory: PayloadMemory::default(),
            ended: false,
        }
    }

    /// The next input. `None` if data was received, but the input is not yet complete. `all_responded` means that the
    /// client has received the responses to all commands. Cancel safe.
    pub(crate) async fn next(&mut self, all_responded: bool) -> io::Result<Option<Input>> {
        if let Some(input) = self.framing.next(self.ended) {
            return Ok(Some(self.memory.attach(input)));
        }
        if self.ended {
            return Ok(Some(Input::Ended));
        }
        if all_responded {
            self.framing.on_all_responded();
        }
        self.memory.reserve(self.framing.payload_bytes()).await;
        let has_refusal = self.framing.has_refusal();
        let reading = self.source.read_buf(self.framing.room());
        let read = if has_refusal {
            match timeout(SURPLUS_TIMEOUT, reading).await {
                Ok(read) => read?,
                Err(_) => return Ok(self.framing.take_refusal()),
            }
        } else {
            reading.await?
        };
        self.ended = read == 0;
        let input = self.framing.next(self.ended);
        Ok(input.map(|input| self.memory.attach(input)))
    }

    pub(crate) fn needs_token(&self) -> bool {
        self.framing.needs_token
    }

    pub(crate) fn set_needs_token(&mut self, needs_token: bool) {
        self.framing.needs_token = needs_token;
    }

    pub(crate) fn is_unfinished(&self) -> bool {
        self.framing.is_unfinished()
    }

    /// See [`Framing::take_unreported`].
    pub(crate) fn take_unreported(&mut self) -> Option<TextError> {
        self.framing.take_unreported()
    }

    /// Reads and discards up to `bytes_max` bytes. If a connection is closed with unread data, the client can lose the
    /// last response.
    pub(crate) async fn discard_remaining(&mut self, bytes_max: usize) -> io::Result<()> {
        let mut discarded = 0;
        let mut bytes = Vec::with_capacity(4 << 10);
        while !self.ended && discarded < bytes_max {
            bytes.clear();
            let read = self.source.read_buf(&mut bytes).await?;
            discarded += read;
            self.ended = read == 0;
        }
        Ok(())
    }
}
