//! The quotas of a topics file.
//!
//! ```yaml
//! quotas:
//!   - principal: "key:shop"
//!     write_bytes_per_second: 10MiB
//!     partitions: 100
//! ```

use std::fmt::Write as _;

use flotilla_client::admin::Quota;
use flotilla_client::{QuotaKind, QuotaLimits};
use flotilla_config::QuotaSubject;
use serde_json::{Map, Value};

use super::diagnostics::Diagnostics;
use super::export::quoted;
use super::list::{self, Named};
use super::node::Node;
use super::section::{Section, found};
use crate::quotas::parse_limit;

const PRINCIPAL: &str = "principal";
const DESCRIPTION: &str = "description";

pub(super) fn read(node: Node, diagnostics: &mut Diagnostics) -> Vec<Quota> {
    list::read(node, "quota", diagnostics, read_one)
}

pub(super) fn write_yaml(quotas: &[Quota], text: &mut String) -> std::fmt::Result {
    writeln!(
        text,
        "quotas:{}",
        if quotas.is_empty() { " []" } else { "" }
    )?;
    for quota in quotas {
        writeln!(text, "  - {PRINCIPAL}: {}", quoted(&unexpanded(quota)))?;
        for (kind, value) in quota.limits.iter() {
            writeln!(text, "    {kind}: {value}")?;
        }
    }
    Ok(())
}

pub(super) fn to_json(quota: &Quota) -> Value {
    let limits = quota
        .limits
        .entries()
        .map(|(key, value)| (key, value.into()));
    let principal = (PRINCIPAL.to_owned(), unexpanded(quota).into());
    Value::Object([principal].into_iter().chain(limits).collect::<Map<_, _>>())
}

/// The name of a token can contain what looks like a variable.
fn unexpanded(quota: &Quota) -> String {
    super::export::unexpanded(&quota.principal)
}

fn read_one(mut section: Section, diagnostics: &mut Diagnostics) -> Option<Named<Quota>> {
    let keys = QuotaKind::ALL.iter().map(|kind| kind.as_str());
    if !section.has(PRINCIPAL) {
        diagnostics.add(section.position, "the quota has no principal");
    }
    if !keys.clone().any(|key| section.has(key)) {
        diagnostics.add(
            section.position,
            "the quota has no limits: add one, or remove the quota",
        );
    }
    let subject = section.take_text(PRINCIPAL, QuotaSubject::parse, diagnostics);
    // The description is only for readers of the file.
    let _ = section.take_text(DESCRIPTION, |_| Ok::<_, String>(()), diagnostics);
    let mut limits = QuotaLimits::default();
    for kind in QuotaKind::ALL {
        let Some(node) = section.take(kind.as_str(), diagnostics) else {
            continue;
        };
        match parse_limit(*kind, &node.to_scalar().unwrap_or_default()) {
            Ok(limit) => limits = limits.or(limit),
            Err(problem) => diagnostics.add(
                node.position,
                format_args!("{kind} is {}: {problem}", found(&node)),
            ),
        }
    }
    section.close(keys.chain([PRINCIPAL, DESCRIPTION]), diagnostics);
    let (subject, position) = subject?;
    Some(Named {
        name: subject.to_string(),
        position,
        item: Quota::new(subject.to_string(), limits),
    })
}
