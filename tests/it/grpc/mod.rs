//! The gRPC port, and the examples of the Rust client.

mod broken_requests;
mod client_examples;
mod third_party_clients;
