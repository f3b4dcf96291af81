//! Groups of Kafka's clients, on the leader of their coordinator. Their rules are in `flotilla_state::groups::kafka`. This
//! module validates requests, proposes commands, and lets members wait for one another.

mod classic;
mod consumer;
mod describe;
mod led_group;
mod offsets;
mod service;

pub(super) use describe::summary;
