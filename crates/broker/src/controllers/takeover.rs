//! Checks whether this node could [take over](crate::core::takeover): regularly, and when a report is wanted. A node of a standby
//! checks the work of the primary.

use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{ArchiveError, read_blob};
use flotilla_protocol::v1;
use flotilla_state::metadata::{MetadataState, WorkKind};
use metrics::{describe_gauge, gauge};
use tokio::time::{Instant, sleep_until, timeout};

use crate::api::stored_work::is_deleted;
use crate::api::{connectors, subscriptions};
use crate::core::node::Node;
use crate::core::takeover::{
    AllWork, CANNOT_TAKE_OVER, CheckResult, TakeoverProblem, UNCHECKED, WORK_OF_PRIMARY, unchecked,
};

const PROBLEMS: &str = "flotilla_node_takeover_problems";
const INTERVAL: Duration = Duration::from_secs(30);
/// After a check, the next one waits this many times as long as it took, but not longer than the interval.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// A report names this many problems, and counts the others.
const NAMED_MAX: usize = 64;

/// Why the work of the primary is unknown.
#[derive(Debug, thiserror::Error)]
enum FollowError {
    #[error("the standby has seen no recovery point")]
    NoPoint,
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("the primary runs a later release")]
    LaterRelease,
}

struct Checker<'a> {
    node: &'a Node,
    /// On a standby: the key and the content of the last metadata of the primary.
    followed: Option<(String, Arc<MetadataState>)>,
}

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    describe_gauge!(
        PROBLEMS,
        "Subscriptions, connectors and advertised addresses for which this node lacks a secret, a certificate or an allowed network"
    );
    let checker = Checker {
        node: &node,
        followed: None,
    };
    node.stop.run_until_cancelled(checker.run()).await;
}

impl Checker<'_> {
    async fn run(mut self) {
        let takeover = &self.node.takeover;
        loop {
            let _ = timeout(INTERVAL, takeover.wanted.notified()).await;
            let Some(check) = takeover.checker.get() else {
                continue;
            };
            let begun_at = Instant::now();
            let (work, unknown) = match self.metadata().await {
                Ok(state) => (all_work(self.node, &state), None),
                Err(error) => {
                    let unknown = unchecked(WORK_OF_PRIMARY, error.to_string());
                    (AllWork::default(), Some(unknown))
                }
            };
            let problems = check(work).await;
            let certain = problems.iter().filter(|problem| problem.is_certain);
            gauge!(PROBLEMS).set(certain.count() as f64);
            let mut conditions = conditions_of(problems);
            conditions.extend(unknown);
            self.log_new(&conditions);
            let pause = (PAUSE_FACTOR * begun_at.elapsed()).clamp(PAUSE_MIN, INTERVAL);
            let fresh_until = Instant::now() + pause;
            takeover.last.send_replace(Some(CheckResult {
                begun_at,
                fresh_until,
                conditions,
            }));
            sleep_until(fresh_until).await;
        }
    }

    /// The metadata with the work that this node may have to run.
    async fn metadata(&mut self) -> Result<Arc<MetadataState>, FollowError> {
        let archive = match &self.node.archive {
            Some(archive) if self.node.is_standby() => archive,
            Some(_) | None => {
                self.followed = None;
                return Ok(self.node.state());
            }
        };
        let blob = archive.followed_metadata.lock().clone();
        let blob = blob.ok_or(FollowError::NoPoint)?;
        if let Some((key, state)) = &self.followed
            && *key == blob.key
        {
            return Ok(Arc::clone(state));
        }
        let image = read_blob(&archive.store, &blob).await?;
        let state = Arc::new(MetadataState::decode(&image).map_err(|_| FollowError::LaterRelease)?);
        self.followed = Some((blob.key, Arc::clone(&state)));
        Ok(state)
    }

    fn log_new(&self, conditions: &[v1::NodeCondition]) {
        let last = self.node.takeover.last.borrow();
        let known = last.as_ref().map_or(&[][..], |last| &last.conditions);
        for condition in conditions {
            if condition.kind == CANNOT_TAKE_OVER && !known.contains(condition) {
                tracing::warn!(
                    condition = CANNOT_TAKE_OVER,
                    subject = condition.subject,
                    "{}",
                    condition.message
                );
            }
        }
    }
}

fn all_work(node: &Node, state: &MetadataState) -> AllWork {
    let mut all = AllWork::default();
    for (id, work) in state.work().of_kind(WorkKind::Subscription) {
        // No node can run a subscription whose configuration cannot be read, and every list of them says so.
        all.subscriptions
            .extend(subscriptions::describe(node, state, id, work, true));
    }
    for (id, work) in state.work().of_kind(WorkKind::Connector) {
        if !is_deleted(work) {
            all.connectors
                .push(connectors::describe(node, state, id, work, true));
        }
    }
    if node.is_standby() {
        // The keys and rules that give owners their rights arrive only with the promotion.
        let owners = all.connectors.iter_mut().flat_map(|one| &mut one.owner);
        for owner in owners {
            (owner.refusal, owner.is_restricted) = (None, false);
        }
    }
    all
}

fn conditions_of(mut problems: Vec<TakeoverProblem>) -> Vec<v1::NodeCondition> {
    problems.sort_by(|one, other| {
        (other.is_certain, &one.subject).cmp(&(one.is_certain, &other.subject))
    });
    let others = problems.split_off(problems.len().min(NAMED_MAX));
    let summary = others.first().map(|first| TakeoverProblem {
        subject: "other work".to_owned(),
        reason: format!(
            "{} further subscriptions or connectors have such problems",
            others.len()
        ),
        is_certain: first.is_certain,
    });
    let condition = |problem: TakeoverProblem| v1::NodeCondition {
        kind: if problem.is_certain {
            CANNOT_TAKE_OVER
        } else {
            UNCHECKED
        }
        .to_owned(),
        subject: problem.subject,
        message: problem.reason,
    };
    problems.into_iter().chain(summary).map(condition).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certain_problems_are_named_first_and_the_rest_is_counted() {
        let problem = |number: usize| TakeoverProblem {
            subject: format!("subscription {number:03}"),
            reason: String::new(),
            is_certain: number == 99,
        };
        let conditions = conditions_of((0..100).map(problem).collect());
        assert_eq!(conditions.len(), NAMED_MAX + 1);
        assert_eq!(conditions[0].subject, "subscription 099");
        assert_eq!(conditions[0].kind, CANNOT_TAKE_OVER);
        assert_eq!(conditions[NAMED_MAX].kind, UNCHECKED);
        assert!(conditions[NAMED_MAX].message.starts_with("36 further"));
    }
}
