//! Splits the received data into commands and payloads. This module performs no I/O.
//!
//! ```text
//!             ┌──────────────── a line that is no PUB ───────────────┐
//!             ▼                                                      │
//!           Line ── PUB ──► Payload ── all bytes ──► AfterPayload ── a line end, or a verb
//!             ▲                │ refused                 │
//!             │                └──► ThrownAway ──────────┤
//!             ├── a line end, or a verb ── AfterSurplus ◄──┘ anything else: one byte is skipped
//!             │                               │
//!             └─── a line end ── RestOfLine ◄─┘ anything else
//! ```
//!
//! A payload is refused if it is followed by anything but a line end or a command, because its size is then wrong. A
//! complete payload with nothing behind it is accepted at once, because the client can wait for the response. If more of
//! it arrives later, the next command is refused instead. Either way, each command has one response. Otherwise the result
//! does not depend on how the data was divided into packets.

use bytes::{Buf, Bytes, BytesMut};
use flotilla_client::ErrorCode;
use flotilla_net::limits::UNAUTHENTICATED_BYTES_MAX;

use crate::command::{self, Command, Follows, Line, Publish, Verb};
use crate::config::{DISCARDED_BYTES_MAX, TOKEN_LINE_BYTES_MAX, TextConfig};
use crate::error::{TextCode, TextError};
use crate::foreign::Foreign;

/// Buffer space for the next read.
const READ_BYTES: usize = 8 << 10;
/// Buffer space for the next read within a large payload.
const LARGE_READ_BYTES: usize = 64 << 10;

/// An input from the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Input {
    Publish(Publish, Bytes),
    Command(Command),
    /// An input that is refused with an error. The next command can be read.
    Refused(Option<Verb>, TextError),
    /// An error after which the start of the next command is unknown. This is the last input.
    Broken(TextError),
    /// The end of the data. This is the last input.
    Ended,
}

pub(crate) struct Framing<'a> {
    config: &'a TextConfig,
    buffer: BytesMut,
    /// The number of bytes at the beginning of the buffer that are known to contain no line end.
    searched: usize,
    state: State,
    /// The error for a payload that is followed by extra bytes. It is returned when they end or pause, because a client
    /// that has its response can send the next command, which must not be skipped with them.
    refusal: Option<TextError>,
    /// The size of an accepted payload, after which extra bytes arrived. The client does not know it yet.
    unreported: Option<u64>,
    /// Whether no command was parsed yet. The client may use another protocol.
    is_first: bool,
    /// While it is set, large payloads are not kept.
    pub(crate) needs_token: bool,
}

enum State {
    Line,
    Payload(Publish, usize),
    /// The payload of a refused command, with the number of remaining bytes.
    Discarding {
        refusal: (Verb, TextError),
        size: u64,
        left: u64,
    },
    /// After a payload. Only a line end or a verb can follow. Contains the size if the payload was accepted.
    AfterPayload(Option<u64>),
    /// After one extra byte behind a payload, which was skipped. A size that is too small by one is a common mistake,
    /// and the next command can follow immediately.
    AfterSurplus,
    /// Within further extra bytes behind a payload.
    RestOfLine,
    Closed,
}

/// The data after a payload.
enum Behind {
    /// A line end of this length.
    LineEnd(usize),
    Command,
    /// Nothing, or the beginning of a line end or a command.
    Undecided,
    /// More of the payload.
    Surplus,
}

/// The result of one step.
enum Step {
    Done(Input),
    /// The state has changed.
    GoOn,
    NeedsMore,
}

impl<'a> Framing<'a> {
    pub(crate) fn new(config: &'a TextConfig) -> Self {
        Self {
            config,
            buffer: BytesMut::new(),
            searched: 0,
            state: State::Line,
            refusal: None,
            unreported: None,
            is_first: true,
            needs_token: false,
        }
    }

    /// The size of the payload that is arriving, if it will be kept.
    pub(crate) const fn payload_bytes(&self) -> Option<usize> {
        match &self.state {
            State::Payload(_, size) => Some(*size),
            _ => None,
        }
    }

