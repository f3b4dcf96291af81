//! A cluster that supports all faults: each node has its own disk, and all connections go through a proxy that can
//! interrupt them.
//!
//! The number of seats equals the initial number of nodes. Faults refer to seats. If a node is permanently lost, a
//! new node with a new ID takes its seat, as if an operator had replaced it.

mod damage;
mod heal;
mod inject;
mod left_behind;
mod links;
mod lost_disks;
mod lost_zone;
mod operator;
mod other_cluster;
mod partial_failure;
mod restart;
mod rewriting;
mod rules;
mod site;
mod upgrade;

use std::fs;
use std::io;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::bail;
use flotilla_chaos_cluster::{
    Clocks, Cluster, ClusterOptions, Disk, DiskKind, Node, NodeId, Status,
};
use flotilla_checker::history::{Offset, TopicPartition};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use tempfile::TempDir;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::{Instant, sleep};

use self::site::{ActiveFault, Site};
use self::upgrade::Upgrade;
use crate::fault::{Fault, FaultKind, REPLICAS};
use crate::leaders::busiest_leader;
use crate::world::{FaultNote, World};

/// Timeout for the start of a node.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout after the last fault until all replicas are complete.
const WHOLE_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Size of the disk image of a node in bytes. The image is sparse: only written data uses space.
const DISK_BYTES: u64 = 4 << 30;

/// Small files, small caches and a fast scrub, so that every run includes all file operations.
const SETTINGS: [(&str, &str); 11] = [
    ("storage.journal_file_bytes", "1048576"),
    ("storage.journal_bytes_max", "8388608"),
    ("storage.journal_bytes_kept", "1048576"),
    ("storage.tail_cache_bytes", "1048576"),
    ("storage.segment_bytes_target", "262144"),
    ("storage.segment_bytes_min", "65536"),
    ("storage.scrub_bytes_per_second", "67108864"),
    ("storage.scrub_interval_ms", "60000"),
    ("raft.save_interval_ms", "250"),
    ("broker.retention_check_ms", "500"),
    // The endpoint of the subscription is in the process of the run.
    ("outbound.allowed_networks", "\"127.0.0.1\""),
];

/// Frequent purges leave deleted entries in most shared segments, and frequent erasures rewrite these.
const REWRITING_SETTINGS: [(&str, &str); 2] = [
    ("raft.image_entries", "50"),
    ("storage.erase_within_ms", "10000"),
];

/// Options for the nodes of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeOptions {
    /// Whether clocks can jump.
    pub clocks: Clocks,
    /// Number of zones, to which the nodes are assigned in turn.
    pub zones: Option<NonZeroU64>,
    /// Settings by key, with values in TOML. They override the defaults of chaos runs.
    pub settings: Vec<(String, String)>,
    /// The binary with which the nodes start. Each rolling restart upgrades one of them.
    pub upgrade_from: Option<PathBuf>,
    /// Whether the nodes rewrite segments often. The run then fails if they rewrite nothing.
    pub must_rewrite: bool,
}

/// A cluster whose disks and links can fail. The nodes are stopped when this value is dropped.
pub struct FullWorld {
    site: AsyncMutex<Site>,
    addresses: Mutex<Addresses>,
    node_count: usize,
    kinds: Vec<FaultKind>,
    has_images: bool,
    must_rewrite: bool,
    _directory: TempDir,
}

/// The addresses of the nodes in the seats.
#[derive(Clone, Debug, Default)]
struct Addresses {
    client: Vec<String>,
    http: Vec<String>,
}

impl FullWorld {
    /// Starts the nodes, each with its own disk image, and waits until they are ready. Without root, they use
    /// directories, as in [`on_directories`](Self::on_directories).
    pub async fn start(binary: &Path, node_count: usize, seed: u64) -> anyhow::Result<Self> {
        Self::start_with(binary, node_count, seed, &NodeOptions::default()).await
    }

    /// As [`start`](Self::start), with options for the nodes.
    pub async fn start_with(
        binary: &Path,
        node_count: usize,
        seed: u64,
        options: &NodeOptions,
    ) -> anyhow::Result<Self> {
        let disks = match Disk::can_mount() {
            Ok(()) => DiskKind::Image { bytes: DISK_BYTES },
            Err(_) => DiskKind::Directory,
        };
        Self::on(disks, options, binary, node_count, seed).await
    }

