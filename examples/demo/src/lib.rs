//! The demo: produces real records, kills a node after half of them, and reads everything back.
//!
//! ```text
//!   changelogs -> Input -> feed ----------------------> topic of 12 partitions on three nodes
//!                   |        acknowledged: 1/2  7/8          |
//!                   |                       |    |           |
//!                   |                    kill    restart     |
//!                   +------> Comparison <------- replay -----+
//! ```
//!
//! The progress and the measured values are written to stdout. The last line is the verdict. The demo uses only the
//! public client, with its default settings.

mod account;
mod cluster;
mod failover;
mod feeding;
mod input;
mod replay;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use flotilla_client::{
    Client, ClusterDescription, NewTopic, NodeId, PartitionIndex, TopicDescription, TopicName,
};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use self::account::{Account, grouped, megabytes, rate};
use self::cluster::DemoCluster;
use self::failover::longest_pause;
use self::feeding::{Feeding, feed};
use self::input::Input;
use self::replay::replay;
use flotilla_harness::replicas::has_caught_up;

pub use self::cluster::ExternalCluster;

const PARTITION_COUNT: u32 = 12;
const REPLICATION_FACTOR: u32 = 3;

/// Timeout for the restarted node to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Options of the demo.
#[derive(Clone, Debug)]
pub struct DemoOptions {
    pub record_count: usize,
    /// The directory that contains a directory for each package.
    pub documents: PathBuf,
    pub topic: TopicName,
    /// An existing cluster. If there is none, the demo starts its own.
    pub foreign: Option<ExternalCluster>,
}

/// Result of the demo.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Pass(String),
    Fail(String),
}

/// Runs the demo and returns its verdict. An error means that the demo could not be completed.
pub async fn run(options: DemoOptions) -> anyhow::Result<Verdict> {
    let account = Account::begin();
    account.line("Flotilla: three nodes, one is killed, nothing is lost");
    let input = read_input(&options, &account).await?;
    let mut cluster = start_cluster(&options, &account).await?;
    let told = run_phases(&options, &input, &mut cluster, &account).await;
    if !matches!(told, Ok(Verdict::Pass(_))) {
        cluster.show_logs();
    }
    told
}

async fn run_phases(
    options: &DemoOptions,
    input: &Arc<Input>,
    cluster: &mut DemoCluster,
    account: &Account,
) -> anyhow::Result<Verdict> {
    let client = cluster.client().await?;
    let operator = cluster.operator(&client)?;
    let topic = create_topic(&client, &options.topic, account).await?;

    let (acknowledged, progress) = watch::channel(0);
    let feeding = feed(&client, &topic, Arc::clone(input), acknowledged);
    let disturbing = disturb(cluster, &operator, &options.topic, progress, input, account);
    let (feeding, loss) = tokio::try_join!(feeding, disturbing)?;
    report_feeding(input, &feeding, account);
    let pause = longest_pause(&feeding, &loss.led, loss.killed_at)
        .context("no partition of the dead node was written after its death")?;
    let gap = pause.as_millis();
    account.line(format_args!(
        "failover gap: {gap} ms from the kill until the last partition of node {} acknowledged new records",
        loss.node,
    ));

    catch_up(&operator, &options.topic, &loss, account).await?;
    let comparison = replay(&client, &options.topic, input, &feeding).await?;
    account.line(format_args!(
        "replayed {} records, {}, from all partitions in {:.2} s: {}",
        grouped(comparison.record_count),
        megabytes(comparison.byte_count),
        comparison.elapsed.as_secs_f64(),
        rate(
            comparison.record_count,
            comparison.byte_count,
            comparison.elapsed
        ),
    ));
    account.line(format_args!("compared with the input: {comparison}"));
    let took = account.elapsed().as_secs_f64();
    let summary = format!("{comparison}; failover gap {gap} ms; took {took:.1} s");
    Ok(if comparison.is_exact() {
        Verdict::Pass(summary)
    } else {
        Verdict::Fail(summary)
    })
}

async fn read_input(options: &DemoOptions, account: &Account) -> anyhow::Result<Arc<Input>> {
    let DemoOptions {
        record_count,
        documents,
        ..
    } = options.clone();
    let reading = tokio::task::spawn_blocking(move || Input::read(&documents, record_count));
    let input = reading.await??;
    account.line(format_args!(
        "read {} different lines of the {} of {} packages below {}",
        grouped(input.line_count()),
        input.kind(),
        grouped(input.package_count()),
        options.documents.display(),
    ));
    account.line(format_args!(
        "the input is {} records, {}, keyed by package, each with a running number",
        grouped(input.len()),
        megabytes(input.byte_count()),
    ));
    Ok(Arc::new(input))
}

