//! Share groups whose id is the name of a queue, from which they do not receive.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_client::admin::ClusterSurvey;
use flotilla_client::{Admin, ClientError, WorkName};

use crate::command::about;
use crate::findings::{Findings, Severity};

/// The ids of these groups, with the queues from which they receive.
pub(crate) type SecondQueues = BTreeMap<String, WorkName>;

/// Makes no call unless a subscription has the name that a member would give to such a queue.
pub(crate) async fn find(
    admin: &Admin,
    survey: &ClusterSurvey,
) -> Result<SecondQueues, ClientError> {
    let surveyed = survey.subscriptions.as_deref().unwrap_or_default();
    let suspects: BTreeSet<_> = surveyed
        .iter()
        .map(|first| format!("{}.{}", first.name, first.topic))
        .collect();
    let mut found = SecondQueues::new();
    if !surveyed
        .iter()
        .any(|second| suspects.contains(second.name.as_str()))
    {
        return Ok(found);
    }
    let mut queues = admin.list_subscriptions_with_details().await?;
    queues.retain(|queue| queue.details.delivery.is_queue());
    let topics: BTreeMap<_, _> = queues
        .iter()
        .map(|queue| (queue.work.name.as_str(), &queue.work.topic))
        .collect();
    for queue in &queues {
        if let Some(group) = &queue.details.delivery.share_group
            && group.as_str() != queue.work.name.as_str()
            && topics.get(group.as_str()) == Some(&&queue.work.topic)
        {
            found.insert(group.to_string(), queue.work.name.clone());
        }
    }
    Ok(found)
}

pub(crate) fn examine(findings: &mut Findings, second_queues: &SecondQueues) {
    for (name, second) in second_queues {
        findings.about("subscription", name, |findings| {
            let problem = format!(
                "share group {name} receives from queue {second}, and not from queue {name}: it has neither the backlog nor the \
                 settings of that one, and both queues deliver each message"
            );
            findings
                .add(Severity::Warning, "share-group-has-second-queue", problem)
                .remedy("stop its members, and delete the second queue", about("subscription delete", second, ""))
                .remedy("then give the first one to the group", about("subscription alter", name, &format!("--config share_group={name}")));
        });
    }
}
