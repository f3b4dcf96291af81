//! The data that earlier releases have stored, in `samples`.
//!
//! Nodes that open a sample get the time at which it was written. Otherwise its groups and messages would expire.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use flotilla_harness::cluster::{Cluster, ClusterOptions, CommandOutcome, Node, flotilla};
use tempfile::TempDir;

use crate::support::faketime::set_clock;

fn unpack(sample: &str, into: &Path) {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("it/samples");
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(samples.join(sample));
    assert!(tar.arg("-C").arg(into).status().unwrap().success());
}

/// Gives a node the data directory of release 818bd20: data format 4 at format level 0.
///
/// It has the topic `orders` with 1,200 keyed records in 2 partitions, the topic `payments` with 3,000, a schema, a
/// key, and a group that has read 100.
pub(super) fn put_format_4(node: &mut Node) {
    unpack("format-4.tar.gz", node.data_dir().parent().unwrap());
    set_clock(node, "@2026-12-20 19:30:00");
}

/// The three data directories of a release, its backup, and in `expected.json` what a reader must find.
pub(super) struct Sample {
    directory: TempDir,
    /// A time shortly after the sample was written.
    clock: &'static str,
}

impl Sample {
    /// Release d548ed5, at format level 1.
    ///
    /// It has a compacted topic, compressed batches, schemas, a native and a Kafka group, a key with rules, a paused
    /// subscription with dead letters, a scheduled message, a service with a waiting message, and a paused connector.
    pub(super) fn level_1() -> Self {
        Self::unpack("level-1.tar.gz", "@2026-12-26 08:15:00")
    }

    /// Release 04de259, at format level 2.
    ///
    /// It has the same as level 1, and committed and aborted transactions in the topic `ledger`, a quota, a rule that
    /// denies, and the archive of the cluster.
    pub(super) fn level_2() -> Self {
        Self::unpack("level-2.tar.gz", "@2026-12-29 06:10:00")
    }

    /// Release 7662a39, at format level 3.
    ///
    /// It has the same as level 2, and the queue `thumbnails`, subjects in three formats, a topic that validates Avro, and
    /// the sender of the scheduled message. Its connector writes Avro, and its newest recovery point is a patch.
    pub(super) fn level_3() -> Self {
        Self::unpack("level-3.tar.gz", "@2026-12-31 04:15:00")
    }

    fn unpack(file: &str, clock: &'static str) -> Self {
        let directory = TempDir::new().unwrap();
        unpack(file, directory.path());
        Self { directory, clock }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Moves the data directories into a new cluster, and starts it.
    pub(super) async fn start(&self) -> Cluster {
        let options = ClusterOptions {
            node_count: 3,
            settings: vec![
                ("cluster.name", "'dev'".to_owned()),
                ("secrets.key_file", format!("{:?}", self.path("secret-key"))),
            ],
        };
        let put_sample = |node: &mut Node| {
            let data = self.path(&format!("node-{}/data", node.id()));
            fs::rename(data, node.data_dir()).unwrap();
            set_clock(node, self.clock);
        };
        let cluster = Cluster::start_prepared(options, put_sample).await;
        cluster.wait_for_leaders(&cluster.client().await).await;
        cluster
    }

    /// Starts a new cluster of one node, with the time of the sample.
    pub(super) async fn start_empty(&self) -> Cluster {
        let options = ClusterOptions {
            node_count: 1,
            settings: Vec::new(),
        };
        Cluster::start_prepared(options, |node| set_clock(node, self.clock)).await
    }
}

/// Runs a command, whose words are separated by spaces, with the cluster.
pub(super) async fn run(cluster: &Cluster, command: &str, input: &str) -> CommandOutcome {
    let bootstrap = cluster.bootstrap_argument();
    let arguments: Vec<_> = command.split(' ').chain([bootstrap.as_str()]).collect();
    flotilla(&arguments, input).await
}
