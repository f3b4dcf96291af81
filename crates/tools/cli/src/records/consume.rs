//! `consume`: reads records and prints them. The records of each partition are in order.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_client::{
    Client, ClientError, Consumer, ConsumerConfig, ConsumerRecord, GroupConsumer, MissedRecords,
    OffsetSpec, TopicName, Until,
};
use tokio::time::{Instant, timeout};

use super::consume_arguments::ConsumeArgs;
use super::consume_group::consume_group;
use super::decoding::{DecodedParts, Decoding};
use super::growing_topic::GrowingTopic;
use super::print_format::PrintFormat;
use super::record_json::RecordJson;
use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::transactions::note_blocking;
use crate::{Exit, GlobalOptions, Io, Output};

/// Maximum number of records in one poll. They are already in memory; this limits the memory for the decoded records.
const POLL_RECORDS_MAX: usize = 4_096;
/// Decoded records can be much larger than the stored ones, so they are written when this many bytes have come together.
const PAGE_BYTES: usize = 1 << 20;
/// The records are printed, so a cluster that does not respond must not delay the exit.
const ENDS_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) async fn consume(
    args: ConsumeArgs,
    global: &GlobalOptions,
    io: &mut Io,
) -> Result<Exit, CommandError> {
    let style = Style::choose(&args, global.output)?;
    if let Some(group) = &args.group {
        return consume_group(&args, group, &style, global, io).await;
    }
    let [topic] = args.topics.as_slice() else {
        return Err(CommandError::usage("several topics require --group"));
    };
    let operation = format!("read topic {topic}");
    let preparing = prepare(&args, topic, global, &operation, &mut io.output);
    let Prepared {
        client,
        mut consumer,
        partitions,
    } = io.interrupt.unless_raised(preparing).await?;
    let decoding = Decoding::new(args.decode, &client);
    let printed = if args.follow && args.partitions.is_empty() {
        let mut growing = GrowingTopic::new(consumer, client.admin(), topic.clone(), partitions);
        print_records(&mut growing, &style, decoding, args.count, io).await
    } else {
        let printed = print_records(&mut consumer, &style, decoding, args.count, io).await;
        if matches!(printed, Ok(Exit::Done))
            && args.count.is_none()
            && has_unread(&client, &consumer, topic).await
        {
            note_blocking(&client.admin(), |one| one == topic, None, &mut io.output).await;
        }
        printed
    };
    match printed {
        Ok(exit) => Ok(exit),
        Err(ConsumeError::Cluster(error)) => Err(CommandError::cluster(operation)(error)),
        Err(ConsumeError::Local(error)) => Err(error),
    }
}

struct Prepared {
    client: Client,
    consumer: Consumer,
    /// Number of the partitions that the consumer reads.
    partitions: usize,
}

/// The output format of records.
pub(super) enum Style {
    Text(PrintFormat),
    Json,
}

pub(super) enum ConsumeError {
    Cluster(ClientError),
    Local(CommandError),
}

/// The source of records: a consumer, or a substitute in tests.
pub(super) trait Source {
    /// Waits for records. Empty if there will be no more. Cancel safe.
    fn poll(
        &mut self,
        records_max: usize,
    ) -> impl Future<Output = Result<Vec<ConsumerRecord>, ClientError>>;

    /// The records that were deleted before they were read, since the last call.
    fn take_missed(&mut self) -> Vec<MissedRecords> {
        Vec::new()
    }
}

impl Source for Consumer {
    fn poll(
        &mut self,
        records_max: usize,
    ) -> impl Future<Output = Result<Vec<ConsumerRecord>, ClientError>> {
        Self::poll(self, records_max)
    }
}

impl Source for GroupConsumer {
    fn take_missed(&mut self) -> Vec<MissedRecords> {
        Self::take_missed(self)
    }

    fn poll(
        &mut self,
        records_max: usize,
    ) -> impl Future<Output = Result<Vec<ConsumerRecord>, ClientError>> {
        Self::poll(self, records_max)
    }
}

impl Style {
    fn choose(args: &ConsumeArgs, format: OutputFormat) -> Result<Self, CommandError> {
        match (format, &args.format) {
            (OutputFormat::Json, None) => Ok(Self::Json),
            (OutputFormat::Json, Some(_)) => Err(CommandError::usage(
                "--format and --output json cannot be combined",
            )),
            (OutputFormat::Table, Some(format)) => Ok(Self::Text(format.clone())),
            (OutputFormat::Table, None) => Ok(Self::Text(PrintFormat::default())),
        }
    }

