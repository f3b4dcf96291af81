//! Transactions through gRPC, the Rust client, HTTP and the command line. Those of Kafka's clients are in `kafka`.

mod fixture;
mod interfaces;
mod producer;
mod single_call;
