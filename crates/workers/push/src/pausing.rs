//! Pauses the subscription when its endpoint fails persistently or is gone. The state is part of the progress, see [`Failing`].

use flotilla_client::admin::SubscriptionDescription;

use crate::context::Context;
use crate::endpoint::{Ended, Verdict};
use crate::metadata_changes::MetadataChanges;
use crate::progress::{Event, FailedAttempt, Failing, Progress};
use crate::settings::Settings;

/// Records whether attempts succeed at all, and decides on a pause.
pub(crate) fn note_attempt(
    ended: &Ended,
    context: &Context,
    settings: &Settings,
    progress: &mut Progress,
    metadata: &mut MetadataChanges,
) {
    if progress.ledger().is_paused_by_failure() {
        return;
    }
    let known = progress.ledger().failing.as_ref();
    if ended.verdict == Verdict::Done {
        if known.is_some() {
            progress.change(Event::Failing(None));
        }
        return;
    }
    let (subscription, config) = (settings.subscription(), settings.config());
    let reason = ended.reason();
    let failure = FailedAttempt {
        at: context.now(),
        version: subscription.version,
        reason: &reason,
    };
    let failing = if ended.is_gone(config) {
        Some(Failing::gone(failure))
    } else {
        (config.pause_after).and_then(|pause_after| Failing::after(known, failure, pause_after))
    };
    let Some(failing) = failing else {
        return;
    };
    progress.change(Event::Failing(Some(failing)));
    if let Some(detail) = progress.ledger().pause_detail(subscription.name.as_str()) {
        tracing::warn!(subscription = %subscription.name, detail, "subscription paused because of its endpoint");
        settle(subscription, progress, metadata);
    }
}

/// Sets `paused` in the configuration after the decision, so that all interfaces show the pause and can end it.
/// The decision is void if the configuration has changed and the subscription is not paused.
pub(crate) fn settle(
    subscription: &SubscriptionDescription,
    progress: &mut Progress,
    metadata: &mut MetadataChanges,
) {
    let failing = progress.ledger().failing.as_ref();
    let Some(failing) = failing.filter(|_| !subscription.config.is_paused) else {
        return;
    };
    if failing.version != subscription.version {
        progress.change(Event::Failing(None));
    } else if failing.pause.is_some() {
        metadata.pause();
    }
}
