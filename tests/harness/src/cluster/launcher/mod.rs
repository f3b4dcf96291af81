//! Starts, watches, signals and stops the processes of nodes. Both the clusters of the integration tests and those of
//! the fault injection are built on it. It knows nothing of proxies, disks or clocks.

mod binary;
pub mod log;
mod node_process;
mod origin;
mod output;
mod ports;
mod process;
pub mod readiness;

pub(super) use binary::setting_variables;
pub use binary::{find_binary, flotilla_binary};
pub use node_process::{NodeProcess, ProcessError, Status};
pub use origin::{Founder, NodeOrigin};
pub use ports::Ports;
