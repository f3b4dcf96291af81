//! Quotas that limit nobody, and the quota of a caller that cannot see the conditions of the nodes.

use flotilla_client::QuotaKind;
use flotilla_client::admin::{Quota, QuotaUsage};

use crate::findings::{Findings, Severity};

pub(crate) fn examine(findings: &mut Findings, usage: &QuotaUsage) {
    let mut stored = usage
        .uses
        .iter()
        .filter(|one| one.kind == QuotaKind::StoredBytes);
    if stored.any(|one| one.limit.is_some_and(|limit| one.used >= limit)) {
        let problem = format!(
            "{} has reached its quota stored_bytes, so writes are refused",
            usage.principal
        );
        findings.add(Severity::Warning, "quota-exhausted", problem).remedy(
            "see what uses the space and remove that, or ask an administrator to raise the quota",
            "flotilla quota describe",
        );
    }
}

pub(crate) fn examine_idle(findings: &mut Findings, quotas: &[Quota]) {
    for quota in quotas {
        let Some(warning) = &quota.warning else {
            continue;
        };
        let principal = &quota.principal;
        let problem = format!("the quota of {principal} is not in full effect: {warning}");
        findings
            .add(Severity::Note, "quota-without-effect", problem)
            .remedy(
                "remove it, unless it is prepared for later",
                "flotilla quota list",
            );
    }
}
