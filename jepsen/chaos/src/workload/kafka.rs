//! Kafka's own client: idempotent producers of librdkafka, and a consumer group with each of Kafka's two protocols. Each
//! client is a Python process, because the library is a package there.

use std::process::Stdio;
use std::time::Duration;

use anyhow::Context;
use flotilla_checker::history::{
    Action, AssignedBy, ClientKind, Fetch, Fetched, Offset, Place, Produce, Produced, RecordValue,
    SeenRecord, Subscribe,
};
use flotilla_client::PartitionIndex;
use rand::RngExt;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::Workload;
use super::context::{LoadedTopic, WorkloadContext};
use super::pace::Pace;
use crate::payload::{decode, encode};
use crate::recorder::ProcessLog;

const PROGRAM: &str = include_str!("kafka.py");
pub(super) const NEEDS_PYTHON: &str = "this workload needs the Python package confluent-kafka: use `make chaos-kafka`, `make chaos-queues` or `make chaos-transactions`";
/// The timeouts of the producers, in milliseconds. With the short one, many outcomes are unknown, and new epochs begin.
const PRODUCERS: [&str; 3] = ["1000", "20000", "20000"];
/// Records for each of the partitions.
const BATCH: u32 = 16;
const MEMBERS: [&str; 4] = ["classic", "classic", "consumer", "consumer"];
/// On average, a member is killed after one in this many polls.
const CRASH_ONE_IN: u32 = 600;
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A client process. It is killed when this is dropped.
pub(super) struct Program {
    _child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

#[derive(Deserialize)]
struct Polled {
    records: Vec<(u32, u64, String)>,
    rebalanced: Vec<u32>,
}

pub(super) async fn start(
    context: &WorkloadContext,
    processes: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    let topic = context.topic(Workload::Kafka.name())?;
    for limit_ms in PRODUCERS {
        let program = Program::start(context, &topic, "produce", limit_ms).await;
        let program = program.context(NEEDS_PYTHON)?;
        processes.spawn(produce(context.clone(), topic.clone(), program));
    }
    for protocol in MEMBERS {
        processes.spawn(live(context.clone(), topic.clone(), protocol));
    }
    Ok(())
}

/// The producer is never replaced. If it ends because of a fatal error, the run notices that its work does not continue.
async fn produce(context: WorkloadContext, topic: LoadedTopic, mut program: Program) {
    let mut log = context.process(ClientKind::Kafka);
    let (producers, records) = (PRODUCERS.len() as u32, BATCH * topic.partitions);
    let mut pace = Pace::of_rate(context.rate(), producers, records, context.stop());
    while pace.next().await {
        let indexes = topic.indexes().flat_map(|index| [index; BATCH as usize]);
        let sent: Vec<_> = indexes.map(|index| (index, log.next_value())).collect();
        let text = |value| String::from_utf8_lossy(&encode(value)).into_owned();
        let records = sent
            .iter()
            .map(|(index, value)| json!([index.get(), text(*value)]));
        let values =
            |part: &[(_, RecordValue)]| part.iter().map(|(_, value)| *value).collect::<Vec<_>>();
        let request =
            |part: &[(PartitionIndex, _)]| Produce::new(topic.partition(part[0].0), values(part));
        let invoked_at = log.now();
        // If the run ends before the response, these may have happened.
        let open: Vec<_> = sent
            .chunks(BATCH as usize)
            .map(|part| log.begin(request(part)))
            .collect();
        let Ok(outcomes) = program.ask::<Vec<Value>>(records.collect()).await else {
            return;
        };
        open.into_iter().for_each(|pending| pending.forget());
        let all: Vec<_> = sent.into_iter().zip(outcomes).collect();
        for part in all.chunk_by(|a, b| a.0.0 == b.0.0 && a.1.is_u64() == b.1.is_u64()) {
            let (sent, outcomes): (Vec<_>, Vec<_>) = part.iter().cloned().unzip();
            let pending = log.begin_at(invoked_at, request(&sent));
            match outcomes.iter().map(place).collect() {
                Some(places) => pending.ok(Produced { places }),
                None => pending.unknown(&outcomes[0].to_string()),
            }
        }
    }
}

fn place(outcome: &Value) -> Option<Place> {
    Some(Place {
        offset: Offset::new(outcome.as_u64()?),
        is_duplicate: false,
    })
}

/// Runs one member after the other, each as its own process.
async fn live(context: WorkloadContext, topic: LoadedTopic, protocol: &str) {
    while !context.stop().is_cancelled() {
        let Ok(mut program) = Program::start(&context, &topic, "consume", protocol).await else {
            sleep(RETRY_DELAY).await;
            continue;
        };
        let log = context.process(ClientKind::Kafka);
        let mut rng = context.rng(&log);
        let topics = [topic.name.to_string()].into();
        log.begin(Subscribe { topics }).ok(());
        while !context.stop().is_cancelled() && !rng.random_ratio(1, CRASH_ONE_IN) {
            if poll(&mut program, &log, &topic).await.is_err() {
                break;
            }
        }
        log.event(Action::Crash);
    }
}

async fn poll(program: &mut Program, log: &ProcessLog, topic: &LoadedTopic) -> anyhow::Result<()> {
    let fetching = log.begin(Fetch {
        assigned_by: AssignedBy::Subscribe,
    });
    fetching.ok(program.poll(topic).await?);
    Ok(())
}

/// The addresses that the nodes advertise to Kafka's clients.
pub(super) async fn addresses(context: &WorkloadContext) -> anyhow::Result<Vec<String>> {
    let (_, nodes) = context.setup_client()?.admin().list_kafka_nodes().await?;
    Ok(nodes.into_iter().filter_map(|node| node.address).collect())
}

impl Program {
    pub(super) async fn start(
        context: &WorkloadContext,
        topic: &LoadedTopic,
        role: &str,
        option: &str,
    ) -> anyhow::Result<Self> {
        let addresses = addresses(context).await?;
        let mut child = Command::new("python3")
            .args([
                "-c",
                PROGRAM,
                role,
                &addresses.join(","),
                topic.name.as_str(),
            ])
            .arg(option)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let mut program = Self {
            input: child.stdin.take().context("it has no input")?,
            output: BufReader::new(child.stdout.take().context("it has no output")?).lines(),
            _child: child,
        };
        program.response::<()>().await?;
        Ok(program)
    }

    pub(super) async fn poll(&mut self, topic: &LoadedTopic) -> anyhow::Result<Fetched> {
        let polled: Polled = self.ask(Value::Null).await?;
        let partition = |index| topic.partition(PartitionIndex::new(index));
        let mut fetched = Fetched {
            rebalanced: polled.rebalanced.into_iter().map(partition).collect(),
            ..Fetched::default()
        };
        for (index, offset, value) in polled.records {
            let records = fetched.records.entry(partition(index)).or_default();
            records.push(SeenRecord {
                offset: Offset::new(offset),
                value: decode(value.as_bytes()),
                hash: None,
            });
        }
        Ok(fetched)
    }

    pub(super) async fn ask<T: DeserializeOwned>(&mut self, question: Value) -> anyhow::Result<T> {
        self.input
            .write_all(format!("{question}\n").as_bytes())
            .await?;
        self.response().await
    }

    async fn response<T: DeserializeOwned>(&mut self) -> anyhow::Result<T> {
        let line = self
            .output
            .next_line()
            .await?
            .context("the client has ended")?;
        Ok(serde_json::from_str(&line)?)
    }
}
