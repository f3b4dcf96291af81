//! **overlapping-leases.** No two leases of one message, or of one key, are valid at the same time.
//!
//! Source: a message is leased to one worker until it is settled, the lease expires or the node that delivers fails. A late
//! settlement takes effect only if no other worker has had the message, but a new owner cannot know of a lease that was lost
//! with the previous one.

use std::collections::HashMap;

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::{LeaseView, View};

pub(crate) struct OverlappingLeases;

impl Checker for OverlappingLeases {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        let property = Property::OverlappingLeases;
        for (name, queue) in &view.subscriptions {
            // Of the leases that were received so far, the one that was valid the longest.
            let mut longest: HashMap<_, &LeaseView<'_>> = HashMap::new();
            for lease in queue.leases.iter().filter(|lease| !lease.is_deleted(view)) {
                let message = &lease.lease.message;
                let key = lease.lease.key.as_ref();
                let group = (
                    &message.partition,
                    key,
                    key.is_none().then_some(message.offset),
                );
                let Some(earlier) = longest.insert(group, lease) else {
                    continue;
                };
                let may_be_lost = message.offset == earlier.lease.message.offset
                    && lease.valid_until < earlier.valid_until
                    && !queue.has_one_owner(lease.valid_until, earlier.valid_until);
                if !may_be_lost
                    && lease.received_at < earlier.valid_until
                    && earlier.received_at < lease.valid_until
                {
                    let what = || {
                        let held = earlier.lease.message.offset;
                        format!(
                            "{name} leased offset {} during a lease of offset {held}",
                            message.offset
                        )
                    };
                    let operations = [earlier.operation, lease.operation];
                    findings.add(property, Some(&message.partition), &operations, what);
                }
                if earlier.valid_until > lease.valid_until {
                    longest.insert(group, earlier);
                }
            }
        }
    }
}
