//! Parses a line, which is given without its line end. This module performs no I/O.

use std::fmt;

use flotilla_client::{OffsetSpec, PartitionIndex};
use flotilla_types::limits::TOPIC_PARTITIONS_MAX;
use flotilla_types::{Offset, TopicName};

use crate::error::{TextCode, TextError};

/// Maximum offset, because some clients use signed integers for offsets.
const OFFSET_MAX: u64 = i64::MAX as u64;
/// Maximum length of an invalid word in an error.
const ECHO_CHARS_MAX: usize = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Auth,
    Fetch,
    Help,
    Ping,
    Pub,
    Quit,
}

/// A valid line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Line {
    /// A payload of its size follows the line.
    Publish(Publish),
    Command(Command),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    Authenticate(Token),
    Fetch(Fetch),
    Help,
    Ping,
    Quit,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Publish {
    pub(crate) topic: TopicName,
    pub(crate) partition: Option<PartitionIndex>,
    /// Size of the payload in bytes.
    pub(crate) size: u64,
    pub(crate) key: Option<String>,
    pub(crate) id: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fetch {
    pub(crate) topic: TopicName,
    pub(crate) partition: Option<PartitionIndex>,
    pub(crate) start: Start,
    /// Maximum number of records, followed by the next offset. Without it, the response is one record only.
    pub(crate) count: Option<u64>,
    pub(crate) wait_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    Offset(Offset),
    Earliest,
    Latest,
}

/// A token. It is never printed, not even in the log.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Token(String);

/// An invalid line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ParseError {
    /// `None` for an unknown command.
    pub(crate) verb: Option<Verb>,
    pub(crate) error: TextError,
    pub(crate) follows: Follows,
}

/// The input that follows an invalid line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Follows {
    NextLine,
    /// A payload of this size.
    Payload(u64),
    /// A payload of unknown size.
    Unknown,
}

/// Parses a line with at least one word.
pub(crate) fn parse(line: &[u8]) -> Result<Line, ParseError> {
    let mut words = line
        .split(|byte| *byte == b' ')
        .filter(|word| !word.is_empty());
    let first = words.next().unwrap_or_default();
    let Some(verb) = Verb::parse(first) else {
        return Err(ParseError::unknown_verb(first));
    };
    let words: Vec<_> = words.collect();
    let command = match verb {
        Verb::Pub => return parse_publish(&words).map(Line::Publish),
        Verb::Auth => parse_token(&words).map(Command::Authenticate),
        Verb::Fetch => parse_fetch(&words).map(Command::Fetch),
        Verb::Help => without_arguments(verb, &words).map(|()| Command::Help),
        Verb::Ping => without_arguments(verb, &words).map(|()| Command::Ping),
        Verb::Quit => without_arguments(verb, &words).map(|()| Command::Quit),
    };
    command.map(Line::Command).map_err(|error| ParseError {
        verb: Some(verb),
        error,
        follows: Follows::NextLine,
    })
}

impl Verb {
    const ALL: [Self; 6] = [
        Self::Auth,
        Self::Fetch,
        Self::Help,
        Self::Ping,
        Self::Pub,
        Self::Quit,
    ];

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Auth => "AUTH",
            Self::Fetch => "FETCH",
            Self::Help => "HELP",
            Self::Ping => "PING",
            Self::Pub => "PUB",
            Self::Quit => "QUIT",
        }
    }

    /// Accepts upper and lower case.
    pub(crate) fn parse(word: &[u8]) -> Option<Self> {
        let mut all = Self::ALL.into_iter();
        all.find(|verb| verb.as_str().as_bytes().eq_ignore_ascii_case(word))
    }

    /// Whether this is the beginning of a verb.
    pub(crate) fn can_become(beginning: &[u8]) -> bool {
        Self::ALL.iter().any(|verb| {
            let begin = verb.as_str().as_bytes().get(..beginning.len());
            begin.is_some_and(|begin| begin.eq_ignore_ascii_case(beginning))
        })
    }
}

impl Command {
    pub(crate) const fn verb(&self) -> Verb {
        match self {
            Self::Authenticate(_) => Verb::Auth,
            Self::Fetch(_) => Verb::Fetch,
            Self::Help => Verb::Help,
            Self::Ping => Verb::Ping,
            Self::Quit => Verb::Quit,
        }
    }
}

