//! Metrics of the process from the operating system, with the standard names of Prometheus clients.

use std::fs;

use flotilla_broker::{Clock, SystemClock};
use metrics::{counter, describe_counter, describe_gauge, gauge};
use rustix::process::{Resource, getrlimit};

use super::log_queue::dropped_lines;
use super::panics::panic_count;

/// Clock ticks per second in `/proc`. Linux reports the same value to programs on every architecture.
const TICKS_PER_SECOND: u64 = 100;

const MEMORY: &str = "process_resident_memory_bytes";
const PROCESSOR: &str = "process_cpu_seconds_total";
const FILES: &str = "process_open_fds";
const FILES_MAX: &str = "process_max_fds";
const DROPPED_LINES: &str = "flotilla_log_lines_dropped_total";
const PANICS: &str = "flotilla_node_panics_total";
const START: &str = "process_start_time_seconds";
const BUILD: &str = "flotilla_build_info";

pub(super) fn describe() {
    describe_gauge!(MEMORY, "Resident memory of the process in bytes");
    describe_counter!(PROCESSOR, "CPU time of the process in whole seconds");
    describe_gauge!(FILES, "Open file descriptors, including sockets");
    describe_gauge!(FILES_MAX, "Limit of open file descriptors");
    describe_counter!(
        DROPPED_LINES,
        "Lines of the log that were dropped, because its reader was too slow"
    );
    describe_counter!(PANICS, "Panics in this process; each one is a defect");
    describe_gauge!(START, "Start of the process in seconds since 1970");
    gauge!(START).set(SystemClock.now().as_millis() as f64 / 1_000.0);
    describe_gauge!(BUILD, "Always 1; the label contains the version");
    gauge!(BUILD, "version" => crate::VERSION).set(1.0);
}

/// Records the current values. A metric whose value is not available keeps its previous value.
pub(super) fn record() {
    if let Some(bytes) = resident_bytes() {
        #[expect(clippy::cast_precision_loss, reason = "a gauge needs no exact value")]
        gauge!(MEMORY).set(bytes as f64);
    }
    if let Some(seconds) = processor_seconds() {
        counter!(PROCESSOR).absolute(seconds);
    }
    counter!(DROPPED_LINES).absolute(dropped_lines());
    counter!(PANICS).absolute(panic_count());
    if let Some(files_max) = getrlimit(Resource::Nofile).current {
        #[expect(clippy::cast_precision_loss, reason = "a gauge needs no exact value")]
        gauge!(FILES_MAX).set(files_max as f64);
    }
    if let Ok(files) = fs::read_dir("/proc/self/fd") {
        #[expect(clippy::cast_precision_loss, reason = "a gauge needs no exact value")]
        gauge!(FILES).set(files.count() as f64);
    }
}

fn resident_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: u64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes << 10)
}

fn processor_seconds() -> Option<u64> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // The process name, in parentheses, can contain spaces. User and system time are the 12th and 13th fields after it.
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace().skip(11);
    let user: u64 = fields.next()?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    Some((user + system) / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_memory_and_cpu_time_are_reported() {
        let bytes = resident_bytes().unwrap();
        assert!((1 << 20..1 << 40).contains(&bytes), "{bytes}");
        assert!(processor_seconds().is_some());
    }
}