    /// Starts nodes with directories on a shared disk. Their power cannot be cut.
    pub async fn on_directories(
        binary: &Path,
        node_count: usize,
        seed: u64,
        options: &NodeOptions,
    ) -> anyhow::Result<Self> {
        Self::on(DiskKind::Directory, options, binary, node_count, seed).await
    }

    /// From this call on, faults that make nodes unavailable do not overlap. Most of the time there is then a
    /// majority, and the cluster must accept records.
    pub async fn keep_majority(&self) {
        self.site.lock().await.keeps_majority = true;
    }

    async fn on(
        disks: DiskKind,
        options: &NodeOptions,
        binary: &Path,
        node_count: usize,
        seed: u64,
    ) -> anyhow::Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix("flotilla-chaos-")
            .tempdir()?;
        let settings = SETTINGS
            .iter()
            .chain(REWRITING_SETTINGS.iter().filter(|_| options.must_rewrite))
            .filter(|(key, _)| {
                let mut more = options.settings.iter();
                !more.any(|(set, _)| set == key)
            })
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let cluster = Cluster::start(ClusterOptions {
            nodes: node_count as u64,
            zones: options.zones,
            binary: options.upgrade_from.as_deref().unwrap_or(binary).to_owned(),
            directory: directory.path().join("cluster"),
            disks,
            settings: settings.chain(options.settings.iter().cloned()).collect(),
            seed,
            clocks: options.clocks,
        })
        .await?;
        let world = Self {
            addresses: Mutex::default(),
            node_count,
            kinds: possible_kinds(disks, options, node_count),
            has_images: disks != DiskKind::Directory,
            must_rewrite: options.must_rewrite,
            site: AsyncMutex::new(Site::new(cluster, seed, directory.path().join("copies"))),
            _directory: directory,
        };
        let mut site = world.site.lock().await;
        if let Some(earlier) = &options.upgrade_from {
            site.upgrade = Some(Upgrade::new(
                earlier,
                &std::path::absolute(binary)?,
                site.cluster.ids(),
                seed,
            ));
        }
        site.cluster.wait_all_ready(READY_TIMEOUT).await?;
        *world.addresses.lock() = addresses(&site)?;
        drop(site);
        Ok(world)
    }
}

/// The faults that are possible with these disks and nodes.
fn possible_kinds(disks: DiskKind, options: &NodeOptions, node_count: usize) -> Vec<FaultKind> {
    // With fewer zones, one of them has a majority of some partitions.
    let zone_count = options
        .zones
        .map_or(node_count, |zones| node_count.min(zones.get() as usize));
    let may_lose_zone = zone_count >= REPLICAS;
    let has_images = disks != DiskKind::Directory;
    let kinds = FaultKind::ALL.into_iter();
    let is_possible = |kind: &FaultKind| match kind {
        FaultKind::PowerCut
        | FaultKind::PowerCutAll
        | FaultKind::PauseThenPowerCut
        | FaultKind::DiskFull
        | FaultKind::FsyncError
        | FaultKind::BitFlips
        | FaultKind::CutFiles
        | FaultKind::OldFile => has_images,
        FaultKind::TornTail | FaultKind::SlowDisk | FaultKind::SlowLeaderDisk => {
            has_images && Disk::can_be_slow()
        }
        FaultKind::ClockJump => options.clocks == Clocks::Own,
        FaultKind::CpuStarvation => Node::can_limit_cpu().is_ok(),
        FaultKind::PartialFailure => {
            node_count >= REPLICAS
                && has_images
                && Disk::can_be_slow()
                && Node::can_limit_cpu().is_ok()
        }
        FaultKind::DiskWiped
        | FaultKind::WipeThenRestart
        | FaultKind::OldCopy
        | FaultKind::OldCopyThenRestart
        | FaultKind::MajorityWiped => may_lose_zone,
        FaultKind::ZoneLost => may_lose_zone && options.zones.is_some(),
        _ => true,
    };
    kinds.filter(is_possible).collect()
}

fn addresses(site: &Site) -> anyhow::Result<Addresses> {
    let seats = site.seats.iter();
    let links = seats
        .map(|id| site.cluster.addresses_of(*id))
        .collect::<Result<Vec<_>, _>>()?;
    Ok(Addresses {
        client: links.iter().map(|of| of.client.to_string()).collect(),
        http: links.iter().map(|of| of.http.to_string()).collect(),
    })
}

