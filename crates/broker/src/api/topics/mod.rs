//! Topic administration: create, describe, alter and delete topics, and delete records.
//!
//! Names and configuration are validated here, before a command is proposed. Partition counts and replicas are
//! validated by the metadata group, which has the authoritative state.

mod defaults;
mod delete_records;
mod find_record;
mod first_leaders;
mod give_up;
mod order_warnings;
mod service;
mod tiering;
mod validate;

pub(crate) use service::{TopicService, refuse_compacted_internal};
pub(crate) use tiering::check_tiering;
