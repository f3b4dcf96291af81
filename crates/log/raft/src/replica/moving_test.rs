//! Tests that move replicas to other nodes during writes and failures.

use std::cell::Cell;

use flotilla_types::{NodeId, Offset};
use tokio::time::timeout;

use super::moving::SILENCE_MAX;
use crate::cluster_test::{BOOTSTRAP_TIMEOUT, Cluster, GROUP, TIMEOUT, batch, now, spec};
use crate::{GroupSpec, MoveStep, Partition, RaftConfig};

/// More entries than a replica may lack when it becomes a voter.
const RECORDS: u64 = 100;

fn nodes(ids: [u64; 3]) -> Vec<NodeId> {
    nodes_of(&ids)
}

fn nodes_of(ids: &[u64]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId::new).collect()
}

fn at(node: NodeId) -> usize {
    node.get() as usize - 1
}

impl Cluster {
    /// The current leader, if there is one.
    fn leading(&self) -> Option<(usize, Partition)> {
        let running = self.nodes.iter().enumerate();
        let partitions = running.filter_map(|(at, running)| {
            let partition = running.as_ref()?.node.partition(GROUP)?;
            partition.is_leader().then_some((at, partition))
        });
        partitions.max_by_key(|(_, partition)| partition.leadership().epoch)
    }

    /// Opens the new replicas.
    async fn open(&self, from: &[NodeId], to: &[NodeId]) {
        for node in to.iter().filter(|node| !from.contains(node)) {
            let Some(running) = &self.nodes[at(*node)] else {
                continue;
            };
            if !running.node.has_opened(GROUP) {
                let spec = GroupSpec {
                    replicas: from.to_vec(),
                    is_new_member: true,
                    ..spec()
                };
                running.node.open_group(spec).await.unwrap();
            }
        }
    }

    async fn step(&self, to: &[NodeId]) -> MoveStep {
        match self.leading() {
            Some((_, partition)) => partition.move_replicas(to).await,
            None => MoveStep::NotLeader,
        }
    }

    async fn move_on(&self, to: &[NodeId]) {
        let moving = async {
            while self.step(to).await != MoveStep::Done {
                tokio::task::yield_now().await;
            }
        };
        timeout(TIMEOUT, moving).await.unwrap();
    }

    async fn drop_others(&self, to: &[NodeId]) {
        for running in self.nodes.iter().flatten() {
            if to.contains(&running.node.id()) {
                continue;
            }
            let dropping = async {
                while !running.node.drop_replica(GROUP, to).await {
                    tokio::task::yield_now().await;
                }
            };
            timeout(TIMEOUT, dropping).await.unwrap();
            assert!(!running.node.has_opened(GROUP));
        }
    }

    async fn append_on_leader(&self, number: u64) {
        let appending = async {
            loop {
                let Some((_, partition)) = self.leading() else {
                    tokio::task::yield_now().await;
                    continue;
                };
                let outcome = match partition.submit(&batch(number), now()).await {
                    Ok(ticket) => ticket.wait().await,
                    Err(error) => Err(error),
                };
                match outcome {
                    Ok(appended) => return assert_eq!(appended.base_offset, Offset::new(number)),
                    Err(_) => tokio::task::yield_now().await,
                }
            }
        };
        timeout(TIMEOUT, appending).await.unwrap();
    }

