//! `generate`: files for monitoring and running a cluster.

mod dashboards;
mod grafana;
mod panel;
mod scrape_config;

use std::fs;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use flotilla_client::admin::NodeReport;

use crate::error::CommandError;
use crate::{Exit, GlobalOptions, Io};

pub(crate) use scrape_config::ScrapeConfig;

pub(crate) const ALERTS: &str = include_str!("../../../../../cluster/monitoring/alerts.yaml");
const SYSTEMD: &str = include_str!("../../../../../cluster/package/debian/flotilla.service");
const COMPOSE: &str = include_str!("compose.yml");
const HTTP_PORT: &str = "7402";

#[derive(Clone, Debug, Subcommand)]
pub enum GenerateCommand {
    /// Print the alert rules for Prometheus
    Alerts(AlertsArgs),
    /// Write the dashboards for Grafana, and the files with which it loads them
    Dashboards(DashboardsArgs),
    /// Print a configuration for Prometheus that scrapes the nodes of this cluster
    ///
    /// With TLS, put the authority beside it as ca.crt. With http.metrics_key_file, put a copy of that file there as metrics.key.
    Prometheus,
    /// Print a file for Docker Compose that runs Prometheus and Grafana with the other generated files
    Compose,
    /// Print a unit for systemd that runs a node with this program
    Systemd(SystemdArgs),
}

#[derive(Args, Clone, Debug)]
pub struct AlertsArgs {
    /// Where you publish the directory docs, for the links to the runbooks
    #[arg(long, value_name = "URL", default_value = "docs")]
    docs_url: String,
}

#[derive(Args, Clone, Debug)]
pub struct DashboardsArgs {
    /// Directory for the files; files of an earlier run are replaced
    #[arg(long, value_name = "DIRECTORY", default_value = "grafana")]
    directory: PathBuf,
}

#[derive(Args, Clone, Debug)]
pub struct SystemdArgs {
    /// The settings of the node
    #[arg(
        long,
        value_name = "FILE",
        default_value = "/etc/flotilla/flotilla.toml"
    )]
    config: PathBuf,
}

pub(crate) async fn run(
    command: GenerateCommand,
    global: &GlobalOptions,
    io: &mut Io,
) -> Result<Exit, CommandError> {
    let text = match command {
        GenerateCommand::Alerts(args) => {
            let url = args.docs_url.trim_end_matches('/').replace('\'', "''");
            ALERTS.replace("runbook_url: 'docs/", &format!("runbook_url: '{url}/"))
        }
        GenerateCommand::Dashboards(args) => {
            write_files(&args.directory, grafana::files(dashboards::ALL))?;
            io.output.result(
                "directory",
                &args.directory.display().to_string(),
                "dashboards written",
                global.output,
            )?;
            return Ok(Exit::Done);
        }
        GenerateCommand::Prometheus => io.interrupt.unless_raised(prometheus(global)).await?,
        GenerateCommand::Compose => COMPOSE.to_owned(),
        GenerateCommand::Systemd(args) => systemd(&args.config)?,
    };
    io.output.data(text.as_bytes())?;
    Ok(Exit::Done)
}

async fn prometheus(global: &GlobalOptions) -> Result<String, CommandError> {
    let admin = global.admin().await?;
    let described = tokio::try_join!(admin.describe_cluster(), admin.describe_nodes());
    let (cluster, reports) = described.map_err(CommandError::cluster("describe the cluster"))?;
    let setting = |report: Option<&NodeReport>, key| report?.settings.get(key).cloned();
    let targets = cluster.nodes.iter().map(|node| {
        // A node that is down is assumed to have the default port.
        let listens = setting(
            reports.iter().find(|report| report.node == node.id),
            "listen.http",
        )
        .unwrap_or_default();
        let host = node
            .addresses
            .client
            .rsplit_once(':')
            .map_or("", |(host, _)| host);
        format!(
            "{host}:{}",
            listens.rsplit_once(':').map_or(HTTP_PORT, |(_, port)| port)
        )
    });
    let config = ScrapeConfig {
        targets: targets.collect(),
        cluster: setting(reports.first(), "cluster.name").unwrap_or_default(),
        has_tls: reports
            .iter()
            .any(|report| report.certificate_expires_at.is_some()),
        has_metrics_key: reports.iter().any(|report| {
            setting(Some(report), "http.metrics_key_file").is_some_and(|file| file != "off")
        }),
    };
    Ok(config.to_yaml())
}

fn systemd(config: &Path) -> Result<String, CommandError> {
    let quoted = |path: std::io::Result<PathBuf>| {
        let path = path.map_err(|source| CommandError::Read {
            name: "the current directory or program".to_owned(),
            source,
        })?;
        Ok::<_, CommandError>(format!(
            "{:?}",
            path.display()
                .to_string()
                .replace('%', "%%")
                .replace('$', "$$")
        ))
    };
    let start = format!(
        "ExecStart={} server --config {}",
        quoted(std::env::current_exe())?,
        quoted(std::path::absolute(config))?
    );
    Ok(SYSTEMD
        .lines()
        .map(|line| {
            if line.starts_with("ExecStart=") {
                &start
            } else {
                line
            }
        })
        .flat_map(|line| [line, "\n"])
        .collect())
}

fn write_files(directory: &Path, files: Vec<(String, String)>) -> Result<(), CommandError> {
    files.into_iter().try_for_each(|(name, text)| {
        let path = directory.join(name);
        let written = fs::create_dir_all(path.parent().unwrap_or(directory))
            .and_then(|()| fs::write(&path, text));
        written.map_err(CommandError::cannot_write(&path))
    })
}