    /// The buffer for the next read. It has space for more than the payload, so that extra bytes are read with it.
    pub(crate) fn room(&mut self) -> &mut BytesMut {
        let missing = match &self.state {
            State::Payload(_, size) => size.saturating_sub(self.buffer.len()),
            _ => 0,
        };
        self.buffer
            .reserve(missing.min(LARGE_READ_BYTES) + READ_BYTES);
        &mut self.buffer
    }

    /// The next input. `None` if it is not yet complete. `ended` means that no more data will arrive.
    pub(crate) fn next(&mut self, ended: bool) -> Option<Input> {
        loop {
            if matches!(self.state, State::Line) && self.refusal.is_some() {
                return self.take_refusal();
            }
            let step = match &self.state {
                State::Line => self.take_line(ended),
                State::Payload(..) => self.take_payload(ended),
                State::Discarding { .. } => self.discard(ended),
                State::AfterPayload(accepted) => self.look_behind_payload(*accepted, ended),
                State::AfterSurplus => self.look_behind_surplus(ended),
                State::RestOfLine => self.skip_line(ended),
                State::Closed => Step::NeedsMore,
            };
            match step {
                // The end of the data, which is returned again by the next call.
                Step::Done(_) if self.refusal.is_some() => return self.take_refusal(),
                Step::Done(input) => {
                    let input = self.report_mismatch(input);
                    if matches!(input, Input::Broken(_) | Input::Ended) {
                        self.buffer.clear();
                        self.state = State::Closed;
                    }
                    return Some(input);
                }
                Step::GoOn => {}
                Step::NeedsMore => return None,
            }
        }
    }

    /// The response to a payload that is followed by extra bytes, if no more of them arrive.
    pub(crate) fn take_refusal(&mut self) -> Option<Input> {
        let error = self.refusal.take()?;
        Some(self.report_mismatch(Input::Refused(Some(Verb::Pub), error)))
    }

    pub(crate) fn has_refusal(&self) -> bool {
        self.refusal.is_some()
    }

    /// Refuses a command if the client must learn about an earlier payload that was longer than its size.
    fn report_mismatch(&mut self, input: Input) -> Input {
        let verb = match &input {
            Input::Publish(..) => Some(Verb::Pub),
            Input::Command(command) => Some(command.verb()),
            Input::Refused(verb, _) => *verb,
            Input::Broken(_) | Input::Ended => return input,
        };
        let Some(mut error) = self.take_unreported() else {
            return input;
        };
        if let State::AfterPayload(accepted) = &mut self.state {
            *accepted = None;
        }
        if verb == Some(Verb::Quit) {
            return Input::Broken(error);
        }
        error.text.push_str("; this command was not executed");
        Input::Refused(verb, error)
    }

    /// The error for an earlier payload that was longer than its size, unless the client has already received it.
    pub(crate) fn take_unreported(&mut self) -> Option<TextError> {
        let size = self.unreported.take()?;
        let text = format!(
            "expected={size} an earlier payload had more bytes, of which only the first {size} are stored: count \
             bytes, not characters"
        );
        Some(TextError::new(TextCode::SizeMismatch, text))
    }

    /// Whether the client has sent an incomplete line or payload.
    pub(crate) fn is_unfinished(&self) -> bool {
        match &self.state {
            State::Payload(..) | State::Discarding { .. } => true,
            State::Line | State::AfterPayload(_) => !self.buffer.is_empty(),
            // The extra bytes are already an error, so their end has no timeout.
            State::AfterSurplus | State::RestOfLine | State::Closed => false,
        }
    }

