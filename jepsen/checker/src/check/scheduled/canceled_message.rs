//! **canceled-message.** A scheduled message is never published if its cancellation was acknowledged.
//!
//! Source: a message can be canceled until it is published.

use crate::check::Checker;
use crate::report::{Findings, Property};
use crate::view::{Cancellation, View};

pub(crate) struct CanceledMessage;

impl Checker for CanceledMessage {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for (value, message) in &view.schedule.messages {
            if let Cancellation::Acknowledged(cancellation) = message.cancellation
                && let Some(record) = message.published.first()
            {
                let what = || {
                    let offset = record.offset;
                    format!("the scheduled message {value} was canceled and is at offset {offset}")
                };
                let operations = [message.operation, cancellation];
                let property = Property::CanceledMessage;
                findings.add(property, Some(&record.partition), &operations, what);
            }
        }
    }
}
