//! Pauses the subscription when its endpoint fails persistently.

use std::collections::BTreeMap;

use super::Delivery;
use crate::endpoint::recipient::{Ended, Verdict};
use crate::progress::failing::{Failing, Failure};
use crate::progress::ledger::Event;

impl Delivery {
    /// Records whether attempts succeed at all, and decides on a pause.
    pub(super) fn note_success_or_failure(&mut self, ended: &Ended) {
        if self.is_paused_by_failure() {
            return;
        }
        if ended.verdict == Verdict::Done {
            if self.ledger.failing.is_some() {
                self.change(Event::Failing(None));
            }
            return;
        }
        let Some(pause_after) = self.recipient.config.pause_after else {
            return;
        };
        let reason = ended.reason();
        let failure = Failure {
            at: (self.tools.clock)(),
            version: self.subscription.version,
            reason: &reason,
        };
        let Some(failing) = Failing::after(self.ledger.failing.as_ref(), failure, pause_after)
        else {
            return;
        };
        self.change(Event::Failing(Some(failing)));
        if let Some(detail) = self.pause_detail() {
            tracing::warn!(subscription = %self.subscription.name, detail, "subscription paused: its endpoint fails persistently");
            self.settle_pause();
        }
    }

    pub(super) fn is_paused_by_failure(&self) -> bool {
        let failing = self.ledger.failing.as_ref();
        failing.is_some_and(|failing| failing.pause.is_some())
    }

    /// Why the subscription has paused itself.
    pub(super) fn pause_detail(&self) -> Option<String> {
        let failing = self.ledger.failing.as_ref()?;
        failing.pause_detail(self.subscription.name.as_str())
    }

    /// Sets `paused` in the configuration after the decision, so that all interfaces show the pause and can end it.
    /// The decision is void if the configuration has changed and the subscription is not paused.
    pub(super) fn settle_pause(&mut self) {
        let (subscription, failing) = (&self.subscription, &self.ledger.failing);
        let Some(failing) = failing.as_ref().filter(|_| !subscription.config.is_paused) else {
            return;
        };
        if failing.version != subscription.version {
            self.change(Event::Failing(None));
        } else if failing.pause.is_some() && self.metadata_changes.is_empty() {
            let (client, name) = (self.tools.node_client.clone(), subscription.name.clone());
            self.metadata_changes.spawn(async move {
                let set = BTreeMap::from([("paused".to_owned(), true.to_string())]);
                let admin = client.admin();
                if let Err(error) = admin.alter_subscription(&name, set, Vec::new()).await {
                    tracing::debug!(subscription = %name, %error, "cannot store the pause yet");
                }
            });
        }
    }
}
