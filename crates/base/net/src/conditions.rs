//! Problems that a node knows about itself, and that need an operator.
//!
//! A component raises a condition while it has the problem. The condition is logged at once, and again each minute in which it
//! is raised again. The server shows all conditions in `/health`, in the gauge `flotilla_node_conditions` and in the report of
//! the node, from which `flotilla doctor` makes findings. A new kind needs a row in `conditions.rs` of the crate `doctor`, and
//! an alert.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Subjects may come from other machines, so their number is limited.
const SUBJECTS_PER_KIND_MAX: usize = 32;
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);

/// The current conditions of a part of a node. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Conditions(Arc<Mutex<BTreeMap<(&'static str, String), Raised>>>);

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Condition {
    /// Such as `peer-not-trusted`. It is the code of the finding, and never changes its meaning.
    pub kind: &'static str,
    /// Distinguishes conditions of one kind, such as `node 2`. It may be empty. Everyone who can read `/health` sees it.
    pub subject: String,
    /// What has happened. Only the log, and callers who may describe the cluster, get it.
    pub message: String,
}

#[derive(Debug)]
struct Raised {
    message: String,
    logged_at: Instant,
    ends_at: Option<Instant>,
}

impl Conditions {
    /// Raises a condition until it is cleared, or replaces its message.
    pub fn raise(&self, kind: &'static str, subject: &str, message: String) {
        self.insert(kind, subject, message, None);
    }

    /// Like [`Self::raise`], for a problem whose end is not observed. It ends after `duration`, unless it is raised again.
    pub fn raise_for(
        &self,
        kind: &'static str,
        subject: &str,
        message: String,
        duration: Duration,
    ) {
        self.insert(kind, subject, message, Some(Instant::now() + duration));
    }

    pub fn clear(&self, kind: &'static str, subject: &str) {
        self.0.lock().remove(&(kind, subject.to_owned()));
    }

    /// Sorted by kind and subject.
    pub fn current(&self) -> Vec<Condition> {
        let (all, now) = (self.0.lock(), Instant::now());
        let current = all.iter().filter(|(_, raised)| raised.lasts_at(now));
        current
            .map(|((kind, subject), raised)| Condition {
                kind,
                subject: subject.clone(),
                message: raised.message.clone(),
            })
            .collect()
    }

    fn insert(&self, kind: &'static str, subject: &str, message: String, ends_at: Option<Instant>) {
        let (mut all, now) = (self.0.lock(), Instant::now());
        all.retain(|_, raised| raised.lasts_at(now));
        let key = (kind, subject.to_owned());
        let logged_at = all.remove(&key).map(|before| before.logged_at);
        if all.keys().filter(|(other, _)| *other == kind).count() >= SUBJECTS_PER_KIND_MAX {
            return;
        }
        let logged_at = logged_at.filter(|at| now < *at + REMINDER_INTERVAL);
        if logged_at.is_none() {
            tracing::warn!(condition = kind, "{message}");
        }
        let raised = Raised {
            message,
            logged_at: logged_at.unwrap_or(now),
            ends_at,
        };
        all.insert(key, raised);
    }
}

impl Raised {
    fn lasts_at(&self, now: Instant) -> bool {
        self.ends_at.is_none_or(|end| now < end)
    }
}
