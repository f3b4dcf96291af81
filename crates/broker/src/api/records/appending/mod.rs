//! Connects producers to their pipelines: the streams of gRPC, and the connections of the local interface.

mod batch_rules;
mod dispatch;
mod in_flight;
mod intent;
mod local_appender;
mod pipeline_set;
mod reply;

pub(super) use batch_rules::BatchRules;
pub(super) use dispatch::{Dispatch, OnFull};
pub(super) use in_flight::{Finished, InFlight};
pub(super) use intent::{Intent, Terms};
pub(crate) use local_appender::LocalAppender;
pub(super) use reply::{Recipient, Reply, ResponseSender};