    /// Appends until `doing` is complete, and returns the number of records.
    async fn append_during(&self, first: u64, doing: impl Future<Output = ()>) -> u64 {
        let is_done = Cell::new(false);
        let doing = async {
            doing.await;
            is_done.set(true);
        };
        let appending = async {
            let mut next = first;
            while !is_done.get() {
                self.append_on_leader(next).await;
                next += 1;
            }
            next
        };
        tokio::join!(doing, appending).1
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_move_away_and_back_during_writes() {
    let cluster = Cluster::start_nodes(6).await;
    for number in 0..RECORDS {
        cluster.append_on_leader(number).await;
    }
    let mut records = RECORDS;
    let mut from = nodes([1, 2, 3]);
    for to in [[4, 2, 3], [4, 5, 6], [1, 2, 3], [3, 5, 1]].map(nodes) {
        let moving = async {
            cluster.open(&from, &to).await;
            cluster.move_on(&to).await;
            cluster.drop_others(&to).await;
        };
        records = cluster.append_during(records, moving).await;
        for node in &to {
            cluster.assert_holds(at(*node), 0, records).await;
            assert!(cluster.partition(at(*node)).has_replicas(&to));
        }
        from = to;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn move_continues_after_its_leader_dies_at_any_step() {
    for steps in 1..=5 {
        let mut cluster = Cluster::start_nodes(6).await;
        let (from, to) = (nodes([1, 2, 3]), nodes([4, 5, 6]));
        for number in 0..RECORDS {
            cluster.append_on_leader(number).await;
        }
        cluster.open(&from, &to).await;
        let mut taken = 0;
        let moving = async {
            while taken < steps {
                taken += u32::from(cluster.step(&to).await != MoveStep::NotLeader);
            }
        };
        timeout(TIMEOUT, moving).await.unwrap();
        let died = cluster.leading().map_or(0, |(at, _)| at);
        cluster.stop(died).await;
        for number in RECORDS..RECORDS + 10 {
            cluster.append_on_leader(number).await;
        }
        cluster.restart(died).await;
        cluster.move_on(&to).await;
        cluster.drop_others(&to).await;
        for node in &to {
            cluster.assert_holds(at(*node), 0, RECORDS + 10).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn target_of_a_move_can_be_changed() {
    let cluster = Cluster::start_nodes(5).await;
    for number in 0..RECORDS {
        cluster.append_on_leader(number).await;
    }
    let from = nodes([1, 2, 3]);
    let (first, second) = (nodes([4, 2, 3]), nodes([5, 2, 3]));
    cluster.open(&from, &first).await;
    cluster.step(&first).await;
    cluster.open(&from, &second).await;
    cluster.move_on(&second).await;
    cluster.drop_others(&second).await;
    cluster.append_on_leader(RECORDS).await;
    for node in &second {
        cluster.assert_holds(at(*node), 0, RECORDS + 1).await;
    }
}

/// The log begins with a membership in which one node is the only voter. When this node reads the log again, it
/// must not become leader because of it: the group would have two histories.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readded_replica_ignores_old_memberships() {
    // Slow enough for an election during the transfer.
    let config = RaftConfig {
        catch_up_bytes_per_second: 4 << 20,
        ..RaftConfig::default()
    };
    let cluster = Cluster::start_with(3, config).await;
    let mut from = nodes([1, 2, 3]).to_vec();
    let mut records = 0;
    for (home, more) in [(1, 2 * RECORDS), (2, 10), (1, 10)] {
        let to = vec![NodeId::new(home)];
        cluster.open(&from, &to).await;
        cluster.move_on(&to).await;
        cluster.drop_others(&to).await;
        for number in records..records + more {
            cluster.append_on_leader(number).await;
        }
        records += more;
        cluster.assert_holds(at(to[0]), 0, records).await;
        from = to;
    }
}

/// A replica that left the group has lost the entries that it acknowledged. Its vote must not elect a candidate
/// that never had them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readded_replica_refuses_candidates_that_lack_its_former_entries() {
    let mut cluster = Cluster::start_nodes(4).await;
    cluster.append_on_leader(0).await;
    cluster.assert_holds(2, 0, 1).await;
    cluster.stop(2).await;
    let (from, to) = (nodes([1, 2, 3]), nodes([1, 4, 3]));
    cluster.open(&from, &to).await;
    cluster.move_on(&to).await;
    cluster.drop_others(&to).await;
    cluster.append_on_leader(1).await;

    // Node 2 is empty. According to the membership that node 3 knows, both together are a majority.
    cluster.open(&to, &from).await;
    cluster.stop(0).await;
    cluster.stop(3).await;
    cluster.restart(2).await;
    let partition = cluster.partition(2);
    let elected = partition.wait_leadership(|now| now.leader == Some(NodeId::new(3)));
    assert!(timeout(6 * BOOTSTRAP_TIMEOUT, elected).await.is_err());

    cluster.restart(0).await;
    cluster.restart(3).await;
    cluster.append_on_leader(2).await;
    for node in &to {
        cluster.assert_holds(at(*node), 0, 3).await;
    }
}

/// The leader must leave, and the only other replica that stays cannot take over the leadership.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn move_continues_without_its_preferred_leader() {
    let mut cluster = Cluster::start_nodes(5).await;
    cluster.append_on_leader(0).await;
    let (from, to) = (nodes([1, 2, 3]), nodes([2, 4, 5]));
    cluster.stop(1).await;
    cluster.open(&from, &to).await;
    cluster.move_on(&to).await;
    cluster.append_on_leader(1).await;
    cluster.restart(1).await;
    for node in &to {
        cluster.assert_holds(at(*node), 0, 2).await;
    }
}

/// A replica that was stopped may never return, and a group of two voters that waits for one of them accepts no
/// writes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreachable_new_replica_does_not_become_a_voter() {
    let mut cluster = Cluster::start_nodes(4).await;
    cluster.append_on_leader(0).await;
    let pair = nodes_of(&[1, 2]);
    cluster.move_on(&pair).await;
    let (newcomer, to) = (NodeId::new(4), nodes_of(&[1, 4]));
    cluster.open(&pair, &to).await;
    let learning = async {
        loop {
            if let Some((_, partition)) = cluster.leading()
                && partition.group().has_caught_up(newcomer)
            {
                return;
            }
            if cluster
                .leading()
                .is_some_and(|(_, partition)| partition.progress().len() < 3)
            {
                cluster.step(&to).await;
            }
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, learning).await.unwrap();
    cluster.stop(at(newcomer)).await;
    let silent = async {
        while cluster
            .leading()
            .is_none_or(|(_, partition)| partition.group().has_responded(newcomer, SILENCE_MAX))
        {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, silent).await.unwrap();
    let step = cluster.step(&to).await;
    assert_eq!(
        step,
        MoveStep::Moving {
            entries_behind: None
        }
    );
    cluster.append_on_leader(1).await;
}

/// A replica continues to serve if no leader can confirm that it is no longer needed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_is_not_dropped_without_a_majority() {
    let mut cluster = Cluster::start_nodes(3).await;
    cluster.append_on_leader(0).await;
    cluster.assert_holds(0, 0, 1).await;
    cluster.stop(1).await;
    cluster.stop(2).await;
    let node = cluster.node(0);
    assert!(!node.drop_replica(GROUP, &nodes([4, 2, 3])).await);
    cluster.assert_holds(0, 0, 1).await;
}

/// After a restart, a node does not know which replica it was about to delete. A replica without data of its group
/// never initializes the group again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_member_never_bootstraps_its_group() {
    let mut cluster = Cluster::start_nodes(4).await;
    let spec = GroupSpec {
        replicas: nodes([4, 2, 3]),
        is_new_member: true,
        ..spec()
    };
    let newcomer = cluster.node(3);
    newcomer.open_group(spec.clone()).await.unwrap();
    cluster.stop(3).await;
    cluster.restart(3).await;
    let spec = GroupSpec {
        is_new_member: false,
        ..spec
    };
    cluster.node(3).open_group(spec).await.unwrap();
    let partition = cluster.partition(3);
    let born = partition.wait_leadership(|leadership| leadership.leader.is_some());
    assert!(timeout(3 * BOOTSTRAP_TIMEOUT, born).await.is_err());
}
