//! **corruption-single.** Makes 1,000 single changes in the files of a node without other replicas: a flipped bit
//! or a truncated file. The node cannot be repaired from others, so it may refuse to start or to serve the damaged
//! part. Data that it does serve must be correct.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use flotilla_chaos_cluster::{
    CANDIDATES, Clocks, Cluster, ClusterOptions, DiskKind, FileCorruptor, NodeId, Status,
};
use flotilla_checker::history::{ProcessNumber, RecordValue, StoredLog};
use flotilla_client::{
    Client, ClientConfig, NewTopic, PartitionIndex, ProducerConfig, ProducerRecord, TopicName,
};
use rand::SeedableRng;
use rand::rngs::StdRng;
use serde_json::json;
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::corruption_offline::ANY_DAMAGE;
use super::figure_cluster::READY_TIMEOUT;
use super::measured::{Measure, Measured};
use super::repair::{SETTINGS, corrupt_files};
use super::{Figure, FigureOptions, ReportProgress};
use crate::exit_log::{last_errors, names_damage};
use crate::final_phase::read_whole;
use crate::payload::encode;
use crate::workload::send_all;

const CHANGES: u32 = 1_000;
/// Number of independent single-node clusters that are tested concurrently.
const NODES: u32 = 3;
const PARTITIONS: u32 = 3;
/// About 3 MB, in files of 256 KiB.
const RECORDS: u64 = 30_000;
const BATCH: u64 = 1_000;
/// Timeout for a node to start, and to serve its data or report the damage.
const TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const PARKED: &str = "a replica is parked";

/// The result of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Fate {
    /// All data was read as it was written.
    Harmless,
    /// A replica was taken out of service, and all others were complete.
    Parked,
    /// The node ended with this error.
    Refused,
    /// The data that was read differs from what was written, or the node did not report what is wrong.
    Wrong(String),
}

/// A node with its data before any change.
struct Subject {
    cluster: Cluster,
    id: NodeId,
    client: Client,
    topic: TopicName,
    written: Vec<(PartitionIndex, StoredLog)>,
    original: PathBuf,
    directory: TempDir,
}

pub(super) async fn measure(
    options: &FigureOptions,
    say: ReportProgress<'_>,
) -> anyhow::Result<Measured> {
    let count = options.rounds.unwrap_or(CHANGES);
    let mut trials = JoinSet::new();
    for worker in 0..NODES {
        let (binary, seed) = (options.binary.clone(), options.seed);
        trials.spawn(async move {
            let mut subject = Subject::prepare(&binary, seed.wrapping_add(worker.into())).await?;
            let mut fates = Vec::new();
            for number in (worker..count).step_by(NODES as usize) {
                fates.push(subject.try_change(seed.wrapping_add(number.into())).await?);
            }
            let panics = subject.cluster.panics().into_iter();
            fates.extend(panics.map(|panic| ("unknown".to_owned(), Fate::Wrong(panic))));
            anyhow::Ok(fates)
        });
    }
    let mut fates = Vec::new();
    while let Some(tried) = trials.join_next().await {
        fates.extend(tried??);
        say(&format!("{} changes tried", fates.len()));
    }
    let count_of = |fate: Fate| fates.iter().filter(|(_, one)| *one == fate).count();
    let wrong = fates.iter().filter_map(|(change, fate)| match fate {
        Fate::Wrong(what) => Some(json!({ "change": change, "what": what })),
        _ => None,
    });
    let wrong: Vec<_> = wrong.collect();
    Ok(Measured {
        figure: Figure::CorruptionSingle.name(),
        seed: options.seed,
        measures: vec![
            Measure::at_least("changes", fates.len() as u64, count.into()),
            Measure::reported("harmless", count_of(Fate::Harmless)),
            Measure::reported("detected, replica parked", count_of(Fate::Parked)),
            Measure::reported("detected, node refused", count_of(Fate::Refused)),
            Measure::none("wrong, or not explained", wrong.len()),
        ],
        details: json!({ "wrong": wrong }),
    })
}

