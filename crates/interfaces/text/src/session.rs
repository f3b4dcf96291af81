//! Handles one connection of the text protocol.
//!
//! ```text
//!   reader ──► next ──► starting  ──► in flight ──► writer
//!              one      one           many          in the order of the commands
//! ```
//!
//! Commands start one after another. A record is in flight as soon as it is queued, and the next command then starts
//! immediately. `FETCH` and `AUTH` start when all commands before them have a response, and the next command waits for
//! them. No input is read while the limits for commands in flight or unwritten responses are exceeded.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use flotilla_client::ErrorCode;
use flotilla_net::RemoteCertificate;
use flotilla_net::limits::UNAUTHENTICATED_MS_MAX;
use futures::future::{BoxFuture, ready};
use futures::stream::{FuturesOrdered, StreamExt};
use futures::{FutureExt, future};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use crate::backend::TextBackend;
use crate::command::{Command, Publish, Verb};
use crate::config::TextConfig;
use crate::error::{TextCode, TextError};
use crate::framing::Input;
use crate::meters;
use crate::read_timer::{Awaited, ReadTimer};
use crate::reader::CommandReader;
use crate::response::Response;
use crate::work::{Queued, Work};
use crate::writer::ResponseWriter;

/// No input is read while the unwritten responses exceed this size.
const UNWRITTEN_BYTES_MAX: usize = 64 << 10;
/// Limits for reading and discarding input after the last response, before the connection is closed.
const LINGER_TIMEOUT: Duration = Duration::from_secs(1);
const LINGER_BYTES_MAX: usize = 1 << 20;

pub(crate) struct Session<'a, B: TextBackend, R, W> {
    config: &'a TextConfig,
    work: Work<'a, B>,
    /// The client after a failed `AUTH`.
    without_certificate: RemoteCertificate,
    reader: CommandReader<'a, R>,
    writer: ResponseWriter<W>,
    /// Whether further commands are read.
    is_open: bool,
    /// The next command, if it cannot start yet.
    next: Option<Request>,
    starting: Option<Starting<'a, B::Caller>>,
    in_flight: FuturesOrdered<BoxFuture<'a, Completed>>,
    bytes_in_flight: usize,
    final_error: Option<TextError>,
    read_timer: ReadTimer,
    /// When the connection is closed if it still needs a token.
    token_due: Instant,
}

enum Request {
    Publish(Publish, Bytes),
    Command(Command),
}

struct Starting<'a, C> {
    verb: Verb,
    bytes: usize,
    at: Instant,
    future: BoxFuture<'a, Started<C>>,
}

/// The result of starting a command.
enum Started<C> {
    Completed(Response),
    Authenticated(C),
    Queued(Queued),
    /// The token is not valid. The connection is then not authenticated.
    Unauthenticated(TextError),
}

struct Completed {
    verb: Option<Verb>,
    response: Response,
    bytes: usize,
}

enum Event<C> {
    Completed(Completed),
    Started(Started<C>),
    TimedOut(Awaited),
    /// Data was received. `None` if the input is not yet complete.
    Read(io::Result<Option<Input>>),
    Stalled,
    Stopped,
    TokenOverdue,
    Written(io::Result<()>),
}

/// The client has closed the connection.
struct Disconnected;

