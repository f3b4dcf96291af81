//! Opens the data directory and verifies that it belongs to this node.

use std::path::PathBuf;
use std::time::Duration;

use flotilla_storage::{Identity, Seams, Storage, StorageConfig, StorageError};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::error::NodeError;
use super::open_files::share_of_tables;
use crate::config::ServerConfig;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Recovers the data in the directory and records this start of the node. A directory of another node is refused and
/// not changed.
pub(super) async fn open(config: &ServerConfig) -> Result<(Storage, Identity), NodeError> {
    let mut config = config.clone();
    config.storage.open_files_max = config.storage.open_files_max.min(share_of_tables());
    let opening = spawn_blocking(move || open_blocking(&config));
    opening
        .await
        .expect("invariant: opening storage does not panic")
}

/// Returns the reason to stop when the data has been deleted. Writes to files that are open would still succeed.
pub(super) async fn until_deleted(storage: &StorageConfig) -> String {
    loop {
        sleep(CHECK_INTERVAL).await;
        let parts = [storage.journal_directory(), storage.data_dir.join("tables")];
        let is_missing = |part: &PathBuf| matches!(part.try_exists(), Ok(false));
        let missing = spawn_blocking(move || parts.into_iter().find(is_missing));
        if let Ok(Some(part)) = missing.await {
            return format!(
                "{} was deleted or moved: put it back, or start the node with an empty directory to rebuild its replicas",
                part.display()
            );
        }
    }
}

fn open_blocking(config: &ServerConfig) -> Result<(Storage, Identity), NodeError> {
    let directory = config.storage.data_dir.clone();
    let storage =
        Storage::open(config.storage.clone(), Seams::real()).map_err(|source| NodeError::Open {
            directory: directory.clone(),
            source,
        })?;
    match storage.adopt_identity(config.cluster.id, config.node) {
        Ok(identity) => Ok((storage, identity)),
        Err(error) => {
            storage.close();
            Err(match error {
                StorageError::ForeignDirectory { found } => NodeError::ForeignDirectory {
                    directory,
                    found,
                    node: config.node,
                    cluster: config.cluster.id,
                    cluster_name: config.cluster.name.clone(),
                },
                source => NodeError::Adopt { directory, source },
            })
        }
    }
}
