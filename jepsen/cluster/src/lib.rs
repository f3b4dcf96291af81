//! A cluster of real processes on one machine, with fault injection. Processes can be killed, paused and slowed
//! down. Disks can lose unsynced data, fill up, slow down and return damaged data. Clocks can jump. All connections
//! go through a proxy that can interrupt them.
//!
//! ```text
//!   client ──► proxy ──► node 1  (127.77.0.1)  ──► disk: an image with a file system of its own
//!                          │ dials from 127.77.0.1
//!                          ▼
//!                        proxy ──► node 2  (127.77.0.2)  ──► ...
//! ```
//!
//! Every node has its own address and opens its connections from it. All nodes can therefore connect to one port of
//! the proxy and still be distinguished. This crate does not depend on stored data, clients or guarantees. It only
//! injects faults. Other crates check the results.
//!
//! The launcher of `flotilla-harness` starts, signals and watches the processes.
//!
//! [`Containers`] is a cluster of nodes in containers, as an operator runs them.
//!
//! Invariants:
//!
//! 1. No fault is silently skipped. If a fault is not possible here, such as a power failure of a disk that cannot
//!    lose data, the result is an error with the reason.
//! 2. Nothing outlives its [`Cluster`]: when it is dropped, processes are killed and disks are unmounted. Only a
//!    run that was itself killed leaves something behind, which [`clean_up`] finds. Containers are removed with
//!    their [`Containers`], or by the next run.
//! 3. Random decisions depend on a seed, and all damage is reported.

mod clock;
mod cluster;
mod containers;
mod control_group;
mod cpu;
mod damage;
mod disk;
mod leftovers;
mod links;
mod node;
mod program;
#[cfg(test)]
mod tests;

pub use clock::{ClockError, Clocks};
pub use cluster::{Cluster, ClusterError, ClusterOptions, DiskKind, NodeAddresses};
pub use containers::{ContainerState, ContainerStatus, Containers, ContainersError};
pub use cpu::CpuError;
pub use damage::{
    CANDIDATES, Change, Damage, DamageError, FileCorruptor, FileDamage, cut_tail, flip_bit,
    put_back, truncate,
};
pub use disk::{CannotMount, Disk, DiskError, Speed, ThrottleError};
pub use flotilla_harness::cluster::launcher::{Ports, ProcessError, Status, find_binary};
pub use leftovers::{CleanUpError, CleanedUp, clean_up};
pub use node::{Node, NodeError, NodeId};
pub use program::ProgramError;
