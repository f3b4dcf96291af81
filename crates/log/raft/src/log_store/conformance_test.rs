//! The conformance suite of openraft, with the real journal and RocksDB.

use std::sync::Arc;

use flotilla_storage::{Seams, Storage, StorageConfig};
use flotilla_types::RaftGroupId;
use futures::StreamExt;
use openraft::StorageError;
use openraft::storage::RaftLogReader;
use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;

use super::{Gaps, GroupCommit, LogStore, completion, wait};
use crate::cluster_test::show_logs;
use crate::machine::{Machine, MetadataCell, StateMachine};
use crate::type_config::TypeConfig;

struct Builder;

/// Keeps the storage and its directory alive while a test of the suite runs.
struct Guard {
    storage: Storage,
    _directory: TempDir,
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.storage.close();
    }
}

impl StoreBuilder<TypeConfig, LogStore, StateMachine, Guard> for Builder {
    async fn build(&self) -> Result<(Guard, LogStore, StateMachine), StorageError<TypeConfig>> {
        let directory = TempDir::new().unwrap();
        let mut config = StorageConfig::new(directory.path());
        config.journal_file_bytes = 1 << 20;
        let storage = Storage::open(config, Seams::real()).unwrap();
        let log = storage.group(RaftGroupId::METADATA).unwrap();
        let cell = Arc::new(MetadataCell::open(log.clone()).unwrap());
        let group_commit = Arc::<GroupCommit>::default();
        // It ends with the runtime of the test.
        tokio::spawn(group_commit.start(storage.clone()));
        let guard = Guard {
            storage,
            _directory: directory,
        };
        let machine = StateMachine::with_gaps(Machine::Metadata(cell));
        Ok((guard, LogStore::with_gaps(log, group_commit), machine))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_store_passes_the_openraft_conformance_suite() {
    show_logs();
    Suite::test_all(Builder).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_of_a_removed_group_cannot_be_applied() {
    let (guard, mut store, _) = Builder.build().await.unwrap();
    store.gaps = Gaps::Refused;
    let (done, removed) = completion();
    guard.storage.remove_group(RaftGroupId::METADATA, done);
    wait(removed).await.unwrap();
    let entries: Vec<_> = store.entries_stream(0..2).await.collect().await;
    assert!(matches!(entries[..], [Err(_)]));
}
