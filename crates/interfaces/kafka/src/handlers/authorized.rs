//! The operations that the caller may perform on a resource, as a set of bits.

use flotilla_client::Client;
use flotilla_client::internal::may;

use crate::limits::KAFKA_AUTHORIZED_RESOURCES_MAX;

/// The response does not have the operations.
pub(super) const NOT_ASKED: i32 = i32::MIN;

const READ: i32 = 1 << 3;
const WRITE: i32 = 1 << 4;
const CREATE: i32 = 1 << 5;
const DELETE: i32 = 1 << 6;
const ALTER: i32 = 1 << 7;
const DESCRIBE: i32 = 1 << 8;
const CLUSTER_ACTION: i32 = 1 << 9;
const DESCRIBE_CONFIGS: i32 = 1 << 10;
const ALTER_CONFIGS: i32 = 1 << 11;
const IDEMPOTENT_WRITE: i32 = 1 << 12;

/// Our actions, with the operations that each one allows.
type Actions = &'static [(&'static str, i32)];

const OF_TOPIC: Actions = &[
    ("consume", READ),
    ("publish", WRITE),
    ("create", CREATE),
    ("delete", DELETE),
    ("alter", ALTER | ALTER_CONFIGS),
    ("describe", DESCRIBE | DESCRIBE_CONFIGS),
];
const OF_GROUP: Actions = &[
    ("consume", READ),
    ("delete", DELETE),
    ("alter", ALTER_CONFIGS),
    ("describe", DESCRIBE | DESCRIBE_CONFIGS),
];
const OF_CLUSTER: Actions = &[
    ("alter", CREATE | ALTER | CLUSTER_ACTION | ALTER_CONFIGS),
    ("describe", DESCRIBE | DESCRIBE_CONFIGS | IDEMPOTENT_WRITE),
];

/// Finds the operations for one response.
pub(super) struct Authorized<'a> {
    client: &'a Client,
    resources_left: usize,
}

impl<'a> Authorized<'a> {
    pub(super) const fn new(client: &'a Client, is_asked: bool) -> Self {
        Self {
            client,
            resources_left: if is_asked {
                KAFKA_AUTHORIZED_RESOURCES_MAX
            } else {
                0
            },
        }
    }

    pub(super) async fn on_topic(&mut self, name: &str) -> i32 {
        self.on("topic:", name, OF_TOPIC).await
    }

    /// `id` is the stored one.
    pub(super) async fn on_group(&mut self, id: &str) -> i32 {
        self.on("group:", id, OF_GROUP).await
    }

    pub(super) async fn on_cluster(&mut self) -> i32 {
        self.on("cluster", "", OF_CLUSTER).await
    }

    async fn on(&mut self, kind: &str, name: &str, actions: Actions) -> i32 {
        if self.resources_left == 0 {
            return NOT_ASKED;
        }
        self.resources_left -= 1;
        let (admin, resource) = (self.client.admin(), format!("{kind}{name}"));
        let mut allowed = 0_i32;
        for (action, operations) in actions {
            match may(&admin, action, &resource).await {
                Ok(true) => allowed |= operations,
                Ok(false) => {}
                // The rest of the response is still useful, and should not wait for further errors.
                Err(_) => {
                    self.resources_left = 0;
                    return NOT_ASKED;
                }
            }
        }
        allowed
    }
}
