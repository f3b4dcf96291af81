//! The loops of the archive. No acknowledgement waits for any of them.

mod admission;
mod archiver;
mod checking;
mod differences;
mod expiry;
mod handover;
mod latest_point;
mod offloading;
mod opening;
mod promotion;
mod reopening;
mod reporting;
mod reports;
mod standby;
mod tiering;
mod writing;

use std::sync::Arc;

use futures::FutureExt;

use crate::api::Api;

/// Runs until the node stops.
pub(crate) async fn run(api: Arc<Api>) {
    let loops = async {
        // The sender lives in the node.
        let _ = api
            .node
            .joined
            .subscribe()
            .wait_for(|has_joined| *has_joined)
            .await;
        tokio::join!(
            reporting::run(&api).boxed(),
            reopening::run(&api.node).boxed(),
            tiering::run(&api).boxed(),
            archiver::run(&api).boxed()
        );
    };
    api.node.stop.run_until_cancelled(loops).await;
}
