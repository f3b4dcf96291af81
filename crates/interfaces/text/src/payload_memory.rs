//! The memory of a large payload, which is taken from the budget of the node before the payload is read.

use flotilla_net::ConnectionHandle;
use flotilla_net::memory::{Lease, Reservation, budget};

use crate::framing::Input;

/// Smaller payloads never wait.
const LARGE_BYTES: usize = 8 << 10;

#[derive(Default)]
pub(crate) struct PayloadMemory {
    awaited: Option<Reservation>,
    held: Option<Lease>,
}

impl PayloadMemory {
    /// Waits until the payload that is arriving may be read. Cancel safe.
    pub(crate) async fn reserve(&mut self, payload_bytes: Option<usize>) {
        let Some(bytes @ LARGE_BYTES..) = payload_bytes else {
            return *self = Self::default();
        };
        if self.held.is_none() {
            let reserve = || {
                budget()
                    .requests
                    .reserve(bytes, ConnectionHandle::current().as_ref())
            };
            let mut lease = self.awaited.get_or_insert_with(reserve).await;
            lease.settle(bytes);
            (self.awaited, self.held) = (None, Some(lease));
        }
    }

    /// Lets a complete payload keep its memory until it is stored.
    pub(crate) fn attach(&mut self, input: Input) -> Input {
        match (input, std::mem::take(self).held) {
            (Input::Publish(publish, payload), Some(lease)) => {
                lease.detach();
                Input::Publish(publish, lease.attach(payload))
            }
            (input, _) => input,
        }
    }
}
