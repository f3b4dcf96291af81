//! What a panic does to a node. Each one is logged and counted.
//!
//! | Place of the panic | Effect |
//! |---|---|
//! | a check of an invariant, or an essential task: Raft, the loops of the broker, the ports | this hook ends the process |
//! | a thread of storage | storage reports a failure, which stops the node |
//! | a worker | its supervisor starts the work again |
//! | a request or a connection | only that one fails |

use std::fs::File;
use std::io::Write;
use std::panic::{self, PanicHookInfo};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use flotilla_net::is_in_essential_task;
use flotilla_types::invariant;

use super::log_queue::LogQueue;
use crate::exit::ServerExit;

/// Names a file to which the node appends its panics. A test that does not read the logs of its nodes
/// learns of them that way.
const PANIC_FILE_VARIABLE: &str = "TEST_PANIC_FILE";

static PANICS: AtomicU64 = AtomicU64::new(0);

pub(super) fn panic_count() -> u64 {
    PANICS.load(Ordering::Relaxed)
}

pub(super) fn install_hook(log: Arc<LogQueue>) {
    panic::set_hook(Box::new(move |panic| {
        PANICS.fetch_add(1, Ordering::Relaxed);
        let reason = message_of(panic);
        let is_fatal = invariant::is_failure(reason) || is_in_essential_task();
        let effect = if is_fatal { ", and the node stops" } else { "" };
        let place = panic.location().map(ToString::to_string);
        let place = place.as_deref().unwrap_or("an unknown place");
        tracing::error!(
            reason,
            place,
            thread = std::thread::current().name(),
            "a thread panicked at {place}: this is a defect{effect}"
        );
        append_to_panic_file(&format!("{place}: {reason}\n"));
        log.finish();
        if is_fatal {
            // Unwinding would release the locks of a state that is half changed, and another thread could save it.
            std::process::exit(i32::from(ServerExit::Failed.code()));
        }
    }));
}

fn append_to_panic_file(line: &str) {
    let Some(path) = std::env::var_os(PANIC_FILE_VARIABLE) else {
        return;
    };
    let file = File::options().create(true).append(true).open(&path);
    if let Err(error) = file.and_then(|mut file| file.write_all(line.as_bytes())) {
        tracing::error!(%error, ?path, "cannot write the panic to its file");
    }
}

fn message_of<'a>(panic: &'a PanicHookInfo<'_>) -> &'a str {
    let payload = panic.payload();
    let text = payload.downcast_ref::<&str>().copied();
    let text = text.or_else(|| payload.downcast_ref::<String>().map(String::as_str));
    text.unwrap_or("unknown")
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use flotilla_net::essential;
    use futures::FutureExt;

    use super::*;
    use crate::telemetry::{LogConfig, LogFormat, start_logs};

    /// Set in the child process. The hook belongs to the whole process, and may end it.
    const CASE_VARIABLE: &str = "PANIC_TEST_CASE";

    fn run_case(case: &str) {
        let format = if case.ends_with("json") {
            LogFormat::Json
        } else {
            LogFormat::Text
        };
        let level = "info".to_owned();
        start_logs(&LogConfig { format, level }).unwrap();
        let caught = panic::catch_unwind(|| {
            flotilla_types::invariant!(1, !case.starts_with("invariant"), "on purpose");
            if case.starts_with("essential") {
                let task = async { assert!(case.is_empty(), "on purpose") };
                essential(task).now_or_never();
            }
            panic!("on purpose");
        });
        assert!(caught.is_err());
        assert_eq!(panic_count(), 1);
    }

    #[test]
    fn every_panic_is_logged_and_a_fatal_one_ends_the_process() {
        if let Ok(case) = std::env::var(CASE_VARIABLE) {
            return run_case(&case);
        }
        let test_name = std::thread::current().name().unwrap().to_owned();
        for (case, code) in [
            ("request", 0),
            ("request in json", 0),
            ("invariant", 70),
            ("essential in json", 70),
        ] {
            let panic_file = tempfile::NamedTempFile::new().unwrap();
            let output = Command::new(std::env::current_exe().unwrap())
                .args(["--exact", &test_name])
                .env(CASE_VARIABLE, case)
                .env(PANIC_FILE_VARIABLE, panic_file.path())
                .output()
                .unwrap();
            let log = String::from_utf8(output.stderr).unwrap();
            assert_eq!(output.status.code(), Some(code), "{case}: {log}");
            let line = log
                .lines()
                .find(|line| line.contains("panicked at crates/"));
            assert!(
                line.is_some_and(|line| line.contains("on purpose")),
                "{case}: {log}"
            );
            let appended = std::fs::read_to_string(panic_file.path()).unwrap();
            assert!(appended.contains("on purpose"), "{case}: {appended}");
        }
    }
}
