//! Sends consumers that name their rack to a replica in that zone (KIP-392).

use flotilla_client::internal::{NearReplicas, find_near_replicas};
use flotilla_client::{Client, PartitionName};

use crate::handlers::Call;
use crate::handlers::cluster::read_broker;
use crate::session::fetches::Source;

/// The source of each partition, in the same order.
pub(super) async fn sources(
    call: &Call,
    client: &Client,
    rack: &str,
    names: &[PartitionName],
) -> Vec<Source> {
    // If this fails, the client reads from here.
    let found = find_near_replicas(&client.admin(), rack, names).await;
    let NearReplicas {
        mut nodes,
        mut cut_off,
        ..
    } = found.unwrap_or_default();
    cut_off.sort_unstable();
    let config = &call.session.config;
    let sources = names.iter().map(|name| {
        let other = nodes.remove(name).filter(|node| node.id != config.node);
        // The client knows only the nodes that have its listener.
        match other
            .filter(|node| node.alive)
            .and_then(|node| read_broker(node, None, config.listener))
        {
            Some(broker) => Source::Preferred(broker.id),
            None if cut_off.binary_search(name).is_ok() => Source::CutOff,
            None => Source::Here,
        }
    });
    sources.collect()
}
