//! Records: publish, fetch, follow and search.

mod all_partitions;
mod conditional;
mod decoding;
pub(super) mod encoding;
pub(crate) mod fetch;
mod json_payload;
mod memory;
pub(crate) mod positions;
pub(crate) mod publication;
pub(crate) mod publish;
pub(crate) mod publish_many;
mod reachable;
pub(crate) mod record;
pub(super) mod search;
pub(super) mod tail;
pub(crate) mod warnings;

use flotilla_client::Client;

/// The client for a request with the parameter `uncommitted`.
fn reader(client: &Client, uncommitted: Option<bool>) -> Client {
    match uncommitted {
        Some(true) => client.with_uncommitted_reads(),
        Some(false) | None => client.clone(),
    }
}
