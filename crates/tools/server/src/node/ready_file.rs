//! Shows the readiness of the node in the modification time of a file. A check of that needs no address and no certificate.
//!
//! The file is not deleted when the node stops being ready, because a killed or blocked node could not do that either.

use std::fs::OpenOptions;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustix::fs::{Timespec, Timestamps, UTIME_NOW, futimens};
use tokio::task::spawn_blocking;

use super::status::Status;

const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
/// Tests of applications wait for the first update, so the checks before it begin sooner.
const FIRST_DELAY: Duration = Duration::from_millis(10);

pub(super) async fn update_while_ready(path: PathBuf, status: Arc<Status>) {
    let mut delay = FIRST_DELAY;
    while !status.is_ready() {
        tokio::time::sleep(delay).await;
        delay = UPDATE_INTERVAL.min(delay + delay / 8);
    }
    let mut has_failed = false;
    loop {
        if status.is_ready() {
            let file = path.clone();
            let touched = spawn_blocking(move || touch(&file)).await;
            let error = touched.unwrap_or_else(|error| Err(error.into())).err();
            if let Some(error) = error.as_ref().filter(|_| !has_failed) {
                tracing::error!(
                    file = %path.display(),
                    %error,
                    "cannot write node.ready_file, so health checks fail: choose a writable directory"
                );
            }
            has_failed = error.is_some();
        }
        tokio::time::sleep(UPDATE_INTERVAL).await;
    }
}

fn touch(path: &Path) -> io::Result<()> {
    let file = OpenOptions::new().append(true).create(true).open(path)?;
    let now = Timespec {
        tv_sec: 0,
        tv_nsec: UTIME_NOW,
    };
    let times = Timestamps {
        last_access: now,
        last_modification: now,
    };
    Ok(futimens(file, &times)?)
}
