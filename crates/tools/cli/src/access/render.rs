//! Access rules, API keys and the results of checks as text and as JSON.

use flotilla_api_json::{AccessAnswerBody, ChangedRulesBody, KeysBody};
use flotilla_client::admin::AccessPreview;
use flotilla_client::{AccessAnswer, AccessQuestion, ChangedRules, KeySummary, TokenExplanation};
use flotilla_types::Timestamp;
use serde_json::json;

use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table, or_dash, time_text_in_seconds};

pub(super) fn rules(
    rules: &[String],
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => {
            let mut table = Table::new(["PRINCIPAL", "ACTION", "RESOURCE"]);
            for rule in rules {
                let mut words = rule.splitn(3, ' ').map(str::to_owned);
                table.row([(); 3].map(|()| words.next().unwrap_or_default()));
            }
            output.line(table)
        }
        OutputFormat::Json => output.json(&json!({ "rules": rules })),
    }
}

pub(super) fn changed(
    changed: ChangedRules,
    preview: AccessPreview,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let ChangedRules { granted, revoked } = changed;
    match format {
        OutputFormat::Table if granted + revoked == 0 => output.line("nothing to change"),
        OutputFormat::Table => output.line(format!("{granted} granted, {revoked} revoked")),
        OutputFormat::Json => output.json(&json!(ChangedRulesBody::new(changed, preview))),
    }
}

pub(super) fn access(
    question: &AccessQuestion,
    result: &AccessAnswer,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => {
            let may = if result.allowed { "may" } else { "may not" };
            output.line(format!(
                "{} {may} {} {}: {}",
                result.principal,
                question.action,
                question.resource,
                result.rule.as_ref().unwrap_or(&result.reason)
            ))
        }
        OutputFormat::Json => {
            let mut body = json!(AccessAnswerBody::from(result));
            body["action"] = json!(question.action);
            body["resource"] = json!(question.resource);
            output.json(&body)
        }
    }
}

pub(super) fn explanation(
    explained: &TokenExplanation,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => {
            let mut table = Table::new(["CHECK", "", "SEEN"]);
            for finding in &explained.findings {
                let outcome = if finding.passed { "passed" } else { "FAILED" };
                table.row([
                    finding.check.clone(),
                    outcome.to_owned(),
                    finding.seen.clone(),
                ]);
            }
            output.line(table)?;
            match &explained.principal {
                Some(principal) => output.line(format!("accepted: the principal is {principal}")),
                None => output.line("refused: the token is not valid"),
            }
        }
        OutputFormat::Json => {
            let findings = explained.findings.iter().map(|finding| {
                json!({ "check": finding.check, "passed": finding.passed, "seen": finding.seen })
            });
            output.json(&json!({
                "principal": explained.principal,
                "scopes": explained.scopes,
                "claims": explained.claims,
                "findings": findings.collect::<Vec<_>>(),
            }))
        }
    }
}

/// Prints only the key to stdout, so that the output can be redirected to a file.
pub(super) fn key(
    name: &str,
    key: &str,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => output.line(key),
        OutputFormat::Json => output.json(&json!({ "name": name, "key": key })),
    }
}

pub(super) fn keys(
    keys: &[(KeySummary, Option<Timestamp>)],
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table if keys.iter().any(|(_, end)| end.is_some()) => {
            let mut table = Table::new(["KEY", "ID", "CREATED", "OVERLAP ENDS"]);
            for (key, end) in keys {
                table.row([
                    key.name.clone(),
                    key.id.clone(),
                    or_dash(time_text_in_seconds(key.created_at)),
                    or_dash(end.and_then(time_text_in_seconds)),
                ]);
            }
            output.line(table)
        }
        OutputFormat::Table => {
            let mut table = Table::new(["KEY", "ID", "CREATED"]);
            for (key, _) in keys {
                table.row([
                    key.name.clone(),
                    key.id.clone(),
                    or_dash(time_text_in_seconds(key.created_at)),
                ]);
            }
            output.line(table)
        }
        OutputFormat::Json => {
            let summaries: Vec<_> = keys.iter().map(|(key, _)| key.clone()).collect();
            let mut body = json!(KeysBody::new(&summaries));
            for (index, (_, end)) in keys.iter().enumerate() {
                if let Some(end) = end {
                    body["keys"][index]["overlap_ends_at_ms"] = json!(end.as_millis());
                }
            }
            output.json(&body)
        }
    }
}
