//! `produce`: writes lines as records and reports the results.
//!
//! ```text
//!   lines -> feeder -> producer
//!               |          | acknowledgements
//!               +-- queue -+-> settler -> offsets, counts, errors
//! ```
//!
//! Both halves run in one task and end together. The settler determines the results. It counts a record when the
//! cluster has acknowledged it, and it waits for every record that was sent, even after an error or an interruption.

use std::convert::Infallible;
use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::path::Path;
use std::time::Duration;

use flotilla_client::{ApiError, Client, ClientError, ErrorReason, Header, Producer};
use flotilla_codec::{EncoderError, RecordEncoder};
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::feed::Feeder;
use super::input::{InputFormat, RecordReader};
use super::lines::Lines;
use super::produce_arguments::ProduceArgs;
use super::settle::{Settler, Tally};
use super::sink::Sink;
use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::{Exit, GlobalOptions, Io, Output};

/// Maximum number of records between the two halves. The producer limits the size of unacknowledged records.
const QUEUE_MAX: usize = 16_384;

pub(crate) async fn produce(
    args: ProduceArgs,
    global: &GlobalOptions,
    io: &mut Io,
) -> Result<Exit, CommandError> {
    if args.key_separator.is_some() && args.format != InputFormat::Lines {
        return Err(CommandError::usage(
            "--key-separator requires --format lines",
        ));
    }
    let mut input = open(&args, io)?;
    let Prepared {
        producer,
        has_schema,
        encoder,
    } = io.interrupt.unless_raised(prepare(&args, global)).await?;
    if has_schema || encoder.is_some() {
        // Such a topic accepts only JSON, so a blank line cannot be meant as a record.
        input.skip_blank_lines();
    }
    let started = Instant::now();
    let tally = pump(&args, input, encoder, producer, global.output, io).await;
    summarize(&tally, started.elapsed(), global.output, &mut io.output)?;
    Ok(tally.exit())
}

fn open(args: &ProduceArgs, io: &mut Io) -> Result<Lines, CommandError> {
    let Some(path) = &args.file else {
        if io::stdin().is_terminal() {
            io.output
                .note("reading records from the terminal; Ctrl-D ends the input");
        }
        let input = std::mem::replace(&mut io.input, Box::new(io::empty()));
        return Lines::start(input, "stdin");
    };
    let name = path.display().to_string();
    let input: Box<dyn Read + Send> = match File::open(path) {
        Ok(file) => Box::new(file),
        Err(source) => return Err(CommandError::Read { name, source }),
    };
    Lines::start(input, &name)
}

struct Prepared {
    producer: Producer,
    /// Whether the topic has a JSON Schema of its own.
    has_schema: bool,
    encoder: Option<RecordEncoder>,
}

/// Reads the description of the topic, so that a wrong name is an error before the first line is read.
async fn prepare(args: &ProduceArgs, global: &GlobalOptions) -> Result<Prepared, CommandError> {
    let client = match args.batching.delivery_timeout {
        Some(_) => global.connect_patiently().await?,
        None => global.connect().await?,
    };
    let operation = format!("write to topic {}", args.topic);
    let described = client.admin().describe_topic(&args.topic).await;
    described.map_err(CommandError::cluster(operation.clone()))?;
    let has_schema = client.has_schema(&args.topic).await;
    let has_schema = has_schema.map_err(CommandError::cluster(operation.clone()))?;
    let producer = client.producer(args.batching.to_config());
    Ok(Prepared {
        producer: producer.map_err(CommandError::cluster(operation))?,
        has_schema,
        encoder: encoder(args, &client).await?,
    })
}

async fn encoder(
    args: &ProduceArgs,
    client: &Client,
) -> Result<Option<RecordEncoder>, CommandError> {
    if !args.encode {
        return Ok(None);
    }
    let error = match RecordEncoder::for_topic(client, &args.topic, args.message.as_deref()).await {
        Ok(encoder) => return Ok(Some(encoder)),
        Err(EncoderError::Subject(error)) => error,
        Err(error @ EncoderError::NoSchema { .. }) => {
            let error = ApiError::new(error.code(), error.to_string());
            error.with_reason(ErrorReason::SubjectNotFound).into()
        }
        Err(error) => ClientError::from(ApiError::new(error.code(), error.to_string())),
    };
    Err(CommandError::cluster(format!(
        "encode records for topic {}",
        args.topic
    ))(error))
}

/// Sends all lines and waits for the results.
async fn pump<S: Sink>(
    args: &ProduceArgs,
    lines: Lines,
    encoder: Option<RecordEncoder>,
    sink: S,
    format: OutputFormat,
    io: &mut Io,
) -> Tally {
    let (output, input) = mpsc::channel(QUEUE_MAX);
    let stop = CancellationToken::new();
    let headers = args.headers.iter().map(|header| Header {
        key: header.key.clone(),
        value: Some(header.value.clone().into()),
    });
    let feeder = Feeder {
        lines,
        reader: RecordReader {
            topic: args.topic.clone(),
            format: args.format,
            key_separator: args.key_separator.clone(),
            writes_tombstones: args.tombstones,
            partition: args.partition,
            headers: headers.collect(),
        },
        encoder,
        sink,
        rate: args.rate,
        on_error: args.on_error,
        stop: stop.clone(),
    };
    let settler = Settler {
        input,
        on_error: args.on_error,
        stop,
        format,
        print_offsets: args.print_offsets,
        may_be_typed: !args.file.as_deref().is_some_and(Path::is_file),
        tally: Tally::default(),
        waiting: None,
    };
    let feeding = async {
        feeder.run(output).await;
        std::future::pending::<Infallible>().await
    };
    tokio::select! {
        tally = settler.run(io) => tally,
        never = feeding => match never {},
    }
}

#[derive(Serialize)]
struct SummaryJson {
    records: u64,
    bytes: u64,
    seconds: f64,
    records_per_second: f64,
    bytes_per_second: f64,
    lines_malformed: u64,
    records_failed: u64,
    records_unknown: u64,
    interrupted: bool,
}

fn summarize(
    tally: &Tally,
    elapsed: Duration,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    // Avoids a division by zero for an empty input.
    let seconds = elapsed.as_secs_f64().max(1e-9);
    let records_per_second = tally.acknowledged as f64 / seconds;
    let bytes_per_second = tally.acknowledged_bytes as f64 / seconds;
    match format {
        OutputFormat::Json => output.json(&SummaryJson {
            records: tally.acknowledged,
            bytes: tally.acknowledged_bytes,
            seconds,
            records_per_second,
            bytes_per_second,
            lines_malformed: tally.malformed,
            records_failed: tally.failed,
            records_unknown: tally.unknown,
            interrupted: tally.interruptions > 0,
        }),
        OutputFormat::Table => {
            output.note(format_args!(
                "{} {} acknowledged, {} bytes, in {seconds:.3} s: {records_per_second:.0} \
                 records/s, {:.1} MB/s",
                tally.acknowledged,
                if tally.acknowledged == 1 {
                    "record"
                } else {
                    "records"
                },
                tally.acknowledged_bytes,
                bytes_per_second / 1e6,
            ));
            for (count, what) in [
                (tally.malformed, "lines were not valid records"),
                (tally.failed, "records failed and were not written"),
                (tally.unknown, "records may or may not have been written"),
            ] {
                if count > 0 {
                    output.note(format_args!("{count} {what}"));
                }
            }
            Ok(())
        }
    }
}

#[cfg(test)]
#[path = "produce_test.rs"]
mod tests;
