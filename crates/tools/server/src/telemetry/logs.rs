//! The log on stderr, as text or JSON.

use std::io;
use std::sync::Arc;

use tracing_subscriber::Layer;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;

use super::log_queue::LogQueue;
use super::panics;
use super::renamed_targets::current_targets;

/// The default filter for libraries. openraft logs a warning for each failed heartbeat in each group, and an error
/// when a group stops. The crates of this workspace log the relevant events once.
const QUIET: &str = "openraft=off";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogConfig {
    pub(crate) format: LogFormat,
    /// Directives of the log filter.
    pub(crate) level: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogFormat {
    Text,
    Json,
}

/// Starts logging to stderr. Only the first call in a process has an effect. Call [`LogQueue::finish`] before the process ends.
pub(crate) fn start_logs(config: &LogConfig) -> io::Result<Arc<LogQueue>> {
    let queue = LogQueue::start(io::stderr())?;
    let filter = filter(&config.level);
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(Arc::clone(&queue))
        .log_internal_errors(false);
    let lines = match config.format {
        LogFormat::Text => lines.with_ansi(false).boxed(),
        LogFormat::Json => lines
            .json()
            .flatten_event(true)
            .with_current_span(false)
            .boxed(),
    };
    let subscriber = tracing_subscriber::registry().with(lines.with_filter(filter));
    if tracing::subscriber::set_global_default(subscriber).is_ok() {
        panics::install_hook(Arc::clone(&queue));
    }
    Ok(queue)
}

/// Whether a string is a valid filter: a level, or directives like `info,flotilla_raft=debug`.
pub(crate) fn is_log_filter(text: &str) -> bool {
    text.split(',').all(|directive| {
        let level = directive
            .rsplit_once('=')
            .map_or(directive, |(_, level)| level);
        // The parser accepts empty text as a level.
        !level.is_empty()
            && level.parse::<LevelFilter>().is_ok()
            && directive.parse::<Targets>().is_ok()
    })
}

fn filter(level: &str) -> Targets {
    let directives = format!("{QUIET},{level}");
    let written: Targets = directives
        .parse()
        .expect("invariant: the level was checked with the settings");
    // For the same target, the last directive applies: more specific names and current names must come later.
    let mut former: Vec<_> = written.iter().collect();
    former.sort_by_key(|(target, _)| target.len());
    let mut filter = written.clone();
    for (target, level) in former {
        filter = filter.with_targets(current_targets(target).map(|current| (current, level)));
    }
    filter.with_targets(&written)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_filters_are_validated() {
        for filter in [
            "info",
            "WARN",
            "off",
            "info,flotilla_raft=debug",
            "flotilla_broker=trace",
        ] {
            assert!(is_log_filter(filter), "{filter}");
        }
        for text in [
            "inof",
            "info,",
            "flotilla_raft",
            "flotilla_raft=loud",
            "",
            "info debug",
        ] {
            assert!(!is_log_filter(text), "{text:?}");
        }
    }

    #[test]
    fn filters_accept_the_targets_of_earlier_releases() {
        let logs = |level: &str, target| filter(level).would_enable(target, &tracing::Level::DEBUG);
        for (former, target) in [
            (
                "flotilla_broker::audit",
                "flotilla_broker::core::audit::log",
            ),
            (
                "flotilla_broker::metadata",
                "flotilla_broker::controllers::format_level",
            ),
            (
                "flotilla_kafka::requests::fetch",
                "flotilla_kafka::handlers::fetch",
            ),
            ("flotilla_gateway", "flotilla_http::publish"),
            ("flotilla_gateway", "flotilla_text::session"),
            ("flotilla_gateway::text::session", "flotilla_text::session"),
            ("flotilla_frontend", "flotilla_ingress::callers"),
            ("flotilla_spans", "flotilla_otlp::exporter"),
            ("flotilla_schedule", "flotilla_scheduler"),
            (
                "flotilla_schedule::progress",
                "flotilla_scheduler::progress",
            ),
            ("flotilla_connector", "flotilla_cdc_config::file"),
        ] {
            let level = format!("info,{former}=debug");
            assert!(logs(&level, target), "{former}");
            assert!(!logs(&level, "flotilla_raft"), "{former}");
            assert!(!logs(&format!("debug,{former}=off"), target), "{former}");
        }
        let specific = "flotilla_gateway::text=info,flotilla_gateway=debug";
        assert!(logs(specific, "flotilla_http"));
        assert!(!logs(specific, "flotilla_text"));
        assert!(!logs(
            "flotilla_http=info,flotilla_gateway=debug",
            "flotilla_http"
        ));
    }

    #[test]
    fn library_logs_are_off_unless_enabled() {
        use tracing::Level;
        assert!(!filter("debug").would_enable("openraft::core", &Level::ERROR));
        assert!(filter("debug").would_enable("flotilla_raft::node", &Level::DEBUG));
        assert!(filter("info,openraft=debug").would_enable("openraft::core", &Level::DEBUG));
    }
}
