//! Findings as text and as JSON.

use flotilla_api_json::ClusterFindingBody;
use flotilla_client::admin::ClusterSurvey;
use flotilla_doctor::{Finding, Remedy, Severity};
use serde_json::{Value, json};

use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, one_line};

/// The text has this many findings of one kind, and JSON has all.
const REPEATS_MAX: usize = 10;

pub(super) fn list(
    findings: &[Finding],
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        return output.json(&json!({ "findings": findings_json(findings) }));
    }
    for finding in Finding::abridge(findings, REPEATS_MAX) {
        let severity = finding.severity.as_str().to_uppercase();
        output.line(format_args!("{severity:<9} {}", one_line(&finding.problem)))?;
        for Remedy { advice, command } in &finding.remedies {
            let advice = one_line(advice);
            match one_line(command).as_str() {
                "" => output.line(format_args!("{:10}{advice}", ""))?,
                command => output.line(format_args!("{:10}{advice}:\n{:12}{command}", "", ""))?,
            }
        }
    }
    Ok(())
}

/// The list, and a summary.
pub(super) fn findings(
    findings: &[Finding],
    survey: &ClusterSurvey,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    list(findings, format, output)?;
    if format == OutputFormat::Json {
        return Ok(());
    }
    let [critical, warnings, notes] =
        [Severity::Critical, Severity::Warning, Severity::Note].map(|severity| {
            findings
                .iter()
                .filter(|one| one.severity == severity)
                .count()
        });
    let (nodes, partitions) = (survey.cluster.nodes.len(), survey.cluster.partitions.len());
    output.line(format_args!("nodes: {nodes}, partitions: {partitions}; critical: {critical}, warnings: {warnings}, notes: {notes}"))
}

pub(super) fn findings_json(findings: &[Finding]) -> Value {
    findings.iter().map(ClusterFindingBody::for_cli).collect()
}
