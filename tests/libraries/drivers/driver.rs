//! The Rust worker of the suite for the libraries. The payload of each job says what its handler does.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the suite reads the output"
)]

use std::collections::BTreeMap;
use std::error::Error;
use std::process::ExitCode;
use std::time::{Duration, UNIX_EPOCH};
use std::{env, fs};

use flotilla_client::{
    Client, ClientConfig, ClientError, ClientTls, ClientTlsFiles, Credentials, HandlerError,
    QueueJob, WorkName, WorkerOptions,
};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

const CRASH_CODE: i32 = 70;
const DEFERRALS: u32 = 3;

static RUNS: Mutex<BTreeMap<String, u32>> = Mutex::new(BTreeMap::new());

#[derive(Deserialize)]
struct Payload {
    id: String,
    #[serde(default)]
    ms: u64,
    #[serde(default, rename = "do")]
    action: Action,
}

#[derive(Default, Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
enum Action {
    #[default]
    Accept,
    Block,
    Crash,
    Defer,
    Fail,
    Hang,
    Reject,
    Retry,
}

#[tokio::main]
async fn main() -> ExitCode {
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .init();
    let Err(error) = work().await else {
        return ExitCode::SUCCESS;
    };
    match error.downcast_ref().and_then(ClientError::api_error) {
        Some(error) => eprintln!("{}: {}", error.code.as_str(), error.message),
        None => eprintln!("{error}"),
    }
    ExitCode::FAILURE
}

async fn work() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<_> = env::args().skip(1).collect();
    let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
    let ["work", queue, concurrency, timeout_ms, grace_ms] = arguments[..] else {
        return Err("usage: queue_driver work QUEUE CONCURRENCY TIMEOUT_MS GRACE_MS".into());
    };
    let mut options = WorkerOptions::default();
    options.concurrency = concurrency.parse()?;
    options.timeout = Duration::from_millis(timeout_ms.parse()?);
    options.grace = Duration::from_millis(grace_ms.parse()?);
    let mut terminate = signal(SignalKind::terminate())?;
    let client = Client::connect(config()?).await?;
    let queue = client.queue(WorkName::parse(queue)?);
    println!("{}", json!({"event": "ready"}));
    Ok(queue.work(&options, terminate.recv(), handle).await?)
}

fn config() -> Result<ClientConfig, Box<dyn Error>> {
    let mut config = ClientConfig::new(env::var("FLOTILLA_BOOTSTRAP")?.split(','));
    if let Some(file) = env::var_os("FLOTILLA_CA_FILE") {
        config.tls = Some(ClientTls::load(&ClientTlsFiles {
            authorities: Some(file.into()),
            own: None,
        })?);
    }
    if let Some(file) = env::var_os("FLOTILLA_TOKEN_FILE") {
        config.credentials = Some(Credentials::bearer(fs::read_to_string(file)?.trim())?);
    }
    Ok(config)
}

async fn handle(job: QueueJob) -> Result<(), HandlerError> {
    let payload: Payload = serde_json::from_slice(job.record.value.as_deref().unwrap_or_default())?;
    let print = |event: &str| {
        let at_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
        println!(
            "{}",
            json!({"event": event, "id": payload.id, "attempt": job.attempt, "at_ms": at_ms})
        );
    };
    print("start");
    let time = Duration::from_millis(payload.ms);
    if payload.action == Action::Block {
        tokio::task::spawn_blocking(move || block(time)).await?;
    } else if !time.is_zero() && tokio::time::timeout(time, job.cancelled()).await.is_ok() {
        print("cancelled");
        return Err("cancelled".into());
    }
    match payload.action {
        Action::Crash => std::process::exit(CRASH_CODE),
        Action::Fail => Err("boom".into()),
        Action::Hang => std::future::pending().await,
        Action::Reject => Err(HandlerError::Reject("bad job".to_owned())),
        Action::Retry if job.attempt == 1 => Err(HandlerError::RetryAfter(
            Duration::from_secs(1),
            "later".to_owned(),
        )),
        Action::Defer if count_run(&payload.id) <= DEFERRALS => {
            Err(HandlerError::Defer(Duration::from_millis(100)))
        }
        Action::Accept | Action::Block | Action::Defer | Action::Retry => {
            print("done");
            Ok(())
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "it stands for blocking work")]
fn block(time: Duration) {
    // The duration of the job is the subject of the test.
    std::thread::sleep(time);
}

fn count_run(id: &str) -> u32 {
    *RUNS
        .lock()
        .entry(id.to_owned())
        .and_modify(|runs| *runs += 1)
        .or_insert(1)
}