    fn take_line(&mut self, ended: bool) -> Step {
        if let (true, Some(first)) = (self.is_first, self.buffer.first())
            && let Some(foreign) = Foreign::by_first_byte(*first)
        {
            return Step::Done(Input::Broken(foreign.error(self.config)));
        }
        let (length, taken) = match self.find_line_end() {
            Some(end) => (end, end + 1),
            None if ended => (self.buffer.len(), self.buffer.len()),
            // The last byte can be the first half of a line end.
            None if self.buffer.len() > self.line_bytes_max() + 1 => return self.line_too_long(),
            None => return Step::NeedsMore,
        };
        let mut line = self.buffer.get(..length).unwrap_or_default();
        line = line.strip_suffix(b"\r").unwrap_or(line);
        if line.len() > self.line_bytes_max() {
            return self.line_too_long();
        }
        if line.iter().all(|byte| *byte == b' ') {
            self.take(taken);
            return if ended && self.buffer.is_empty() {
                Step::Done(Input::Ended)
            } else {
                Step::GoOn
            };
        }
        if self.is_first
            && let Some(foreign) = Foreign::by_first_line(line)
        {
            return Step::Done(Input::Broken(foreign.error(self.config)));
        }
        self.is_first = false;
        let parsed = command::parse(line);
        self.take(taken);
        match parsed {
            Ok(Line::Command(command)) => Step::Done(Input::Command(command)),
            Ok(Line::Publish(publish)) => self.begin_payload(publish),
            Err(refusal) => match (refusal.follows, refusal.verb) {
                (Follows::Payload(size), Some(verb)) => {
                    self.begin_discarding(verb, refusal.error, size)
                }
                (Follows::Unknown, _) => Step::Done(Input::Broken(refusal.error)),
                (_, verb) => Step::Done(Input::Refused(verb, refusal.error)),
            },
        }
    }

    fn begin_payload(&mut self, publish: Publish) -> Step {
        let max = self.config.payload_bytes_max;
        let size = usize::try_from(publish.size).ok();
        match size.filter(|size| *size <= max) {
            Some(size) if self.needs_token && size > UNAUTHENTICATED_BYTES_MAX => {
                let code = TextCode::Broker(ErrorCode::Unauthenticated);
                let error = TextError::new(
                    code,
                    "no credentials: send AUTH with a token or an API key first; nothing is stored",
                );
                self.begin_discarding(Verb::Pub, error, publish.size)
            }
            Some(size) => {
                self.state = State::Payload(publish, size);
                Step::GoOn
            }
            None => {
                let text =
                    format!("the payload exceeds the limit of {max} bytes; nothing is stored");
                let error = TextError::new(TextCode::TooLarge, text);
                self.begin_discarding(Verb::Pub, error, publish.size)
            }
        }
    }

    fn begin_discarding(&mut self, verb: Verb, mut error: TextError, size: u64) -> Step {
        if size > DISCARDED_BYTES_MAX {
            error.text.push_str("; the connection is closed");
            return Step::Done(Input::Broken(error));
        }
        self.state = State::Discarding {
            refusal: (verb, error),
            size,
            left: size,
        };
        Step::GoOn
    }

    fn take_payload(&mut self, ended: bool) -> Step {
        let State::Payload(_, size) = &self.state else {
            return Step::GoOn;
        };
        let size = *size;
        let Some(payload) = self.buffer.get(..size) else {
            return if ended {
                Step::Done(half_sent(size as u64, self.buffer.len() as u64))
            } else {
                Step::NeedsMore
            };
        };
        // The payload is copied, so that a small payload does not keep the whole read buffer in memory.
        let payload = Bytes::copy_from_slice(payload);
        self.take(size);
        if matches!(behind(&self.buffer, ended), Behind::Surplus) {
            self.take(1);
            self.state = State::AfterSurplus;
            let text = format!(
                "expected={size} more than {size} bytes follow, so the size is wrong; nothing is stored: count bytes, \
                 not characters"
            );
            self.refusal = Some(TextError::new(TextCode::SizeMismatch, text));
            return Step::GoOn;
        }
        if size > LARGE_READ_BYTES {
            // Frees the memory after a large payload, because the connection can be idle afterwards.
            self.buffer = BytesMut::from(self.buffer.as_ref());
        }
        let after = State::AfterPayload(Some(size as u64));
        match std::mem::replace(&mut self.state, after) {
            State::Payload(publish, _) => Step::Done(Input::Publish(publish, payload)),
            _ => Step::GoOn,
        }
    }

    fn discard(&mut self, ended: bool) -> Step {
        let State::Discarding { left, size, .. } = &mut self.state else {
            return Step::GoOn;
        };
        let size = *size;
        let discarded = self.buffer.len().min(*left as usize);
        *left -= discarded as u64;
        let left = *left;
        self.take(discarded);
        match left {
            0 => match std::mem::replace(&mut self.state, State::AfterPayload(None)) {
                State::Discarding { refusal, .. } => {
                    Step::Done(Input::Refused(Some(refusal.0), refusal.1))
                }
                _ => Step::GoOn,
            },
            _ if ended => Step::Done(half_sent(size, size - left)),
            _ => Step::NeedsMore,
        }
    }

