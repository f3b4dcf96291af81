//! The command `flotilla server`.

use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

use flotilla_cli::OutputFormat;
use flotilla_net::essential;
use serde_json::{Value, json};
use tokio::runtime::{Builder, Runtime};

use crate::allocator;
use crate::args::ServerArgs;
use crate::config::{self, ConfigError, Loaded, ServerConfig, Sources};
use crate::exit::ServerExit;
use crate::node::{self, NodeError, ReloadSignal, StopSignals};
use crate::telemetry::{MetricsRecorder, start_logs};

/// Timeout for busy threads to end after all tasks have ended.
const RUNTIME_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) fn run(args: &ServerArgs, format: OutputFormat) -> ServerExit {
    let loaded = match sources(args).and_then(|sources| config::load(&sources)) {
        Ok(loaded) => loaded,
        Err(error) => return complain(error, format),
    };
    if args.print_config {
        return print(&match format {
            OutputFormat::Table => config::to_toml(&loaded.config),
            OutputFormat::Json => line(&config::to_json(&loaded.config)),
        });
    }
    if args.check_config {
        if let Err(error) = loaded.config.archive.open() {
            return complain(NodeError::from(error), format);
        }
        return print(&checked(&loaded.warnings, format));
    }
    let log = match start_logs(&loaded.config.log) {
        Ok(log) => log,
        Err(error) => return complain(error, format),
    };
    allocator::limit_arenas(&loaded);
    introduce(&loaded, args.container);
    let ended = start(&loaded.config, args.supervised);
    let exit = match ended {
        Ok(()) => ServerExit::Stopped,
        Err(error) => {
            // Supervisors show the last line, and the threads of a failed storage are still running.
            log.reserve_for_this_thread();
            tracing::error!(
                reason = format!("{error:#}"),
                "the node stops because of an error"
            );
            match error.downcast_ref::<NodeError>() {
                Some(NodeError::Failed { .. }) => ServerExit::Failed,
                _ => ServerExit::CannotStart,
            }
        }
    };
    log.finish();
    exit
}

fn start(config: &ServerConfig, supervised: bool) -> anyhow::Result<()> {
    let recorder = MetricsRecorder::install()?;
    let runtime = build_runtime(config)?;
    let ended = runtime.block_on(async {
        let stop_signals = StopSignals::listen(supervised)?;
        let reload_signal = ReloadSignal::listen()?;
        let running = Box::pin(node::run(config, recorder, stop_signals, reload_signal));
        essential(running).await?;
        anyhow::Ok(())
    });
    runtime.shutdown_timeout(RUNTIME_SHUTDOWN_TIMEOUT);
    ended
}

fn build_runtime(config: &ServerConfig) -> io::Result<Runtime> {
    Builder::new_multi_thread()
        .worker_threads(config.runtime.worker_threads)
        .max_blocking_threads(config.runtime.blocking_threads_max)
        .thread_name("flotilla")
        .enable_all()
        .build()
}

pub(crate) fn sources(args: &ServerArgs) -> Result<Sources, ConfigError> {
    let mut flags = Vec::new();
    for pair in &args.set {
        let (key, value) = pair.split_once('=').ok_or_else(|| ConfigError::SetSyntax {
            found: pair.clone(),
        })?;
        flags.push((key.trim().to_owned(), value.trim().to_owned(), "set"));
    }
    for (key, value, flag) in args.settings() {
        flags.push((key.to_owned(), value.to_owned(), flag));
    }
    Ok(Sources {
        file: args.config.clone(),
        working_directory: PathBuf::new(),
        environment: config::environment_of_process(),
        flags,
        is_container: args.container,
    })
}

/// Logs the version, the identity and the sources of settings of the node.
fn introduce(loaded: &Loaded, is_container: bool) {
    let config = &loaded.config;
    for file in &loaded.files {
        tracing::info!(file = %file.display(), "read settings");
    }
    for warning in &loaded.warnings {
        tracing::warn!("{warning}");
    }
    tracing::info!(
        version = crate::VERSION,
        node = %config.node,
        cluster = config.cluster.name,
        cluster_id = %config.cluster.id,
        nodes = config.cluster.nodes.len(),
        memory_bytes = config.memory.limit_bytes,
        data_dir = %config.storage.data_dir.display(),
        "starting"
    );
    if !config.listen.client.is_loopback() {
        return;
    }
    if is_container {
        tracing::warn!(
            "the node listens on loopback, so published ports do not reach it: set listen.host=0.0.0.0"
        );
    } else {
        tracing::info!(
            "the node accepts connections from this machine only; to accept others, set \
             --listen-host 0.0.0.0 and --advertise-client HOST"
        );
    }
}

/// The output of `--check-config` for valid settings.
fn checked(warnings: &[String], format: OutputFormat) -> String {
    match format {
        OutputFormat::Table => {
            for warning in warnings {
                note(&format!("warning: {warning}"));
            }
            "the settings are valid\n".to_owned()
        }
        OutputFormat::Json => line(&json!({ "valid": true, "warnings": warnings })),
    }
}

pub(crate) fn complain(error: impl Into<anyhow::Error>, format: OutputFormat) -> ServerExit {
    let message = format!("{:#}", error.into());
    match format {
        OutputFormat::Table => note(&format!("error: {message}")),
        OutputFormat::Json => {
            let error = json!({ "code": "CONFIG_INVALID", "message": message });
            note(&json!({ "error": error }).to_string());
        }
    }
    ServerExit::Settings
}

fn line(value: &Value) -> String {
    format!("{value}\n")
}

fn print(text: &str) -> ServerExit {
    let mut stdout = io::stdout().lock();
    match stdout
        .write_all(text.as_bytes())
        .and_then(|()| stdout.flush())
    {
        Ok(()) => ServerExit::Stopped,
        Err(error) => {
            note(&format!("error: cannot write to stdout: {error}"));
            ServerExit::CannotStart
        }
    }
}

#[expect(
    clippy::print_stderr,
    reason = "there is no log before the settings are known"
)]
pub(crate) fn note(text: &str) {
    eprintln!("{}", flotilla_encoding::visible_text(text));
}