impl Token {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

impl From<Start> for OffsetSpec {
    fn from(start: Start) -> Self {
        match start {
            Start::Offset(offset) => Self::Offset(offset),
            Start::Earliest => Self::Earliest,
            Start::Latest => Self::Latest,
        }
    }
}

impl ParseError {
    fn unknown_verb(word: &[u8]) -> Self {
        let text = format!(
            "there is no command {}: send HELP for a list of commands",
            echo(word)
        );
        Self {
            verb: None,
            error: TextError::new(TextCode::UnknownVerb, text),
            follows: Follows::NextLine,
        }
    }
}

fn parse_publish(words: &[&[u8]]) -> Result<Publish, ParseError> {
    let refusal = |error, follows| ParseError {
        verb: Some(Verb::Pub),
        error,
        follows,
    };
    let Some(size) = words.get(1).and_then(|word| parse_number(word)) else {
        let text = "expected PUB <topic> <size>, a line end, and <size> bytes; the connection is closed, \
                    because the end of a payload without a size is unknown";
        return Err(refusal(TextError::bad_arguments(text), Follows::Unknown));
    };
    parse_sized_publish(words, size).map_err(|error| refusal(error, Follows::Payload(size)))
}

fn parse_sized_publish(words: &[&[u8]], size: u64) -> Result<Publish, TextError> {
    let [topic, _, options @ ..] = words else {
        return Err(TextError::bad_arguments("expected PUB <topic> <size>"));
    };
    let (topic, partition) = parse_topic(topic)?;
    let [key, id] = parse_options(options, ["key", "id"])?;
    Ok(Publish {
        topic,
        partition,
        size,
        key: key.map(str::to_owned),
        id: id.map(str::to_owned),
    })
}

fn parse_fetch(words: &[&[u8]]) -> Result<Fetch, TextError> {
    let [topic, start, rest @ ..] = words else {
        return Err(TextError::bad_arguments(
            "expected FETCH <topic> <offset> or FETCH <topic> <offset> <count>",
        ));
    };
    let (topic, partition) = parse_topic(topic)?;
    let start = parse_start(start)?;
    let (count, options) = match rest.split_first() {
        Some((word, options)) if !word.contains(&b'=') => (Some(parse_count(word)?), options),
        _ => (None, rest),
    };
    let [wait] = parse_options(options, ["wait"])?;
    let wait_ms = wait.map(|text| {
        parse_number(text.as_bytes()).ok_or_else(|| {
            TextError::bad_arguments(
                "wait must be a number of milliseconds, for example wait=5000; the maximum is 30000",
            )
        })
    });
    Ok(Fetch {
        topic,
        partition,
        start,
        count,
        wait_ms: wait_ms.transpose()?.unwrap_or(0),
    })
}

fn parse_token(words: &[&[u8]]) -> Result<Token, TextError> {
    // The words can be parts of a secret, so the error does not contain them.
    match words {
        [token] => parse_text(token).map(|token| Token(token.to_owned())),
        _ => Err(TextError::bad_arguments(
            "expected AUTH <token>, where the token contains no spaces",
        )),
    }
}

fn without_arguments(verb: Verb, words: &[&[u8]]) -> Result<(), TextError> {
    match words {
        [] => Ok(()),
        _ => {
            let text = format!("{} has no arguments", verb.as_str());
            Err(TextError::bad_arguments(text))
        }
    }
}

/// `<topic>` or `<topic>/<partition>`.
fn parse_topic(word: &[u8]) -> Result<(TopicName, Option<PartitionIndex>), TextError> {
    let text = parse_text(word)?;
    let Some((topic, number)) = text.split_once('/') else {
        return Ok((TopicName::parse(text)?, None));
    };
    let topic = TopicName::parse(topic)?;
    let number = parse_number(number.as_bytes())
        .and_then(|number| u32::try_from(number).ok())
        .filter(|number| *number < TOPIC_PARTITIONS_MAX);
    let Some(number) = number else {
        let text = format!("the partition must be a number from 0, for example {topic}/0");
        return Err(TextError::bad_arguments(text));
    };
    Ok((topic, Some(PartitionIndex::new(number))))
}

fn parse_start(word: &[u8]) -> Result<Start, TextError> {
    if word.eq_ignore_ascii_case(b"earliest") {
        return Ok(Start::Earliest);
    }
    if word.eq_ignore_ascii_case(b"latest") {
        return Ok(Start::Latest);
    }
    match parse_number(word).filter(|number| *number <= OFFSET_MAX) {
        Some(offset) => Ok(Start::Offset(Offset::new(offset))),
        None => {
            let text = format!(
                "an offset must be a number, earliest or latest, not {}",
                echo(word)
            );
            Err(TextError::bad_arguments(text))
        }
    }
}

fn parse_count(word: &[u8]) -> Result<u64, TextError> {
    let count = parse_number(word).filter(|count| *count > 0);
    count.ok_or_else(|| {
        let text = format!("a count must be a number from 1, not {}", echo(word));
        TextError::bad_arguments(text)
    })
}

/// Parses words of the form `name=value`. Each name can occur once. Returns the values in the order of `names`.
fn parse_options<'a, const N: usize>(
    words: &[&'a [u8]],
    names: [&str; N],
) -> Result<[Option<&'a str>; N], TextError> {
    let mut values = [None; N];
    for word in words {
        let text = parse_text(word)?;
        let place = text.split_once('=').and_then(|(name, value)| {
            let at = names.iter().position(|known| *known == name)?;
            Some((values.get_mut(at)?, value))
        });
        let reason = match place {
            Some((slot @ None, value)) if !value.is_empty() => {
                *slot = Some(value);
                continue;
            }
            Some((None, _)) => "has no value",
            Some((Some(_), _)) => "is a duplicate option",
            None => "is not a valid option",
        };
        let known = names.map(|name| format!("{name}=<value>")).join(" and ");
        let text = format!("{} {reason}: expected {known}, without spaces", echo(word));
        return Err(TextError::bad_arguments(text));
    }
    Ok(values)
}

fn parse_text(word: &[u8]) -> Result<&str, TextError> {
    let text = std::str::from_utf8(word)
        .ok()
        .filter(|text| !text.contains(char::is_control));
    text.ok_or_else(|| {
        TextError::bad_arguments("a command must be UTF-8 text without control characters")
    })
}

/// Parses a number that consists of digits only.
fn parse_number(word: &[u8]) -> Option<u64> {
    if !word.iter().all(u8::is_ascii_digit) {
        return None;
    }
    std::str::from_utf8(word).ok()?.parse().ok()
}

/// A word as errors show it: shortened and in quotes.
fn echo(word: &[u8]) -> String {
    let text = String::from_utf8_lossy(word);
    let short: String = text.chars().take(ECHO_CHARS_MAX).collect();
    if short.len() < text.len() {
        format!("{short:?}…")
    } else {
        format!("{short:?}")
    }
}
