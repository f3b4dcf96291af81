//! **repeated-delivery.** An endpoint receives a message that it has accepted again only if another node has taken over
//! the subscription, and each new owner repeats a limited number of deliveries.
//!
//! Source: a new owner repeats the attempts whose outcome was not stored yet.

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct RepeatedDelivery;

impl Checker for RepeatedDelivery {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for (name, subscription) in &view.subscriptions {
            let Some((_, request, _)) = subscription.result else {
                continue;
            };
            let changes = subscription.owners.len().saturating_sub(1);
            let repeated = subscription.repeated();
            if repeated > changes.saturating_mul(request.repeated_max) {
                let times = subscription.accepted.values();
                let times = times.filter(|times| times.len() > 1).flatten();
                let operations: Vec<_> = times.copied().collect();
                let what = || {
                    let max = request.repeated_max;
                    format!(
                        "{name} repeated {repeated} accepted deliveries after {changes} changes of its owner, \
                         each of which explains at most {max}"
                    )
                };
                findings.add(Property::RepeatedDelivery, None, &operations, what);
            }
        }
    }
}
