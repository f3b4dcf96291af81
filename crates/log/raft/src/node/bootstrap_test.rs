//! Groups whose preferred leader is lost before it has sent anything.

use flotilla_types::RaftGroupId;
use openraft::raft::VoteRequest;
use tokio::time::timeout;

use super::*;
use crate::GroupSpec;
use crate::cluster_test::{Cluster, TIMEOUT, batch, spec};

/// The state of some of the other replicas at that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Traces {
    /// They had voted for the first leader.
    Votes,
    /// They had also appended the first entry without it, and lost power before they left its term.
    Beginnings,
}

/// Creates this state on the first `count` nodes. The last node is the one that is lost.
async fn assert_lives_without_its_first_leader(node_count: usize, count: usize, traces: Traces) {
    let mut cluster = Cluster::start_nodes(node_count).await;
    let lost = NodeId::new(node_count as u64);
    cluster.stop(node_count - 1).await;
    let others = (1..lost.get()).map(NodeId::new);
    let begun = GroupSpec {
        id: RaftGroupId::new(2),
        replicas: [lost].into_iter().chain(others).collect(),
        ..spec()
    };
    let vote = Vote::new(1, lost.get());
    let first = Some(RaftLogId::new(CommittedLeaderId::new(0), 0));
    let mut partitions = Vec::new();
    for at in 0..node_count - 1 {
        cluster.node(at).open_group(begun.clone()).await.unwrap();
        let partition = cluster.node(at).partition(begun.id).unwrap();
        if at < count {
            let raft = &partition.group().raft;
            let response = raft.vote(VoteRequest::new(vote, first)).await.unwrap();
            assert!(response.vote_granted);
            if traces == Traces::Beginnings {
                let voters = begun.replicas.iter().map(|id| id.get()).collect();
                let begun = raft.append_entries(first_append(vote, &voters)).await;
                assert!(begun.unwrap().is_ok());
            }
        }
        partitions.push(partition);
    }
    let agreeing = async {
        loop {
            let mut leaders = partitions.iter().map(|partition| partition.leadership());
            let first = leaders.next().unwrap();
            if first.leader.is_some_and(|leader| leader != lost) && leaders.all(|now| now == first)
            {
                return;
            }
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, agreeing).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_elects_a_leader_after_its_first_leader_is_lost() {
    assert_lives_without_its_first_leader(3, 2, Traces::Votes).await;
}

/// The other replicas initialize the group in the term in which the lost leader had one vote.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn vote_for_a_lost_node_does_not_block_elections() {
    assert_lives_without_its_first_leader(5, 1, Traces::Votes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_bootstrap_without_a_lost_node_does_not_block_elections() {
    assert_lives_without_its_first_leader(5, 1, Traces::Beginnings).await;
}

/// A replica that receives the first entries late does not disturb a leader that it hears.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_knows_whether_it_hears_a_leader() {
    let mut cluster = Cluster::start_nodes(3).await;
    cluster.append(&batch(0)).await;
    for at in 0..3 {
        assert!(hears_leader(cluster.partition(at).group()));
    }
    cluster.stop(1).await;
    cluster.stop(2).await;
    let left = cluster.partition(0);
    let deserted = async { while hears_leader(left.group()) {} };
    timeout(TIMEOUT, deserted).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_group_does_not_wait_for_a_preferred_leader_that_is_absent() {
    let mut cluster = Cluster::start_nodes(3).await;
    cluster.stop(0).await;
    let lost = NodeId::new(1);
    for at in [1, 2] {
        let mut absent = cluster.node(at).watch_absent_peers();
        let noticed = absent.wait_for(|absent| absent.contains(&lost));
        timeout(TIMEOUT, noticed).await.unwrap().unwrap();
    }
    let new = GroupSpec {
        id: RaftGroupId::new(2),
        ..spec()
    };
    for at in [1, 2] {
        let first = cluster.node(at).first_leader(&new.replicas);
        assert_eq!(first, Some(NodeId::new(2)));
        cluster.node(at).open_group(new.clone()).await.unwrap();
    }
    let partition = cluster.node(2).partition(new.id).unwrap();
    let led = partition.wait_leadership(|now| now.leader.is_some_and(|leader| leader != lost));
    assert!(timeout(TIMEOUT, led).await.unwrap().is_some());
}