async fn start_cluster(options: &DemoOptions, account: &Account) -> anyhow::Result<DemoCluster> {
    let cluster = match &options.foreign {
        Some(foreign) => DemoCluster::Foreign(foreign.clone()),
        None => DemoCluster::start_own().await,
    };
    account.line(format_args!("{cluster}"));
    Ok(cluster)
}

async fn create_topic(
    client: &Client,
    name: &TopicName,
    account: &Account,
) -> anyhow::Result<TopicDescription> {
    let topic = NewTopic::new(name.clone())
        .partitions(PARTITION_COUNT)
        .replication_factor(REPLICATION_FACTOR);
    let created = client.admin().create_topic(topic).await;
    let topic = created.with_context(|| format!("cannot create topic {name}"))?;
    account.line(format_args!(
        "created topic {name}: {PARTITION_COUNT} partitions with {REPLICATION_FACTOR} replicas each"
    ));
    Ok(topic)
}

/// The kill of a node during the demo.
struct Loss {
    node: NodeId,
    /// The partitions that the node led when it was killed.
    led: Vec<PartitionIndex>,
    killed_at: Instant,
}

/// Kills the node that leads the most partitions when half of the records are acknowledged. Restarts it when seven
/// eighths are acknowledged, because its partitions have other leaders by then.
async fn disturb(
    cluster: &mut DemoCluster,
    client: &Client,
    topic: &TopicName,
    mut progress: watch::Receiver<usize>,
    input: &Input,
    account: &Account,
) -> anyhow::Result<Loss> {
    let stopped = "the producer stopped early";
    let half = input.len() / 2;
    progress
        .wait_for(|count| *count >= half)
        .await
        .context(stopped)?;
    let described = client.admin().describe_cluster().await?;
    let (node, led) = busiest_node(&described, topic).context("no partition has a leader")?;
    let acknowledged = *progress.borrow();
    let killed_at = Instant::now();
    cluster.kill(node).await?;
    account.line(format_args!(
        "killed node {node} with SIGKILL at {} acknowledged records; it led {} of {PARTITION_COUNT} partitions",
        grouped(acknowledged),
        led.len(),
    ));
    let most = input.len() / 8 * 7;
    progress
        .wait_for(|count| *count >= most)
        .await
        .context(stopped)?;
    let acknowledged_then = *progress.borrow();
    let begun = Instant::now();
    cluster.restart(node, client).await?;
    account.line(format_args!(
        "started node {node} again at {} acknowledged records; ready after {:.2} s",
        grouped(acknowledged_then),
        begun.elapsed().as_secs_f64(),
    ));
    Ok(Loss {
        node,
        led,
        killed_at,
    })
}

fn busiest_node(
    cluster: &ClusterDescription,
    topic: &TopicName,
) -> Option<(NodeId, Vec<PartitionIndex>)> {
    let led_by = |node: NodeId| -> Vec<PartitionIndex> {
        let led = cluster.partitions.iter();
        led.filter(|partition| partition.topic == *topic)
            .filter(|partition| partition.leader.is_some_and(|leader| leader.node == node))
            .map(|partition| partition.index)
            .collect()
    };
    let nodes = cluster.nodes.iter().map(|node| (node.id, led_by(node.id)));
    nodes
        .max_by_key(|(_, led)| led.len())
        .filter(|(_, led)| !led.is_empty())
}

fn report_feeding(input: &Input, feeding: &Feeding, account: &Account) {
    account.line(format_args!(
        "all {} records are acknowledged after {:.2} s of producing, failure included: {}",
        grouped(input.len()),
        feeding.elapsed.as_secs_f64(),
        rate(input.len(), input.byte_count(), feeding.elapsed),
    ));
}

/// Waits until the restarted node has caught up, and moves the leadership of its former partitions back to it, so that
/// the replay reads these partitions from its copy.
async fn catch_up(
    client: &Client,
    topic: &TopicName,
    loss: &Loss,
    account: &Account,
) -> anyhow::Result<()> {
    let begun = Instant::now();
    while !has_caught_up(&client.admin().describe_cluster().await?, topic, loss.node) {
        ensure!(
            begun.elapsed() < CATCH_UP_TIMEOUT,
            "node {} has not caught up in {CATCH_UP_TIMEOUT:?}",
            loss.node
        );
        // Another process cannot notify this one, so it is polled.
        sleep(POLL_INTERVAL).await;
    }
    account.line(format_args!(
        "node {} has every entry of all {PARTITION_COUNT} partitions again, {:.2} s after the last \
         acknowledgement",
        loss.node,
        begun.elapsed().as_secs_f64(),
    ));
    let admin = client.admin();
    for partition in &loss.led {
        let moved = admin.transfer_leader(topic, *partition, loss.node).await;
        moved.with_context(|| format!("node {} cannot lead {partition}", loss.node))?;
    }
    account.line(format_args!(
        "node {} leads its {} partitions again, so they are replayed from its own copy",
        loss.node,
        loss.led.len(),
    ));
    Ok(())
}
