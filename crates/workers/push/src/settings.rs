//! The configuration of a subscription, with the filter, the secrets and the certificates that it names.

use std::sync::Arc;

use flotilla_client::admin::{RequestDetails, SubscriptionDescription, SubscriptionDetails};
use flotilla_client::internal::owner_rights;
use flotilla_client::{
    DeliveryOptions, Principal, SubscriptionConfig, SubscriptionSettings, Timestamp,
};
use flotilla_filter::{Filter, FilterError};
use flotilla_selection::Rules;
use tokio::sync::watch;

use crate::context::OwnedSubscription;
use crate::endpoint::{Recipient, Recipients};
use crate::report::Report;

pub(crate) struct Settings {
    updates: watch::Receiver<OwnedSubscription>,
    /// The latest applied value of `updates`.
    subscription: SubscriptionDescription,
    details: SubscriptionDetails,
    /// The owner at the start of the delivery. `None` for the administrators.
    owner: Option<Principal>,
    /// Why the owner may not run this version of the subscription.
    refusal: Option<String>,
    recipients: Recipients,
    recipient: Arc<Recipient>,
    rules: Rules,
    /// A filter that another release has accepted, and why this one does not.
    refused_filter: Option<(String, FilterError)>,
}

pub(crate) enum Update {
    Applied,
    /// Another subscription has the name now.
    Recreated,
    OtherOwner,
    /// The subscription has become a queue, or is none any more.
    OtherMode,
    /// All nodes support unique ids now.
    Upgraded,
}

impl Settings {
    /// The filter and the secrets are missing until the first [`load`](Self::load).
    pub(crate) fn new(
        owned: OwnedSubscription,
        updates: watch::Receiver<OwnedSubscription>,
        recipients: Recipients,
    ) -> Self {
        let recipient = Recipient::without_secrets(owned.work.config.clone());
        Self {
            updates,
            subscription: owned.work,
            details: owned.details,
            owner: owner_rights(&owned.owner).principal.clone(),
            refusal: owned.owner.refusal,
            recipients,
            recipient: Arc::new(recipient),
            rules: Rules::default(),
            refused_filter: None,
        }
    }

    pub(crate) fn subscription(&self) -> &SubscriptionDescription {
        &self.subscription
    }

    pub(crate) fn delivery(&self) -> &DeliveryOptions {
        &self.details.delivery
    }

    /// The `max_in_flight` of a queue.
    pub(crate) fn leases_max(&self) -> Option<u32> {
        self.details.delivery.max_in_flight
    }

    pub(crate) fn partitions_added_at(&self) -> &[Timestamp] {
        &self.details.partitions_added_at
    }

    pub(crate) fn requests(&self) -> &RequestDetails {
        &self.details.requests
    }

    /// All keys with their values.
    pub(crate) fn entries(&self) -> Vec<(&'static str, String)> {
        let mut settings = SubscriptionSettings::default();
        settings.config = self.subscription.config.clone();
        settings.endpoint = self.details.endpoint.clone();
        settings.delivery = self.details.delivery.clone();
        settings.entries()
    }

    /// The latest configuration that could be loaded. It can be older than that of [`subscription`](Self::subscription).
    pub(crate) fn config(&self) -> &SubscriptionConfig {
        &self.recipient.config
    }

    pub(crate) fn recipient(&self) -> &Arc<Recipient> {
        &self.recipient
    }

    pub(crate) fn rules(&self) -> &Rules {
        &self.rules
    }

    /// Whether the owner lacks a right that the subscription needs.
    pub(crate) fn is_refused(&self) -> bool {
        self.refusal.is_some()
    }

    /// Waits until the subscription changes. Returns `None` if it can no longer change. Cancel safe.
    pub(crate) async fn changed(&mut self) -> Option<()> {
        self.updates.changed().await.ok()
    }

    /// Applies the latest change, unless the delivery has to start again for it.
    pub(crate) fn update(&mut self) -> Update {
        let owned = self.updates.borrow_and_update().clone();
        if owned.work.created_at != self.subscription.created_at {
            return Update::Recreated;
        }
        if owner_rights(&owned.owner).principal != self.owner {
            return Update::OtherOwner;
        }
        if owned.details.delivery.mode != self.details.delivery.mode {
            return Update::OtherMode;
        }
        if owned.details.has_unique_ids && !self.details.has_unique_ids {
            return Update::Upgraded;
        }
        self.subscription = owned.work;
        self.details = owned.details;
        self.refusal = owned.owner.refusal;
        Update::Applied
    }

    /// Loads the filter, the secrets and the certificates. Reports a problem while one of them cannot be read, or the
    /// owner lacks a right, which suspends delivery. Returns whether the rules have changed.
    pub(crate) fn load(&mut self, report: &mut Report) -> bool {
        report.note_access(self.is_refused());
        if let Some(refusal) = &self.refusal {
            report.note_problem(refusal.clone());
            return false;
        }
        let recipient = self
            .recipients
            .read(&self.subscription.config, &self.details.endpoint);
        let filter = self.load_filter();
        match (recipient, &filter) {
            (Ok(recipient), Ok(_)) => {
                self.recipient = Arc::new(recipient);
                report.clear_problem();
            }
            (Err(error), _) => report.note_problem(error.to_string()),
            (Ok(_), Err(error)) => report.note_problem(format!(
                "no message is delivered until the filter is changed or removed: {error}"
            )),
        }
        self.rules.on_filter_error = self.details.delivery.on_filter_error;
        let decoding = self.details.delivery.decode;
        let is_other_decoding = std::mem::replace(&mut self.rules.decoding, decoding) != decoding;
        filter.unwrap_or(false) || is_other_decoding
    }

    /// Parses the filter if it is new, and returns whether it is.
    fn load_filter(&mut self) -> Result<bool, FilterError> {
        let wanted = self.subscription.config.filter.as_deref();
        let is_new = match &self.refused_filter {
            Some((text, error)) if Some(text.as_str()) == wanted => return Err(error.clone()),
            Some(_) => true,
            None => self.rules.filter.as_deref().map(Filter::text) != wanted,
        };
        if !is_new {
            return Ok(false);
        }
        // The previous filter must not decide which expiring messages are kept.
        self.rules.filter = None;
        self.refused_filter = None;
        if let Some(text) = wanted {
            let parsed = Filter::parse(text)
                .inspect_err(|error| self.refused_filter = Some((text.to_owned(), error.clone())));
            self.rules.filter = Some(Arc::new(parsed?));
        }
        Ok(true)
    }
}
