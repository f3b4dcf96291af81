//! What earlier connectors have left: replication slots, and configurations that are refused today.

use flotilla_client::admin::{ClusterSurvey, ConnectorDescription, ConnectorDetails, KeptSlot};

use crate::command::about;
use crate::findings::{Findings, Severity};

pub(crate) fn examine(findings: &mut Findings, survey: &ClusterSurvey) {
    let existing = survey.connectors.iter().flatten();
    for connector in existing.chain(&survey.deleted_connectors) {
        let Some(details) = survey.connector_details.get(&connector.name) else {
            continue;
        };
        findings.about("connector", &connector.name, |findings| {
            match details.kept_slot() {
                Some(reason) => examine_slot(findings, connector, reason),
                None => examine_exemptions(findings, connector, details),
            }
        });
    }
}

fn examine_slot(findings: &mut Findings, connector: &ConnectorDescription, reason: KeptSlot) {
    let name = &connector.name;
    let slot = match &connector.state {
        Some(state) if !state.detail.is_empty() => format!("{} ({})", state.slot, state.detail),
        Some(state) => format!(
            "{}, for which the database keeps {} MiB of its log",
            state.slot,
            state.retained_bytes >> 20
        ),
        None => "in its database".to_owned(),
    };
    let problem = format!("deleted connector {name} has left its replication slot {slot}");
    let finding = findings.add(Severity::Warning, "connector-slot-kept", problem);
    if reason == KeptSlot::ForSuccessor {
        let create = about("connector create", name, "--file FILE");
        finding.remedy("to continue where it was, create it again", create);
        let drop = about("connector drop-slot", name, "");
        finding.remedy(
            "or drop the slot before the disk of the database is full",
            drop,
        );
    } else {
        finding.remedy(
            "the slot is dropped when the database is back; if it is gone, forget the slot",
            about("connector drop-slot", name, "--force"),
        );
    }
}

fn examine_exemptions(
    findings: &mut Findings,
    connector: &ConnectorDescription,
    details: &ConnectorDetails,
) {
    let name = &connector.name;
    for (property, reason) in &details.exemptions {
        let problem = format!(
            "connector {name} works, but any change of its properties is refused until this is corrected: {property}: {reason}"
        );
        let command = about("connector alter", name, "--config PROPERTY=VALUE");
        findings
            .add(Severity::Warning, "connector-outdated", problem)
            .remedy("correct the property", command);
    }
}
