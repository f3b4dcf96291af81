//! **returned-message.** After a queue has confirmed the acceptance or the rejection of a message, no lease of that
//! message is valid. In particular, no receive that begins later returns it.
//!
//! Source: a confirmed acceptance is never undone. The exceptions are a rewind, a recovery from a lost majority and a
//! restore, which no run with this workload has.

use std::collections::HashMap;

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct ReturnedMessage;

impl Checker for ReturnedMessage {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        let property = Property::ReturnedMessage;
        for (name, queue) in &view.subscriptions {
            let mut confirmations = HashMap::new();
            for lease in &queue.leases {
                let message = &lease.lease.message;
                let place = (&message.partition, message.offset);
                if let Some(&(confirmed_at, settlement)) = confirmations.get(&place)
                    && confirmed_at < lease.valid_until
                {
                    let what = || format!("{name} leased the finished offset {}", message.offset);
                    let operations = [settlement, lease.operation];
                    findings.add(property, Some(&message.partition), &operations, what);
                }
                if let Some(confirmed) = lease.confirmed {
                    let first = confirmations.entry(place).or_insert(confirmed);
                    *first = confirmed.min(*first);
                }
            }
        }
    }
}
