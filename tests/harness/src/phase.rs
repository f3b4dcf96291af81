//! Prints the phases of a test, to help with the analysis of failures.

use std::fmt;
use std::sync::LazyLock;

use tokio::time::Instant;

static BEGUN: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Prints the start of a phase, with the time since the first phase of the process.
pub fn phase(what: impl fmt::Display) {
    eprintln!("[{:7.3} s] {what}", BEGUN.elapsed().as_secs_f64());
}
