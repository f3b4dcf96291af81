//! Tests of the public API with real sockets on loopback.

mod connections;
mod outbound;
mod outbound_requests;
