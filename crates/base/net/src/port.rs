//! A listening socket, and the report when its connections are exhausted.

use std::time::Duration;

use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream};

use crate::conditions::Conditions;
use crate::connection::Slots;
use crate::limits::RESERVED_CONNECTIONS_MAX;
use crate::memory::budget;
use crate::open_files::open_files_max;

/// An operator may be able to connect only when the problem is over, so it is shown for this long after the last refusal.
const EXHAUSTION_MEMORY: Duration = Duration::from_secs(300);

/// With this much memory for each socket, the kernel's own sizes are kept.
const SOCKET_BUFFER_BYTES_AMPLE: usize = 1 << 20;

/// A listening socket of a node.
pub struct Port {
    pub(crate) tcp: TcpListener,
    setting: &'static str,
    conditions: Conditions,
    is_for_clients: bool,
}

impl Port {
    /// `setting` is the name of the port for operators, such as `listen.client`.
    pub fn new(tcp: TcpListener, setting: &'static str, conditions: Conditions) -> Self {
        Self {
            tcp,
            setting,
            conditions,
            is_for_clients: false,
        }
    }

    /// Gives the port a reserve of connections, and fits the buffers of its sockets to the memory budget.
    pub const fn for_clients(mut self) -> Self {
        self.is_for_clients = true;
        self
    }

    pub(crate) const fn reserved_max(&self) -> usize {
        if self.is_for_clients {
            RESERVED_CONNECTIONS_MAX
        } else {
            0
        }
    }

    /// The kernel buffers megabytes for each socket, and a cgroup counts them.
    pub(crate) fn limit_buffers(&self, tcp: &TcpStream) {
        let bytes = budget().buffer_bytes(4_096, SOCKET_BUFFER_BYTES_AMPLE);
        if !self.is_for_clients || bytes == SOCKET_BUFFER_BYTES_AMPLE {
            return;
        }
        // If the client has already disconnected, the first read fails.
        let socket = SockRef::from(tcp);
        let _ = socket.set_recv_buffer_size(2 * bytes);
        #[cfg(target_os = "linux")]
        let _ = socket.set_tcp_notsent_lowat(bytes as u32);
    }

    pub(crate) fn report_exhaustion(&self, slots: &Slots) {
        let (setting, connections_max) = (self.setting, slots.connections_max());
        let cause = if slots.lacks_files() {
            let files_max = open_files_max();
            format!(
                "three quarters of the {files_max} open files of the node (ulimit -n) were in use"
            )
        } else {
            format!("all {connections_max} connections were in use")
        };
        let mut message = format!("the port {setting} has refused clients, because {cause}");
        if let Some((address, count)) = slots.largest_holder() {
            message += &format!("; {address} held {count} of them");
        }
        self.conditions
            .raise_for("connections-exhausted", setting, message, EXHAUSTION_MEMORY);
    }
}

/// A port whose conditions are only logged.
impl From<TcpListener> for Port {
    fn from(tcp: TcpListener) -> Self {
        Self::new(tcp, "of this server", Conditions::default())
    }
}
