//! **key-order.** After a worker has received a message, no lease of an earlier message with the same key is valid.
//!
//! Source: with `ordering=key`, the next message of a key is leased only when the one before it is finished. This also
//! holds across changes of the owner.

use std::cmp::Reverse;
use std::collections::HashMap;

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::{LeaseView, View};

pub(crate) struct KeyOrder;

impl Checker for KeyOrder {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for (name, queue) in &view.subscriptions {
            let mut leases: Vec<_> = queue
                .leases
                .iter()
                .filter(|lease| !lease.is_deleted(view))
                .collect();
            leases.sort_by_key(|lease| Reverse((lease.lease.message.offset, lease.received_at)));
            // Of the leases at this and later offsets, the one that was received first.
            let mut first: HashMap<_, &LeaseView<'_>> = HashMap::new();
            for lease in leases {
                let Some(key) = &lease.lease.key else {
                    continue;
                };
                let message = &lease.lease.message;
                let later = first.entry(key).or_insert(lease);
                let offset = later.lease.message.offset;
                if offset > message.offset && later.received_at < lease.valid_until {
                    let what = || {
                        format!(
                            "{name} leased offset {offset} before offset {} was finished",
                            message.offset
                        )
                    };
                    let operations = [later.operation, lease.operation];
                    findings.add(
                        Property::KeyOrder,
                        Some(&message.partition),
                        &operations,
                        what,
                    );
                }
                if lease.received_at < later.received_at {
                    *later = lease;
                }
            }
        }
    }
}