    /// Appends the record to `page`.
    fn print(&self, record: &ConsumerRecord, decoded: DecodedParts, page: &mut Vec<u8>) {
        match self {
            Self::Text(format) => {
                format.print(decoded.applied_to(record).as_ref().unwrap_or(record), page)
            }
            Self::Json => {
                serde_json::to_writer(&mut *page, &RecordJson::decoded(record, &decoded))
                    .expect("strings and numbers always serialize, and memory takes them");
                page.push(b'\n');
            }
        }
    }
}

async fn prepare(
    args: &ConsumeArgs,
    topic: &TopicName,
    global: &GlobalOptions,
    operation: &str,
    output: &mut Output,
) -> Result<Prepared, CommandError> {
    let client = args.connect(global, output).await?;
    let config = ConsumerConfig {
        until: if args.follow {
            Until::Forever
        } else {
            Until::HighWatermark
        },
        retry_timeout: global.timeout,
        ..ConsumerConfig::default()
    };
    let mut consumer = client
        .consumer(config)
        .map_err(CommandError::cluster(operation))?;
    let start = args.from.to_spec(global.now());
    let chosen: BTreeSet<_> = args.partitions.iter().copied().collect();
    for partition in &chosen {
        consumer.assign(topic, *partition, start);
    }
    let mut partitions = chosen.len();
    if chosen.is_empty() {
        let assigned = consumer.assign_topic(topic, start).await;
        partitions = assigned.map_err(CommandError::cluster(operation))?.len();
    }
    Ok(Prepared {
        client,
        consumer,
        partitions,
    })
}

/// Whether records are stored beyond the end that the consumer has reached: new ones, or those behind an open transaction.
async fn has_unread(client: &Client, consumer: &Consumer, topic: &TopicName) -> bool {
    let admin = client.with_uncommitted_reads().admin();
    let listing = Box::pin(admin.list_available_offsets(topic, OffsetSpec::Latest));
    let Ok(Ok(ends)) = timeout(ENDS_TIMEOUT, listing).await else {
        return false;
    };
    ends.into_iter().any(
        |end| match (consumer.position(topic, end.partition), end.offset) {
            (Some(position), Ok(end)) => position < end,
            _ => false,
        },
    )
}

/// Prints up to `count` records as they arrive.
pub(super) async fn print_records(
    source: &mut impl Source,
    style: &Style,
    mut decoding: Decoding,
    count: Option<u64>,
    io: &mut Io,
) -> Result<Exit, ConsumeError> {
    let Io {
        output, interrupt, ..
    } = io;
    let mut progress = Progress::new(output);
    let mut left = count.unwrap_or(u64::MAX);
    let mut page = Vec::new();
    while left > 0 {
        let records_max =
            usize::try_from(left).map_or(POLL_RECORDS_MAX, |left| left.min(POLL_RECORDS_MAX));
        let records = tokio::select! {
            biased;
            () = interrupt.raised() => return Ok(Exit::Interrupted),
            records = source.poll(records_max) => records.map_err(ConsumeError::Cluster)?,
        };
        output.warn_if_behind();
        for missed in source.take_missed() {
            output.note(format_args!("warning: {}", describe_missed(&missed)));
        }
        if records.is_empty() {
            break;
        }
        left -= records.len() as u64;
        // An interruption does not end this wait, because a group commits the offsets of all polled records.
        let schemas = decoding.load(&records).await;
        page.clear();
        for record in &records {
            let decoded = decoding.decode(record, &schemas, output).map_err(|error| {
                ConsumeError::Local(CommandError::cluster("read the schema of a record")(error))
            })?;
            style.print(record, decoded, &mut page);
            if page.len() >= PAGE_BYTES {
                output.data(&page).map_err(ConsumeError::Local)?;
                page.clear();
            }
        }
        output.data(&page).map_err(ConsumeError::Local)?;
        // The records must be visible before the next wait, which can be long.
        output.flush().map_err(ConsumeError::Local)?;
        progress.show(records.len(), output);
    }
    Ok(Exit::Done)
}

fn describe_missed(missed: &MissedRecords) -> String {
    let (count, name) = (missed.count(), &missed.name);
    let records = if count == 1 { "record" } else { "records" };
    format!(
        "{count} {records} of {name} were deleted before the group read them; reading continues at offset {}",
        missed.end
    )
}