    /// The client has received all responses. The next data can be a command, even after extra bytes behind a payload.
    pub(crate) fn on_all_responded(&mut self) {
        if matches!(self.state, State::RestOfLine)
            && self.buffer.is_empty()
            && self.refusal.is_none()
        {
            self.state = State::AfterSurplus;
        }
    }

    fn look_behind_payload(&mut self, accepted: Option<u64>, ended: bool) -> Step {
        self.begin_anew(ended).unwrap_or_else(|| {
            self.take(1);
            self.unreported = accepted;
            self.state = State::AfterSurplus;
            Step::GoOn
        })
    }

    fn look_behind_surplus(&mut self, ended: bool) -> Step {
        self.begin_anew(ended).unwrap_or_else(|| {
            self.state = State::RestOfLine;
            Step::GoOn
        })
    }

    /// Continues with the next line if one can start here. Otherwise returns `None`.
    fn begin_anew(&mut self, ended: bool) -> Option<Step> {
        match behind(&self.buffer, ended) {
            Behind::LineEnd(length) => self.take(length),
            Behind::Command => {}
            Behind::Undecided if ended => return Some(Step::Done(Input::Ended)),
            Behind::Undecided => return Some(Step::NeedsMore),
            Behind::Surplus => return None,
        }
        self.state = State::Line;
        Some(Step::GoOn)
    }

    fn skip_line(&mut self, ended: bool) -> Step {
        match self.find_line_end() {
            Some(end) => {
                self.take(end + 1);
                self.state = State::Line;
                Step::GoOn
            }
            None => {
                self.take(self.buffer.len());
                if ended {
                    Step::Done(Input::Ended)
                } else {
                    Step::NeedsMore
                }
            }
        }
    }

    fn find_line_end(&mut self) -> Option<usize> {
        let unsearched = self.buffer.get(self.searched..).unwrap_or_default();
        match unsearched.iter().position(|byte| *byte == b'\n') {
            Some(at) => Some(self.searched + at),
            None => {
                self.searched = self.buffer.len();
                None
            }
        }
    }

    fn take(&mut self, bytes: usize) {
        self.buffer.advance(bytes);
        self.searched = 0;
    }

    fn line_bytes_max(&self) -> usize {
        let is_token = self
            .buffer
            .get(..5)
            .is_some_and(|begin| begin.eq_ignore_ascii_case(b"AUTH "));
        if is_token {
            TOKEN_LINE_BYTES_MAX.max(self.config.line_bytes_max)
        } else {
            self.config.line_bytes_max
        }
    }

    /// The line can be a `PUB` with a payload, so the start of the next command is unknown.
    fn line_too_long(&self) -> Step {
        let text = format!(
            "the line exceeds the limit of {} bytes; the connection is closed",
            self.line_bytes_max()
        );
        Step::Done(Input::Broken(TextError::new(TextCode::LineTooLong, text)))
    }
}

fn behind(data: &[u8], ended: bool) -> Behind {
    match data {
        [] | [b'\r'] => return Behind::Undecided,
        [b'\n', ..] => return Behind::LineEnd(1),
        [b'\r', b'\n', ..] => return Behind::LineEnd(2),
        _ => {}
    }
    let word_end = data.iter().position(|byte| b" \r\n".contains(byte));
    let word = data.get(..word_end.unwrap_or(data.len()));
    let word = word.unwrap_or_default();
    let is_complete = word_end.is_some() || ended;
    if is_complete && Verb::parse(word).is_some() {
        Behind::Command
    } else if !is_complete && Verb::can_become(word) {
        Behind::Undecided
    } else {
        Behind::Surplus
    }
}

fn half_sent(expected: u64, received: u64) -> Input {
    let text = format!(
        "expected={expected} received={received} the payload ended early; nothing is stored"
    );
    Input::Broken(TextError::new(TextCode::HalfSent, text))
}
