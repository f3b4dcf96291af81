//! Removes the series that a caller may not see from the history, before their number is limited.

use std::collections::HashMap;

use flotilla_protocol::internal::v1::HistoryPoint;
use flotilla_protocol::{history_topic, schedule_dead_letter_topic};

use crate::ClientError;
use crate::administration::Admin;

pub(super) struct HistoryFilter<'a> {
    viewer: &'a Admin,
    /// Whether the viewer may describe a resource, which has the form of a rule.
    known: HashMap<String, bool>,
}

impl<'a> HistoryFilter<'a> {
    /// `None` if the viewer could read the whole history itself.
    pub(super) async fn of(viewer: &'a Admin) -> Result<Option<Self>, ClientError> {
        let reads_all = viewer
            .may("consume", &format!("topic:{}", history_topic()))
            .await?;
        Ok((!reads_all).then(|| Self {
            viewer,
            known: HashMap::new(),
        }))
    }

    /// With a `metric`, only its series remain.
    pub(super) async fn apply(
        &mut self,
        point: &mut HistoryPoint,
        metric: Option<&str>,
    ) -> Result<(), ClientError> {
        point
            .metrics
            .retain(|one| metric.is_none_or(|wanted| wanted == one.metric));
        for one in &mut point.metrics {
            for (name, value) in std::mem::take(&mut one.values) {
                if self.sees(resources(&one.metric, &name)).await? {
                    one.values.insert(name, value);
                }
            }
        }
        Ok(())
    }

    async fn sees(&mut self, resources: Option<Vec<String>>) -> Result<bool, ClientError> {
        let Some(resources) = resources else {
            return Ok(false);
        };
        for resource in resources {
            let is_allowed = match self.known.get(&resource) {
                Some(known) => *known,
                None => {
                    let is_allowed = self.viewer.may("describe", &resource).await?;
                    self.known.insert(resource, is_allowed);
                    is_allowed
                }
            };
            if !is_allowed {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// What a series is about. `None` for a metric of a later release.
fn resources(metric: &str, name: &str) -> Option<Vec<String>> {
    if name.is_empty() {
        return Some(vec!["cluster".to_owned()]);
    }
    let (kind, name) = match metric {
        "dead_letters" => name.split_once('/')?,
        _ => (metric.split_once('_')?.0, name),
    };
    Some(match kind {
        "topic" | "service" | "connector" => vec![format!("{kind}:{name}")],
        "group" => {
            let (group, topic) = name.rsplit_once('/')?;
            vec![format!("group:{group}"), format!("topic:{topic}")]
        }
        "subscription" => vec![format!("group:{name}")],
        "scheduled" => vec![format!("topic:{}", schedule_dead_letter_topic())],
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_name_their_resources() {
        for (metric, name, expected) in [
            ("nodes_down", "", Some("cluster")),
            ("topic_records_per_second", "orders", Some("topic:orders")),
            (
                "group_lag_records",
                "billing/orders",
                Some("group:billing topic:orders"),
            ),
            ("dead_letters", "subscription/hook", Some("group:hook")),
            ("dead_letters", "service/auth", Some("service:auth")),
            ("later_metric", "orders", None),
        ] {
            let found = resources(metric, name).map(|resources| resources.join(" "));
            assert_eq!(found.as_deref(), expected);
        }
    }
}
