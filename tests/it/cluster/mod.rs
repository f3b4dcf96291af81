//! The life of a cluster: nodes join, stop, restart and lose their disks.

mod graceful_stop;
mod host_resources;
mod large_restart;
mod majority_lost;
mod membership;
mod new_addresses;
mod overload;
mod reads_without_majority;
pub(crate) mod recover;
mod replicas;
mod same_name;
mod wiped_node;
mod wrong_address;
