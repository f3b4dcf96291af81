//! Ranks the nodes for each job.

use flotilla_types::{JobName, NodeId};

/// Rank of `node` for this job: the number of `nodes` ahead of it. The order differs by job. Adding or removing a
/// node does not change the relative order of the others.
pub(crate) fn rank(job: &JobName, node: NodeId, nodes: &[NodeId]) -> usize {
    let own = weight(job, node);
    let others = nodes.iter().filter(|other| **other != node);
    others.filter(|other| weight(job, **other) > own).count()
}

/// Hashes the job and the node (FNV-1a, then the finalizer of MurmurHash3). Every input bit affects the result.
fn weight(job: &JobName, node: NodeId) -> u64 {
    let bytes = job.as_str().bytes().chain(node.get().to_le_bytes());
    let hash = bytes.fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    let hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    let hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn jobs() -> Vec<JobName> {
        let names = (0..300).map(|number| format!("subscription-{number}"));
        names.map(|name| JobName::parse(&name).unwrap()).collect()
    }

    fn first(job: &JobName, nodes: &[NodeId]) -> NodeId {
        let firsts: Vec<_> = nodes
            .iter()
            .filter(|node| rank(job, **node, nodes) == 0)
            .collect();
        assert_eq!(firsts.len(), 1, "one node comes first");
        *firsts[0]
    }

    #[test]
    fn ranks_spread_jobs_and_are_stable_when_a_node_leaves() {
        let nodes = [1, 2, 3].map(NodeId::new);
        for node in nodes {
            let count = jobs()
                .iter()
                .filter(|job| first(job, &nodes) == node)
                .count();
            assert!((70..130).contains(&count), "node {node} has {count} of 300");
        }
        for job in jobs() {
            let before = first(&job, &nodes);
            let after = first(&job, &nodes[..2]);
            assert!(before == after || before == nodes[2]);
        }
    }
}