impl World for FullWorld {
    fn name(&self) -> &'static str {
        if self.has_images { "full" } else { "processes" }
    }

    fn client_addresses(&self) -> Vec<String> {
        self.addresses.lock().client.clone()
    }

    fn http_addresses(&self) -> Vec<String> {
        self.addresses.lock().http.clone()
    }

    fn node_count(&self) -> usize {
        self.node_count
    }

    fn fault_kinds(&self) -> Vec<FaultKind> {
        self.kinds.clone()
    }

    async fn is_upgrading(&self) -> bool {
        self.site.lock().await.is_upgrading()
    }

    async fn admits(&self, fault: &Fault) -> bool {
        let mut site = self.site.lock().await;
        rules::admits(fault.kind(), &site.situation())
    }

    async fn begin(&self, fault: &Fault, rng: &mut StdRng) -> anyhow::Result<FaultNote> {
        self.site.lock().await.sample_rewriting().await;
        let leader = match fault {
            Fault::KillLeader
            | Fault::MinorityLeader
            | Fault::SlowFollowers
            | Fault::PartialFailure
            | Fault::SlowLeaderDisk
            | Fault::ClientCut { .. } => {
                let leader = busiest_leader(&self.client_addresses()).await?;
                leader.and_then(|index| NodeId::new(index as u64 + 1))
            }
            _ => None,
        };
        let mut site = self.site.lock().await;
        let (hit, what) = site.inject(fault, leader, rng).await?;
        site.begun.push(fault.kind());
        let fault = fault.clone();
        site.active.push(ActiveFault { fault, hit });
        Ok(FaultNote::new(what))
    }

    async fn attend(&self) -> anyhow::Result<()> {
        let addresses_now = self.client_addresses();
        let mut site = self.site.lock().await;
        site.attend(&addresses_now).await?;
        *self.addresses.lock() = addresses(&site)?;
        Ok(())
    }

    async fn end(&self, fault: &Fault) -> anyhow::Result<()> {
        self.site.lock().await.end(fault).await
    }

    async fn heal_all(&self) -> anyhow::Result<()> {
        self.site.lock().await.heal_all().await
    }

    async fn wait_ready(&self) -> anyhow::Result<()> {
        let started = Instant::now();
        let mut last = None;
        loop {
            self.attend().await?;
            let addresses = self.client_addresses();
            let mut site = self.site.lock().await;
            let lacks = if site.is_at_rest() {
                match site.cluster.wait_all_ready(POLL_INTERVAL).await {
                    Ok(()) => operator::missing_replicas(&addresses, self.node_count).await,
                    Err(error) => Some(format!("{:#}", anyhow::Error::from(error))),
                }
            } else {
                Some(site.describe_repairs())
            };
            let Some(lacks) = lacks else {
                if let Some(last) = last {
                    let seconds = started.elapsed().as_secs();
                    let note =
                        format!("the cluster was complete after {seconds} s; before that: {last}");
                    site.notes.push(note);
                }
                return Ok(());
            };
            drop(site);
            if started.elapsed() > WHOLE_TIMEOUT {
                bail!("after {WHOLE_TIMEOUT:?} {lacks}");
            }
            last = Some(lacks);
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn describe(&self) -> String {
        let mut site = self.site.lock().await;
        let mut text = site.cluster.describe();
        for note in &site.notes {
            text.push_str(note);
            text.push('\n');
        }
        text
    }

    async fn summary(&self) -> String {
        self.site.lock().await.summary().await
    }

    async fn deletions(&self) -> Vec<(TopicPartition, Offset)> {
        self.site.lock().await.deletions.clone()
    }

    async fn keep_logs(&self, directory: &Path) -> io::Result<()> {
        let site = self.site.lock().await;
        for (id, log) in site.cluster.log_files() {
            fs::copy(log, directory.join(format!("node-{id}.log")))?;
        }
        Ok(())
    }

    async fn panics(&self) -> Vec<String> {
        let mut site = self.site.lock().await;
        let mut reported = site.cluster.panics();
        reported.extend(site.breaches.clone());
        reported.extend(site.unexpected_damage());
        site.sample_rewriting().await;
        if self.must_rewrite && site.rewriting.bytes() < 1.0 {
            reported.push("no node has rewritten a segment".to_owned());
        }
        if site.is_upgrading() {
            reported.push("the upgrade is not complete".to_owned());
        }
        for id in site.cluster.ids() {
            if let Ok(node) = site.cluster.node_mut(id)
                && let Status::Ended(status) = node.status()
            {
                reported.push(format!(
                    "{} ended by itself: {status}; its log ends with {}",
                    id.name(),
                    node.log_tail(5)
                ));
            }
        }
        reported
    }
}
