//! Two teams on one cluster: neither sees or changes the things of the other, directly or through a feature that acts for it.

mod every_call;
mod fixture;
mod grpc;
mod indirect;
mod kafka_requests;
