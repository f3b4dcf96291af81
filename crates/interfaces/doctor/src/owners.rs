//! Subscriptions and connectors whose owners lack rights.

use flotilla_client::WorkName;
use flotilla_client::admin::WorkOwner;

use crate::command::about;
use crate::findings::{Findings, Severity};

/// Returns whether the work is stopped because of its owner. `waiting` describes its lag.
pub(crate) fn examine(
    findings: &mut Findings,
    kind: &str,
    name: &WorkName,
    owner: Option<&WorkOwner>,
    waiting: Option<String>,
) -> bool {
    let Some(owner) = owner else {
        return false;
    };
    let finding = match &owner.refusal {
        Some(refusal) => {
            let waiting = waiting
                .map(|waiting| format!("; {waiting}"))
                .unwrap_or_default();
            let problem = format!("{kind} {name} is stopped: {refusal}{waiting}");
            findings.add(Severity::Warning, "owner-lacks-access", problem)
        }
        None if owner.missing_rules.is_empty() => return false,
        None => {
            let problem = format!(
                "{kind} {name} runs only because it is older than the checks of owners: its owner {} lacks rules that \
                 it needs, and cannot redirect or repeat its data",
                owner.name
            );
            findings.add(Severity::Warning, "owner-lacks-rules", problem)
        }
    };
    for rule in &owner.missing_rules {
        let words: Vec<_> = rule.splitn(3, ' ').map(quoted).collect();
        let command = format!("flotilla acl grant {}", words.join(" "));
        finding.remedy("if the owner should have this right, grant it", command);
    }
    let command = about(
        &format!("{kind} set-owner"),
        format_args!("{name} OWNER"),
        "",
    );
    finding.remedy("to run it with other rights, change its owner", command);
    owner.refusal.is_some()
}

/// For a shell. Issuers of tokens choose the names of principals.
fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | ':');
    if word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}