impl<'a, B, R, W> Session<'a, B, R, W>
where
    B: TextBackend,
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    pub(crate) fn new(
        config: &'a TextConfig,
        backend: &'a B,
        certificate: &RemoteCertificate,
        reader: R,
        writer: W,
    ) -> Self {
        Self {
            config,
            work: Work {
                config,
                backend,
                caller: backend.initial_caller(certificate),
            },
            reader: CommandReader::new(reader, config),
            writer: ResponseWriter::new(writer),
            without_certificate: certificate.only_address(),
            is_open: true,
            next: None,
            starting: None,
            in_flight: FuturesOrdered::new(),
            bytes_in_flight: 0,
            final_error: None,
            read_timer: ReadTimer::new(config),
            token_due: Instant::now() + Duration::from_millis(UNAUTHENTICATED_MS_MAX),
        }
    }

    /// Serves until the end of the input, a protocol error, a disconnect, or until `stop` is cancelled.
    pub(crate) async fn run(mut self, stop: &CancellationToken) {
        let (mut stopped, mut needs_token) = (false, None);
        loop {
            if needs_token.is_none() {
                needs_token = self.work.backend.needs_token(&self.work.caller).await;
                self.reader.set_needs_token(needs_token == Some(true));
            }
            self.begin_next();
            if self.is_done() {
                break;
            }
            let event = self.next_event(stop, stopped).await;
            stopped |= matches!(event, Event::Stopped);
            if let Err(Disconnected) = self.on_event(event) {
                if self.bytes_in_flight > 0 || self.starting.is_some() {
                    tracing::warn!(
                        "a client of the text protocol has gone before its commands were handled: it must read each response, or \
                         records can be missing"
                    );
                }
                return;
            }
        }
        self.close().await;
    }

    fn is_done(&self) -> bool {
        !self.is_open
            && self.next.is_none()
            && self.starting.is_none()
            && self.in_flight.is_empty()
            && self.writer.is_empty()
    }

    async fn next_event(&mut self, stop: &CancellationToken, stopped: bool) -> Event<B::Caller> {
        let may_read = self.may_read();
        let timed_out = self.read_timer.expiry(self.awaited(may_read));
        let all_responded = self.in_flight.is_empty() && self.writer.is_empty();
        let stalls_at = self.writer.stalls_at(self.config.write_stall_timeout);
        let awaits_token = self.is_open && self.reader.needs_token();
        let starting = self.starting.as_mut().map(|starting| &mut starting.future);
        tokio::select! {
            biased;
            () = stop.cancelled(), if !stopped => Event::Stopped,
            () = sleep_until(self.token_due), if awaits_token => Event::TokenOverdue,
            Some(completed) = self.in_flight.next() => Event::Completed(completed),
            started = ready_or_never(starting) => Event::Started(started),
            written = self.writer.write_some(), if !self.writer.is_empty() => Event::Written(written),
            input = self.reader.next(all_responded), if may_read => Event::Read(input),
            () = sleep_until(stalls_at), if !self.writer.is_empty() => Event::Stalled,
            awaited = timed_out => Event::TimedOut(awaited),
        }
    }

    fn may_read(&self) -> bool {
        self.is_open
            && self.next.is_none()
            && self.starting.is_none()
            && self.in_flight.len() < self.config.commands_in_flight_max
            && self.bytes_in_flight < self.config.bytes_in_flight_max
            && self.writer.bytes() < UNWRITTEN_BYTES_MAX
    }

    /// The next expected action of the client. `None` while the client waits for a response.
    fn awaited(&self, may_read: bool) -> Option<Awaited> {
        if !may_read {
            return None;
        }
        if self.reader.is_unfinished() {
            return Some(Awaited::Rest);
        }
        let waits = !self.in_flight.is_empty() || !self.writer.is_empty();
        (!waits).then_some(Awaited::Command)
    }

    fn on_event(&mut self, event: Event<B::Caller>) -> Result<(), Disconnected> {
        match event {
            Event::Completed(completed) => {
                meters::count(completed.verb, &completed.response);
                self.bytes_in_flight -= completed.bytes;
                self.writer.push(&completed.response);
            }
            Event::Started(started) => self.on_started(started),
            Event::TimedOut(awaited) => self.close_with(awaited.error(self.config)),
            Event::Read(Ok(Some(input))) => self.on_input(input),
            // The connection is broken, so the responses cannot be sent.
            Event::Read(Err(_)) | Event::Written(Err(_)) => return Err(Disconnected),
            Event::Stalled => {
                tracing::debug!(
                    "closing a text protocol connection: the client does not read its responses"
                );
                return Err(Disconnected);
            }
            Event::Stopped => self.on_stop(),
            Event::TokenOverdue => {
                let seconds = UNAUTHENTICATED_MS_MAX / 1_000;
                let text = format!("no valid AUTH within {seconds} s; the connection is closed");
                self.close_with(TextError::new(
                    TextCode::Broker(ErrorCode::Unauthenticated),
                    text,
                ));
            }
            Event::Read(Ok(None)) | Event::Written(Ok(())) => {}
        }
        Ok(())
    }

    fn on_input(&mut self, input: Input) {
        self.read_timer.restart();
        match input {
            Input::Publish(publish, payload) => {
                self.next = Some(Request::Publish(publish, payload));
            }
            Input::Command(command) => self.next = Some(Request::Command(command)),
            Input::Refused(verb, error) => {
                if verb == Some(Verb::Auth) {
                    self.forget_caller();
                }
                self.respond(verb, Response::Error(error));
            }
            Input::Broken(error) => self.close_with(error),
            Input::Ended => {
                self.is_open = false;
                self.final_error = self.reader.take_unreported();
            }
        }
    }

    /// Starts the next command, unless it has to wait.
    fn begin_next(&mut self) {
        if self.starting.is_some() {
            return;
        }
        if let Some(error) = self.final_error.take() {
            self.respond(None, Response::Error(error));
        }
        match self.next.take() {
            None => {}
            Some(Request::Publish(publish, payload)) => self.begin_publish(publish, payload),
            Some(Request::Command(command)) => self.begin_command(command),
        }
    }

    fn begin_publish(&mut self, publish: Publish, payload: Bytes) {
        let bytes = payload.len();
        let work = self.work.clone();
        self.bytes_in_flight += bytes;
        let future = async move {
            match work.queue(publish, payload).await {
                Ok(queued) => Started::Queued(queued),
                Err(error) => Started::Completed(Response::Error(error)),
            }
        };
        self.begin(Verb::Pub, bytes, future.boxed());
    }

    fn begin_command(&mut self, command: Command) {
        let verb = command.verb();
        match command {
            Command::Authenticate(_) | Command::Fetch(_) if !self.in_flight.is_empty() => {
                self.next = Some(Request::Command(command));
            }
            Command::Authenticate(token) => {
                // Otherwise the connection would count twice against the quota of its caller.
                self.forget_caller();
                let work = self.work.clone();
                let future = async move {
                    match work.authenticate(&token).await {
                        Ok(caller) => Started::Authenticated(caller),
                        Err(error) => Started::Unauthenticated(error),
                    }
                };
                self.begin(verb, 0, future.boxed());
            }
            Command::Fetch(fetch) => {
                let work = self.work.clone();
                let future = async move { Started::Completed(work.fetch(fetch).await) };
                self.begin(verb, 0, future.boxed());
            }
            Command::Help => self.respond(Some(verb), Response::Help),
            Command::Ping => self.respond(Some(verb), Response::Pong),
            Command::Quit => {
                self.is_open = false;
                self.respond(Some(verb), Response::Bye);
            }
        }
    }

    fn begin(&mut self, verb: Verb, bytes: usize, future: BoxFuture<'a, Started<B::Caller>>) {
        self.starting = Some(Starting {
            verb,
            bytes,
            at: Instant::now(),
            future,
        });
    }

    fn on_started(&mut self, started: Started<B::Caller>) {
        let Some(Starting {
            verb, bytes, at, ..
        }) = self.starting.take()
        else {
            return;
        };
        let response = match started {
            Started::Queued(queued) => {
                let completed = async move {
                    let response = queued.stored().await;
                    meters::time(verb, at);
                    Completed {
                        verb: Some(verb),
                        response,
                        bytes,
                    }
                };
                self.in_flight.push_back(completed.boxed());
                return;
            }
            Started::Completed(response) => response,
            Started::Authenticated(caller) => {
                self.work.caller = caller;
                self.reader.set_needs_token(false);
                Response::Done
            }
            Started::Unauthenticated(error) => {
                self.forget_caller();
                Response::Error(error)
            }
        };
        meters::time(verb, at);
        let completed = Completed {
            verb: Some(verb),
            response,
            bytes,
        };
        self.in_flight.push_back(ready(completed).boxed());
    }

    fn forget_caller(&mut self) {
        self.work.caller = self.work.backend.initial_caller(&self.without_certificate);
    }

    /// Adds a response, which is sent after the responses to all earlier commands.
    fn respond(&mut self, verb: Option<Verb>, response: Response) {
        let completed = Completed {
            verb,
            response,
            bytes: 0,
        };
        self.in_flight.push_back(ready(completed).boxed());
    }

    /// Stops reading commands, and sends the reason after the responses to all earlier commands.
    fn close_with(&mut self, error: TextError) {
        self.is_open = false;
        let unreported = self.reader.take_unreported();
        self.final_error = Some(match unreported {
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
            .starting
            .as_ref()
            .is_some_and(|started| started.verb == Verb::Fetch)
        {
            self.starting = None;
        }
        let code = TextCode::Broker(flotilla_client::ErrorCode::ShuttingDown);
        let text = "this node is stopping; commands without a response were not executed: connect to another node";
        self.close_with(TextError::new(code, text));
    }

    async fn close(mut self) {
        let linger = async {
            self.writer.shut_down().await?;
            self.reader.discard_remaining(LINGER_BYTES_MAX).await
        };
        // All responses are sent, so errors can be ignored.
        let _ = timeout(LINGER_TIMEOUT, linger).await;
    }
}

async fn ready_or_never<T>(future: Option<&mut BoxFuture<'_, T>>) -> T {
    match future {
        Some(future) => future.await,
        None => future::pending().await,
    }
}
