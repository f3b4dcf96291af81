//! Sends consumers that name their rack to a replica in that zone (KIP-392).

use flotilla_client::admin::NearReplicas;
use flotilla_client::{BatchQuery, Client, PartitionName};

use super::Call;
use super::cluster::read_broker;
use crate::codec::reader::{Read, Reader};

/// The first version of Fetch with a rack.
const RACK_SINCE: i16 = 11;

/// How this node treats one partition of a fetch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Source {
    #[default]
    Here,
    /// This node leads. It sends no records, and names this node instead.
    Preferred(i32),
    /// This node follows, and has lost its leader. A client stays with a replica until it gets an error.
    CutOff,
}

/// Reads the fields of a fetch that follow its topics. `None` if the client names no rack.
pub(super) fn read_rack(request: &mut Reader, version: i16, has_ids: bool) -> Read<Option<String>> {
    if version < RACK_SINCE {
        return Ok(None);
    }
    let _forgotten_topics = request.structures(|request| {
        if has_ids {
            request.uuid()?;
        } else {
            request.string()?;
        }
        request.array(Reader::i32).map(drop)
    })?;
    Ok(request.nullable_string()?.filter(|rack| !rack.is_empty()))
}

/// The source of each partition, in the same order.
pub(super) async fn sources(
    call: &Call,
    client: &Client,
    rack: &str,
    queries: &[&BatchQuery],
) -> Vec<Source> {
    let name = |query: &&BatchQuery| PartitionName::new(query.topic.clone(), query.partition);
    let names: Vec<_> = queries.iter().map(name).collect();
    // If this fails, the client reads from here.
    let found = client.admin().find_near_replicas(rack, &names).await;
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
        match other.and_then(|node| read_broker(node, None, config.listener)) {
            Some(broker) => Source::Preferred(broker.id),
            None if cut_off.binary_search(name).is_ok() => Source::CutOff,
            None => Source::Here,
        }
    });
    sources.collect()
}
