//! `support-bundle`: what another person needs to understand a problem.
//!
//! It has no records, and no configuration of subscriptions and connectors, whose URLs and properties can contain secrets.

use std::fs::File;
use std::io::Write;
use std::path::PathBuf;

use clap::Args;
use flotilla_api_json::ReplicaBody;
use flotilla_client::admin::{ClusterSurvey, NodeReport};
use serde_json::{Value, json};

use super::examine;
use super::render::findings_json;
use crate::Exit;
use crate::context::Context;
use crate::error::CommandError;

#[derive(Args, Clone, Debug)]
pub struct BundleArgs {
    /// The file to write; it must not exist [default: flotilla-support-TIME.json]
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
}

pub(crate) async fn write(args: BundleArgs, context: Context<'_>) -> Result<Exit, CommandError> {
    let Context { global, output, .. } = context;
    let admin = global.admin().await?;
    let examination = examine(&admin, admin.describe_nodes_with_metrics(), global).await?;
    let survey = &examination.survey;
    let topics = admin
        .describe_topics(&[])
        .await
        .unwrap_or_default()
        .into_iter();
    let configs =
        topics.filter_map(|(name, topic)| Some((name.to_string(), json!(topic.ok()?.config))));
    let bundle = json!({
        "taken_at": survey.taken_at.to_rfc_3339(),
        "version": env!("CARGO_PKG_VERSION"),
        "cluster_id": survey.cluster.cluster_id.to_string(),
        "metadata_leader": survey.cluster.metadata_leader.map(|leader| leader.node.get()),
        "findings": findings_json(&examination.findings()),
        "nodes": examination.nodes.iter().flatten().map(node).collect::<Vec<_>>(),
        "topic_configs": configs.collect::<serde_json::Map<_, _>>(),
        "partitions": partitions(survey),
    });
    let path = args.file.unwrap_or_else(|| {
        format!(
            "flotilla-support-{}.json",
            survey.taken_at.as_millis() / 1_000
        )
        .into()
    });
    let name = path.display().to_string();
    let written = File::create_new(&path)
        .and_then(|mut file| file.write_all(format!("{bundle:#}\n").as_bytes()));
    written.map_err(CommandError::cannot_create(&path))?;
    output.note("the file has names, addresses and error messages, but no records and no logs: read it before you share it");
    output.result("file", &name, "written", global.output)?;
    Ok(Exit::Done)
}

fn node(report: &NodeReport) -> Value {
    json!({
        "id": report.node.get(),
        "version": report.version,
        "uptime_seconds": report.uptime.as_secs(),
        "clock_ahead_ms": report.clock_ahead_ms,
        "failed_checks": report.failed_checks,
        "settings": report.settings,
        "metrics": report.metrics.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect::<Vec<_>>(),
    })
}

fn partitions(survey: &ClusterSurvey) -> Vec<Value> {
    let partitions = survey.cluster.partitions.iter().map(|partition| {
        json!({
            "topic": partition.topic.as_str(),
            "partition": partition.index.get(),
            "raft_group": partition.raft_group.get(),
            "leader": partition.leader.map(|leader| leader.node.get()),
            "leader_epoch": partition.leader.map(|leader| leader.epoch.get()),
            "log_start": partition.log_start.map(|offset| offset.get()),
            "high_watermark": partition.high_watermark.map(|offset| offset.get()),
            "stored_bytes": partition.stored_bytes,
            "replicas": ReplicaBody::all_of(partition, &survey.replication),
        })
    });
    partitions.collect()
}
