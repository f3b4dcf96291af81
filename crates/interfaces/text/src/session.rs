//! Handles one connection of the text protocol.
//!
//! ```text
//!   reader ──► next ──► beginning ──► in flight ──► writer
//!              one      one           many          in the order of the commands
//! ```
//!
//! Commands start one after another. A record is in flight as soon as it is queued, and the next command then starts
//! immediately. `FETCH` and `AUTH` start when all commands before them have a response, and the next command waits for
//! them. No input is read while the limits for commands in flight or unwritten responses are exceeded.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use flotilla_net::RemoteCertificate;
use futures::future::{BoxFuture, ready};
use futures::stream::{FuturesOrdered, StreamExt};
use futures::{FutureExt, future};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use crate::backend::TextBackend;
use crate::command::{Command, Publish, Verb};
use crate::config::TextConfig;
use crate::error::{TextCode, TextError};
use crate::framing::Input;
use crate::meters;
use crate::read_timer::{Owed, Patience};
use crate::reader::CommandReader;
use crate::response::Answer;
use crate::work::{Queued, Work};
use crate::writer::AnswerWriter;

/// No input is read while the unwritten responses exceed this size.
const UNWRITTEN_BYTES_MAX: usize = 64 << 10;
/// Limits for reading and discarding input after the last response, before the connection is closed.
const LINGER_LIMIT: Duration = Duration::from_secs(1);
const LINGER_BYTES_MAX: usize = 1 << 20;

pub(crate) struct Session<'a, B: TextBackend, R, W> {
    config: &'a TextConfig,
    work: Work<'a, B>,
    reader: CommandReader<'a, R>,
    writer: AnswerWriter<W>,
    /// Whether further commands are read.
    is_open: bool,
    /// The next command, if it cannot start yet.
    next: Option<Wanted>,
    beginning: Option<Beginning<'a, B::Caller>>,
    in_flight: FuturesOrdered<BoxFuture<'a, Answered>>,
    bytes_in_flight: usize,
    last_words: Option<TextError>,
    patience: Patience,
}

enum Wanted {
    Publish(Publish, Bytes),
    Command(Command),
}

struct Beginning<'a, C> {
    verb: Verb,
    bytes: usize,
    at: tokio::time::Instant,
    future: BoxFuture<'a, Begun<C>>,
}

/// The result of starting a command.
enum Begun<C> {
    Answered(Answer),
    Known(C),
    Queued(Queued),
    /// The token is not valid. The connection is then not authenticated.
    Unknown(TextError),
}

struct Answered {
    verb: Option<Verb>,
    answer: Answer,
    bytes: usize,
}

enum Event<C> {
    Answered(Answered),
    Begun(Begun<C>),
    Impatient(Owed),
    /// Data was received. `None` if the input is not yet complete.
    Read(io::Result<Option<Input>>),
    Stalled,
    Stopped,
    Written(io::Result<()>),
}

/// The client has closed the connection.
struct Gone;

