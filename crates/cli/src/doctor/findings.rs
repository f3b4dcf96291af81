//! Problems with their remedies, as text and as JSON.

use flotilla_client::admin::ClusterSurvey;
use serde::Serialize;

use crate::Output;
use crate::failure::Failure;
use crate::output::{OutputFormat, one_line};

/// From the worst to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Severity {
    /// Records or requests are refused or lost now, or one more failure would cause that.
    Critical,
    Warning,
    /// It may be intended.
    Note,
}

#[derive(Debug, Serialize)]
pub(super) struct Finding {
    severity: Severity,
    /// Never changes its meaning.
    code: &'static str,
    problem: String,
    remedies: Vec<Remedy>,
}

#[derive(Debug, Serialize)]
struct Remedy {
    advice: String,
    /// Empty if no command can do it.
    command: String,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Findings(Vec<Finding>);

impl Finding {
    pub(super) fn remedy(
        &mut self,
        advice: impl Into<String>,
        command: impl Into<String>,
    ) -> &mut Self {
        self.remedies.push(Remedy {
            advice: advice.into(),
            command: command.into(),
        });
        self
    }
}

impl Findings {
    pub(super) fn add(
        &mut self,
        severity: Severity,
        code: &'static str,
        problem: String,
    ) -> &mut Finding {
        self.0.push_mut(Finding {
            severity,
            code,
            problem,
            remedies: Vec::new(),
        })
    }

    /// Findings of one severity keep their order, in which causes come before their effects.
    pub(super) fn sorted(mut self) -> Self {
        self.0.sort_by_key(|finding| finding.severity);
        self
    }

    pub(super) fn count(&self, severity: Severity) -> usize {
        self.0
            .iter()
            .filter(|finding| finding.severity == severity)
            .count()
    }

    pub(super) fn print(
        &self,
        survey: &ClusterSurvey,
        format: OutputFormat,
        output: &mut Output,
    ) -> Result<(), Failure> {
        if format == OutputFormat::Json {
            return output.json(&serde_json::json!({ "findings": self }));
        }
        for finding in &self.0 {
            let severity = format!("{:?}", finding.severity).to_uppercase();
            output.line(format_args!("{severity:<9} {}", one_line(&finding.problem)))?;
            for Remedy { advice, command } in &finding.remedies {
                match command.as_str() {
                    "" => output.line(format_args!("{:10}{advice}", ""))?,
                    command => {
                        output.line(format_args!("{:10}{advice}:\n{:12}{command}", "", ""))?
                    }
                }
            }
        }
        let [critical, warnings, notes] = [Severity::Critical, Severity::Warning, Severity::Note]
            .map(|severity| self.count(severity));
        let (nodes, partitions) = (survey.cluster.nodes.len(), survey.cluster.partitions.len());
        output.line(format_args!("nodes: {nodes}, partitions: {partitions}; critical: {critical}, warnings: {warnings}, notes: {notes}"))
    }
}
