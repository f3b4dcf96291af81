//! The loop of tiered storage.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::expiry::{ExpiryError, expire_all};
use super::offloading::{Obstacle, offload_all};
use super::reporting::set_condition;
use crate::api::Api;

pub(super) async fn run(api: &Api) {
    let node = &api.node;
    let pause = node.config.retention_check();
    // The archive of a new cluster is empty for its first interval.
    let first_point_time = node
        .config
        .archive
        .as_ref()
        .map_or(Duration::ZERO, |config| 2 * config.interval);
    let first_point_at = Instant::now() + first_point_time;
    loop {
        sleep(pause).await;
        let expired = expire_all(node).await;
        let conditions = node.raft.conditions();
        match &expired {
            Err(error @ ExpiryError::NoArchive) => {
                conditions.raise("archive-unreadable", "setting", error.to_string())
            }
            Ok(()) | Err(ExpiryError::Archive(_)) => {
                conditions.clear("archive-unreadable", "setting")
            }
        }
        let begun_at = Instant::now();
        let mut offloaded = offload_all(api).await;
        while offloaded == Ok(true) && begun_at.elapsed() < 6 * pause {
            offloaded = offload_all(api).await;
        }
        let problem = match offloaded {
            Err(Obstacle::Unreadable { .. }) if Instant::now() < first_point_at => None,
            Err(obstacle) => Some(format!(
                "tiered topics keep their records on the disks, because {obstacle}"
            )),
            Ok(_) => expired.err().map(|error| error.to_string()),
        };
        set_condition(node, "tiering-stopped", problem);
    }
}