/// Shows the number of records on the terminal if the records are written elsewhere.
struct Progress {
    is_shown: bool,
    records: u64,
    shown_at: Instant,
}

impl Progress {
    fn new(output: &Output) -> Self {
        Self {
            is_shown: output.can_show_progress(true),
            records: 0,
            shown_at: Instant::now(),
        }
    }

    fn show(&mut self, records: usize, output: &mut Output) {
        self.records += records as u64;
        if self.is_shown && self.shown_at.elapsed() >= Output::PROGRESS_INTERVAL {
            self.shown_at = Instant::now();
            output.progress(format_args!("{} records read", self.records));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use flotilla_client::{ApiError, ErrorCode, Offset};
    use futures::stream;

    use super::super::record_json::tests::record;
    use super::*;
    use crate::Interrupt;
    use crate::output::Captured;

    /// Returns the given results. After them, it waits if `follows` is set.
    struct Script {
        polls: VecDeque<Result<Vec<ConsumerRecord>, ClientError>>,
        follows: bool,
    }

    impl Source for Script {
        async fn poll(&mut self, records_max: usize) -> Result<Vec<ConsumerRecord>, ClientError> {
            match self.polls.pop_front() {
                Some(Ok(mut records)) if records.len() > records_max => {
                    self.polls.push_front(Ok(records.split_off(records_max)));
                    Ok(records)
                }
                Some(polled) => polled,
                None if self.follows => std::future::pending().await,
                None => Ok(Vec::new()),
            }
        }
    }

    fn records(offsets: std::ops::Range<u64>) -> Vec<ConsumerRecord> {
        let at = |offset| ConsumerRecord {
            offset: Offset::new(offset),
            ..record()
        };
        offsets.map(at).collect()
    }

    fn script(follows: bool) -> Script {
        Script {
            polls: [Ok(records(0..3)), Ok(records(3..5))].into(),
            follows,
        }
    }

    fn offsets() -> Style {
        Style::Text(PrintFormat::parse("%o ").unwrap())
    }

    async fn print(
        mut script: Script,
        count: Option<u64>,
        interrupt: Interrupt,
    ) -> (Result<Exit, ConsumeError>, String) {
        let (output, captured) = Captured::new();
        let mut io = Io {
            input: Box::new(std::io::empty()),
            output,
            interrupt,
            user: None,
        };
        let exit = print_records(
            &mut script,
            &offsets(),
            Decoding::Off { has_hinted: false },
            count,
            &mut io,
        )
        .await;
        (exit, captured.data())
    }

    fn never() -> Interrupt {
        Interrupt::new(stream::pending())
    }

    #[tokio::test]
    async fn consume_prints_all_records_and_stops() {
        let (exit, printed) = print(script(false), None, never()).await;
        assert!(matches!(exit, Ok(Exit::Done)));
        assert_eq!(printed, "0 1 2 3 4 ");
    }

    #[tokio::test]
    async fn consume_stops_after_count() {
        let (exit, printed) = print(script(true), Some(4), never()).await;
        assert!(matches!(exit, Ok(Exit::Done)));
        assert_eq!(printed, "0 1 2 3 ");
        let (_, printed) = print(script(true), Some(0), never()).await;
        assert_eq!(printed, "");
    }

    #[tokio::test]
    async fn interruption_ends_consume_and_error_keeps_printed_records() {
        let now = Interrupt::new(stream::iter([()]));
        let (exit, _) = print(script(true), None, now).await;
        assert!(matches!(exit, Ok(Exit::Interrupted)));

        let mut failing = script(false);
        let error = ApiError::new(ErrorCode::OffsetOutOfRange, "retired meanwhile");
        failing.polls.push_back(Err(error.into()));
        let (exit, printed) = print(failing, None, never()).await;
        assert!(matches!(exit, Err(ConsumeError::Cluster(_))));
        assert_eq!(printed, "0 1 2 3 4 ");
    }

    #[test]
    fn json_has_one_object_per_line() {
        let mut page = Vec::new();
        Style::Json.print(&record(), DecodedParts::default(), &mut page);
        Style::Json.print(&record(), DecodedParts::default(), &mut page);
        let page = String::from_utf8(page).unwrap();
        assert_eq!(page.lines().count(), 2);
        assert!(
            page.lines()
                .all(|line| line.starts_with('{') && line.ends_with('}'))
        );
    }
}