impl<'a, B, R, W> Session<'a, B, R, W>
where
    B: TextBackend,
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    pub(crate) fn new(
        (config, backend): (&'a TextConfig, &'a B),
        certificate: &RemoteCertificate,
        (reader, writer): (R, W),
    ) -> Self {
        Self {
            config,
            work: Work {
                config,
                backend,
                caller: backend.newcomer(certificate),
            },
            reader: CommandReader::new(reader, config),
            writer: AnswerWriter::new(writer),
            is_open: true,
            next: None,
            beginning: None,
            in_flight: FuturesOrdered::new(),
            bytes_in_flight: 0,
            last_words: None,
            patience: Patience::new(config),
        }
    }

    /// Serves until the end of the input, a protocol error, a disconnect, or until `stop` is cancelled.
    pub(crate) async fn run(mut self, stop: &CancellationToken) {
        let mut stopped = false;
        loop {
            self.begin_next();
            if self.is_done() {
                break;
            }
            let event = self.next_event(stop, stopped).await;
            stopped |= matches!(event, Event::Stopped);
            if let Err(Gone) = self.on_event(event) {
                return;
            }
        }
        self.close().await;
    }

    fn is_done(&self) -> bool {
        !self.is_open
            && self.next.is_none()
            && self.beginning.is_none()
            && self.in_flight.is_empty()
            && self.writer.is_empty()
    }

    async fn next_event(&mut self, stop: &CancellationToken, stopped: bool) -> Event<B::Caller> {
        let may_read = self.may_read();
        let impatient = self.patience.over_at(self.owed(may_read));
        let all_answered = self.in_flight.is_empty() && self.writer.is_empty();
        let stalls_at = self.writer.stalls_at(self.config.write_stall_limit);
        let beginning = self
            .beginning
            .as_mut()
            .map(|beginning| &mut beginning.future);
        tokio::select! {
            biased;
            () = stop.cancelled(), if !stopped => Event::Stopped,
            Some(answered) = self.in_flight.next() => Event::Answered(answered),
            begun = ready_or_never(beginning) => Event::Begun(begun),
            written = self.writer.write_some(), if !self.writer.is_empty() => Event::Written(written),
            input = self.reader.next(all_answered), if may_read => Event::Read(input),
            () = sleep_until(stalls_at), if !self.writer.is_empty() => Event::Stalled,
            owed = impatient => Event::Impatient(owed),
        }
    }

    fn may_read(&self) -> bool {
        self.is_open
            && self.next.is_none()
            && self.beginning.is_none()
            && self.in_flight.len() < self.config.commands_in_flight_max
            && self.bytes_in_flight < self.config.bytes_in_flight_max
            && self.writer.bytes() < UNWRITTEN_BYTES_MAX
    }

    /// The next expected action of the client. `None` while the client waits for a response.
    fn owed(&self, may_read: bool) -> Option<Owed> {
        if !may_read {
            return None;
        }
        if self.reader.is_unfinished() {
            return Some(Owed::Rest);
        }
        let waits = !self.in_flight.is_empty() || !self.writer.is_empty();
        (!waits).then_some(Owed::Command)
    }

    fn on_event(&mut self, event: Event<B::Caller>) -> Result<(), Gone> {
        match event {
            Event::Answered(answered) => {
                meters::count(answered.verb, &answered.answer);
                self.bytes_in_flight -= answered.bytes;
                self.writer.push(&answered.answer);
            }
            Event::Begun(begun) => self.on_begun(begun),
            Event::Impatient(owed) => self.part_with(owed.error(self.config)),
            Event::Read(Ok(Some(input))) => self.on_input(input),
            // The connection is broken, so the responses cannot be sent.
            Event::Read(Err(_)) | Event::Written(Err(_)) => return Err(Gone),
            Event::Stalled => {
                tracing::debug!(
                    "closing a text protocol connection: the client does not read its responses"
                );
                return Err(Gone);
            }
            Event::Stopped => self.on_stop(),
            Event::Read(Ok(None)) | Event::Written(Ok(())) => {}
        }
        Ok(())
    }

    fn on_input(&mut self, input: Input) {
        self.patience.restart();
        match input {
            Input::Publish(publish, payload) => {
                self.next = Some(Wanted::Publish(publish, payload));
            }
            Input::Command(command) => self.next = Some(Wanted::Command(command)),
            Input::Refused(verb, error) => {
                if verb == Some(Verb::Auth) {
                    self.forget_caller();
                }
                self.answer(verb, Answer::Error(error));
            }
            Input::Broken(error) => self.part_with(error),
            Input::Ended => {
                self.is_open = false;
                self.last_words = self.reader.take_unreported();
            }
        }
    }

    /// Starts the next command, unless it has to wait.
    fn begin_next(&mut self) {
        if self.beginning.is_some() {
            return;
        }
        if let Some(error) = self.last_words.take() {
            self.answer(None, Answer::Error(error));
        }
        match self.next.take() {
            None => {}
            Some(Wanted::Publish(publish, payload)) => self.begin_publish(publish, payload),
            Some(Wanted::Command(command)) => self.begin_command(command),
        }
    }

    fn begin_publish(&mut self, publish: Publish, payload: Bytes) {
        let bytes = payload.len();
        let work = self.work.clone();
        self.bytes_in_flight += bytes;
        let future = async move {
            match work.queue(publish, payload).await {
                Ok(queued) => Begun::Queued(queued),
                Err(error) => Begun::Answered(Answer::Error(error)),
            }
        };
        self.begin(Verb::Pub, bytes, future.boxed());
    }

    fn begin_command(&mut self, command: Command) {
        let verb = command.verb();
        match command {
            Command::Authenticate(_) | Command::Fetch(_) if !self.in_flight.is_empty() => {
                self.next = Some(Wanted::Command(command));
            }
            Command::Authenticate(token) => {
                let work = self.work.clone();
                let future = async move {
                    match work.authenticate(&token).await {
                        Ok(caller) => Begun::Known(caller),
                        Err(error) => Begun::Unknown(error),
                    }
                };
                self.begin(verb, 0, future.boxed());
            }
            Command::Fetch(fetch) => {
                let work = self.work.clone();
                let future = async move { Begun::Answered(work.fetch(fetch).await) };
                self.begin(verb, 0, future.boxed());
            }
            Command::Help => self.answer(Some(verb), Answer::Help),
            Command::Ping => self.answer(Some(verb), Answer::Pong),
            Command::Quit => {
                self.is_open = false;
                self.answer(Some(verb), Answer::Bye);
            }
        }
    }

    fn begin(&mut self, verb: Verb, bytes: usize, future: BoxFuture<'a, Begun<B::Caller>>) {
        self.beginning = Some(Beginning {
            verb,
            bytes,
            at: tokio::time::Instant::now(),
            future,
        });
    }

    fn on_begun(&mut self, begun: Begun<B::Caller>) {
        let Some(Beginning {
            verb, bytes, at, ..
        }) = self.beginning.take()
        else {
            return;
        };
        let answer = match begun {
            Begun::Queued(queued) => {
                let answered = async move {
                    let answer = queued.stored().await;
                    meters::time(verb, at);
                    Answered {
                        verb: Some(verb),
                        answer,
                        bytes,
                    }
                };
                self.in_flight.push_back(answered.boxed());
                return;
            }
            Begun::Answered(answer) => answer,
            Begun::Known(caller) => {
                self.work.caller = caller;
                Answer::Done
            }
            Begun::Unknown(error) => {
                self.forget_caller();
                Answer::Error(error)
            }
        };
        meters::time(verb, at);
        let answered = Answered {
            verb: Some(verb),
            answer,
            bytes,
        };
        self.in_flight.push_back(ready(answered).boxed());
    }

    fn forget_caller(&mut self) {
        let nobody = RemoteCertificate::default();
        self.work.caller = self.work.backend.newcomer(&nobody);
    }

    /// Adds a response, which is sent after the responses to all earlier commands.
    fn answer(&mut self, verb: Option<Verb>, answer: Answer) {
        let answered = Answered {
            verb,
            answer,
            bytes: 0,
        };
        self.in_flight.push_back(ready(answered).boxed());
    }

    /// Stops reading commands, and sends the reason after the responses to all earlier commands.
    fn part_with(&mut self, error: TextError) {
        self.is_open = false;
        let unreported = self.reader.take_unreported();
        self.last_words = Some(match unreported {
            Some(mut earlier) => {
                earlier.text.push_str(&format!("; {error}"));
                earlier
            }
            None => error,
        });
    }

    fn on_stop(&mut self) {
        if !self.is_open {
            return;
        }
        self.next = None;
        // A fetch can be cancelled, because it changes nothing and can wait for long. Other commands are completed.
        if self
            .beginning
            .as_ref()
            .is_some_and(|begun| begun.verb == Verb::Fetch)
        {
            self.beginning = None;
        }
        let code = TextCode::Broker(flotilla_client::ErrorCode::ShuttingDown);
        let text = "this node is stopping; commands without a response were not executed: connect to another node";
        self.part_with(TextError::new(code, text));
    }

    async fn close(mut self) {
        let linger = async {
            self.writer.shut_down().await?;
            self.reader.forget_the_rest(LINGER_BYTES_MAX).await
        };
        // All responses are sent, so errors can be ignored.
        let _ = timeout(LINGER_LIMIT, linger).await;
    }
}

async fn ready_or_never<T>(future: Option<&mut BoxFuture<'_, T>>) -> T {
    match future {
        Some(future) => future.await,
        None => future::pending().await,
    }
}
