//! Quotas from Kafka's client quotas. Only users have them here.

use std::collections::BTreeMap;

use flotilla_client::admin::QuotaUpdate;
use flotilla_client::{QuotaKind, QuotaLimits};
use flotilla_types::{KeyName, kafka_user};

use crate::finding::{Finding, Level};
use crate::source::Quota;

#[derive(Debug, Default)]
pub(crate) struct QuotaPlan {
    pub(crate) updates: Vec<QuotaUpdate>,
    pub(crate) findings: Vec<Finding>,
}

/// `existing` has the quotas of this cluster, by principal. None of them is changed.
pub(crate) fn plan(quotas: &[Quota], existing: &BTreeMap<String, QuotaLimits>) -> QuotaPlan {
    let mut plan = QuotaPlan::default();
    for quota in quotas {
        let mut limits = QuotaLimits::default();
        for (key, value) in &quota.values {
            let added = principal(quota)
                .and_then(|principal| with_limit(limits, existing.get(&principal), key, *value));
            match added {
                Ok(added) => limits = added,
                Err(reason) => {
                    let message = format!("quota {key}={value} of {}: {reason}", entity(quota));
                    plan.findings.push(Level::Unsupported.finding(message));
                }
            }
        }
        if let Ok(principal) = principal(quota)
            && !limits.is_empty()
        {
            if principal == "*" && !existing.contains_key(&principal) {
                plan.findings.push(Level::Warning.finding(
                    "the default quota of Kafka also limits the present users of this cluster: --without-quotas leaves it out",
                ));
            }
            plan.updates
                .push(QuotaUpdate::new(principal, limits, Vec::new()));
        }
    }
    plan
}

fn principal(quota: &Quota) -> Result<String, &'static str> {
    let user = match &quota.entity[..] {
        [(kind, user)] if kind == "user" => user.as_deref(),
        _ => return Err("quotas apply to users here, not to client ids or addresses"),
    };
    match user {
        None => Ok("*".to_owned()),
        Some("ANONYMOUS") => Ok("anonymous".to_owned()),
        Some(name)
            if KeyName::parse_user(name).is_ok() && !kafka_user::is_distinguished_name(name) =>
        {
            Ok(format!("key:{name}"))
        }
        Some(_) => Err(
            "no user can have this name here: set the quota of its certificate or token with `flotilla quota set`",
        ),
    }
}

fn with_limit(
    limits: QuotaLimits,
    existing: Option<&QuotaLimits>,
    key: &str,
    value: f64,
) -> Result<QuotaLimits, &'static str> {
    let kind = match key {
        "producer_byte_rate" => QuotaKind::WriteRate,
        "consumer_byte_rate" => QuotaKind::ReadRate,
        _ => return Err("only producer_byte_rate and consumer_byte_rate carry over"),
    };
    let value = value.ceil() as u64;
    if existing
        .and_then(|limits| limits.get(kind))
        .is_some_and(|own| own != value)
    {
        return Err("this cluster has another value, which stays");
    }
    limits
        .with(kind, value)
        .map_err(|_| "the value is out of range")
}

fn entity(quota: &Quota) -> String {
    let parts = quota.entity.iter();
    let parts =
        parts.map(|(kind, name)| format!("{kind} {}", name.as_deref().unwrap_or("<default>")));
    parts.collect::<Vec<_>>().join(" with ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quota(kind: &str, name: Option<&str>, key: &str) -> Quota {
        Quota {
            entity: vec![(kind.to_owned(), name.map(str::to_owned))],
            values: vec![(key.to_owned(), 1e6)],
        }
    }

    #[test]
    fn only_byte_rates_of_users_carry_over_and_none_is_overwritten() {
        let own = QuotaLimits::default()
            .with(QuotaKind::WriteRate, 5_000)
            .unwrap();
        let quotas = [
            quota("user", None, "consumer_byte_rate"),
            quota("user", Some("shop"), "producer_byte_rate"),
            quota("user", Some("shop"), "request_percentage"),
            quota("user", Some("billing"), "producer_byte_rate"),
            quota("user", Some("CN=pay"), "producer_byte_rate"),
            quota("client-id", Some("shop"), "producer_byte_rate"),
        ];
        let plan = plan(&quotas, &BTreeMap::from([("key:billing".to_owned(), own)]));
        let principals: Vec<_> = plan
            .updates
            .iter()
            .map(|update| &update.principal)
            .collect();
        assert_eq!(principals, ["*", "key:shop"]);
        assert_eq!(
            plan.updates[1].set.get(QuotaKind::WriteRate),
            Some(1_000_000)
        );
        assert_eq!(plan.findings.len(), 5);
        assert_eq!(plan.findings[0].level, Level::Warning);
    }
}
