//! The configuration of a subscription, with the filter, the secrets and the certificates that it names.

use std::sync::Arc;

use flotilla_client::SubscriptionConfig;
use flotilla_client::admin::SubscriptionDescription;
use flotilla_filter::{Filter, FilterError};
use tokio::sync::watch;

use crate::endpoint::{Recipient, Recipients};
use crate::report::Report;

pub(crate) struct Settings {
    updates: watch::Receiver<SubscriptionDescription>,
    /// The latest applied value of `updates`.
    subscription: SubscriptionDescription,
    recipients: Recipients,
    recipient: Arc<Recipient>,
    filter: Option<Arc<Filter>>,
    /// A filter that another release has accepted, and why this one does not.
    refused_filter: Option<(String, FilterError)>,
}

impl Settings {
    /// The filter and the secrets are missing until the first [`load`](Self::load).
    pub(crate) fn new(
        subscription: SubscriptionDescription,
        updates: watch::Receiver<SubscriptionDescription>,
        recipients: Recipients,
    ) -> Self {
        let recipient = Recipient {
            config: subscription.config.clone(),
            signing_secrets: Vec::new(),
            bearer_token: None,
            access_tokens: None,
            client: None,
        };
        Self {
            updates,
            subscription,
            recipients,
            recipient: Arc::new(recipient),
            filter: None,
            refused_filter: None,
        }
    }

    pub(crate) fn subscription(&self) -> &SubscriptionDescription {
        &self.subscription
    }

    /// The latest configuration that could be loaded. It can be older than that of [`subscription`](Self::subscription).
    pub(crate) fn config(&self) -> &SubscriptionConfig {
        &self.recipient.config
    }

    pub(crate) fn recipient(&self) -> &Arc<Recipient> {
        &self.recipient
    }

    pub(crate) fn filter(&self) -> Option<&Arc<Filter>> {
        self.filter.as_ref()
    }

    /// Waits until the subscription changes. Returns `None` if it can no longer change. Cancel safe.
    pub(crate) async fn changed(&mut self) -> Option<()> {
        self.updates.changed().await.ok()
    }

    /// Applies the latest change. Returns false if the subscription was recreated under the same name.
    pub(crate) fn update(&mut self) -> bool {
        let subscription = self.updates.borrow_and_update().clone();
        if subscription.created_at != self.subscription.created_at {
            return false;
        }
        self.subscription = subscription;
        true
    }

    /// Loads the filter, the secrets and the certificates. Reports a problem while one of them cannot be read, which
    /// suspends delivery. Returns whether the filter has changed.
    pub(crate) fn load(&mut self, report: &mut Report) -> bool {
        let recipient = self.recipients.read(&self.subscription.config);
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
        filter.unwrap_or(false)
    }

    /// Parses the filter if it is new, and returns whether it is.
    fn load_filter(&mut self) -> Result<bool, FilterError> {
        let wanted = self.subscription.config.filter.as_deref();
        let is_new = match &self.refused_filter {
            Some((text, error)) if Some(text.as_str()) == wanted => return Err(error.clone()),
            Some(_) => true,
            None => self.filter.as_deref().map(Filter::text) != wanted,
        };
        if !is_new {
            return Ok(false);
        }
        // The previous filter must not decide which expiring messages are kept.
        (self.filter, self.refused_filter) = (None, None);
        if let Some(text) = wanted {
            let parsed = Filter::parse(text)
                .inspect_err(|error| self.refused_filter = Some((text.to_owned(), error.clone())));
            self.filter = Some(Arc::new(parsed?));
        }
        Ok(true)
    }
}