impl Subject {
    /// Starts a node, stores records and stops the node.
    async fn prepare(binary: &Path, seed: u64) -> anyhow::Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix("flotilla-figure-")
            .tempdir()?;
        let settings = SETTINGS.iter();
        let mut cluster = Cluster::start(ClusterOptions {
            nodes: 1,
            zones: None,
            binary: binary.to_owned(),
            directory: directory.path().join("cluster"),
            disks: DiskKind::Directory,
            settings: settings
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect(),
            seed,
            clocks: Clocks::Shared,
        })
        .await?;
        cluster.wait_all_ready(READY_TIMEOUT).await?;
        let addresses = cluster.client_addresses().into_iter();
        let client = Client::unconnected(ClientConfig {
            deadline: Duration::from_secs(2),
            attempt_timeout: Duration::from_secs(1),
            ..ClientConfig::new(addresses.map(|address| address.to_string()))
        })?;
        let mut subject = Self {
            id: cluster.ids()[0],
            cluster,
            client,
            topic: TopicName::parse("kept")?,
            written: Vec::new(),
            original: directory.path().join("original"),
            directory,
        };
        subject.write().await?;
        for partition in (0..PARTITIONS).map(PartitionIndex::new) {
            let log = read_whole(&subject.client, &subject.topic, partition, None).await?;
            subject.written.push((partition, log));
        }
        let status = subject.cluster.stop(subject.id).await?;
        if !status.success() {
            bail!("a sound node ended with {status}");
        }
        copy(&subject.data()?, &subject.original)?;
        Ok(subject)
    }

    async fn write(&self) -> anyhow::Result<()> {
        let topic = NewTopic::new(self.topic.clone()).partitions(PARTITIONS);
        self.client.admin().create_topic(topic).await?;
        let producer = self.client.producer(ProducerConfig::default())?;
        for start in (0..RECORDS).step_by(BATCH as usize) {
            let records = (start..start + BATCH).map(|number| {
                let value = RecordValue::new(ProcessNumber::new(1), number);
                let partition = PartitionIndex::new((number % u64::from(PARTITIONS)) as u32);
                ProducerRecord::new(self.topic.clone(), encode(value)).partition(partition)
            });
            for outcome in send_all(&producer, records.collect()).await {
                outcome.context("a sound node takes every record")?;
            }
        }
        Ok(())
    }

    fn data(&self) -> anyhow::Result<PathBuf> {
        Ok(self.cluster.node(self.id)?.data_directory())
    }

    /// Makes one change in a copy of the original files, and checks how the node reacts.
    async fn try_change(&mut self, seed: u64) -> anyhow::Result<(String, Fate)> {
        let data = self.data()?;
        fs::remove_dir_all(&data)?;
        copy(&self.original, &data)?;
        let copies = self.directory.path().join("copies");
        let mut corruptor = FileCorruptor::new(seed, &copies).with_candidates(&CANDIDATES);
        let mut rng = StdRng::seed_from_u64(seed);
        let changes = corrupt_files(&mut corruptor, &data, 1, ANY_DAMAGE, &mut rng)?;
        let change = changes.into_iter().next();
        let change = change.context("there is nothing to change")?;
        let log_start = self.cluster.node(self.id)?.log().len();
        self.cluster.start_node(self.id)?;
        let fate = match self.cluster.wait_ready(self.id, TIMEOUT).await {
            Ok(()) => self.read_back(log_start).await?,
            Err(_) => self.last_fate(log_start)?,
        };
        self.cluster.kill(self.id)?;
        Ok((change, fate))
    }

    /// The log of the node from `log_start` on.
    fn said_since(&self, log_start: usize) -> anyhow::Result<String> {
        Ok(self.cluster.node(self.id)?.log().split_off(log_start))
    }

    /// The result for a node that does not serve any data.
    fn last_fate(&mut self, log_start: usize) -> anyhow::Result<Fate> {
        let said = last_errors(&self.said_since(log_start)?);
        let has_ended = matches!(self.cluster.node_mut(self.id)?.status(), Status::Ended(_));
        let says_why = has_ended && names_damage(&said);
        Ok(if says_why {
            Fate::Refused
        } else {
            Fate::Wrong(format!("it serves nothing, and said: {said}"))
        })
    }

    async fn read_back(&mut self, log_start: usize) -> anyhow::Result<Fate> {
        let end = Instant::now() + TIMEOUT;
        let mut fate = Fate::Harmless;
        for (partition, written) in &self.written {
            loop {
                let error = match read_whole(&self.client, &self.topic, *partition, None).await {
                    Ok(found) if found == *written => break,
                    Ok(found) => return Ok(Fate::Wrong(difference(*partition, written, &found))),
                    Err(error) => error,
                };
                let node = self.cluster.node_mut(self.id)?;
                if matches!(node.status(), Status::Ended(_)) {
                    return self.last_fate(log_start);
                }
                if node.log().split_off(log_start).contains(PARKED) {
                    fate = Fate::Parked;
                    break;
                }
                if Instant::now() > end {
                    let what = format!("partition {partition} cannot be read: {error}");
                    return Ok(Fate::Wrong(what));
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(fate)
    }
}

fn difference(partition: PartitionIndex, written: &StoredLog, found: &StoredLog) -> String {
    let mut pairs = written.records.iter().zip(&found.records);
    let first = pairs.position(|(written, found)| written != found);
    let first = first.map_or_else(String::new, |at| format!(", the first at place {at}"));
    format!(
        "partition {partition} differs{first}: it had {} records and has {}, up to {} and up to {}",
        written.records.len(),
        found.records.len(),
        written.high_watermark,
        found.high_watermark
    )
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
