//! The operations that the caller may perform on a resource, as a set of bits.

use flotilla_client::Client;
use flotilla_client::internal::may;
use flotilla_local::{AclDecision, AclTarget};
use flotilla_types::kafka_acl::AclOperation::{
    self, Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs,
    IdempotentWrite, Read, Write,
};

use super::Call;
use crate::limits::KAFKA_AUTHORIZED_RESOURCES_MAX;

/// The response does not have the operations.
pub(super) const NOT_ASKED: i32 = i32::MIN;

/// The operations of a kind of resource, by the action that allows them.
type Actions = &'static [(&'static str, &'static [AclOperation])];

const OF_TOPIC: Actions = &[
    ("consume", &[Read]),
    ("publish", &[Write]),
    ("create", &[Create]),
    ("delete", &[Delete]),
    ("alter", &[Alter, AlterConfigs]),
    ("describe", &[Describe, DescribeConfigs]),
];
const OF_GROUP: Actions = &[
    ("consume", &[Read]),
    ("delete", &[Delete]),
    ("alter", &[AlterConfigs]),
    ("describe", &[Describe, DescribeConfigs]),
];
const OF_CLUSTER: Actions = &[
    ("alter", &[Create, Alter, ClusterAction, AlterConfigs]),
    ("describe", &[Describe, DescribeConfigs, IdempotentWrite]),
];

/// Finds the operations for one response.
pub(super) struct Authorized<'a> {
    call: &'a Call,
    client: &'a Client,
    resources_left: usize,
}

impl<'a> Authorized<'a> {
    pub(super) const fn new(call: &'a Call, client: &'a Client, is_asked: bool) -> Self {
        Self {
            call,
            client,
            resources_left: if is_asked {
                KAFKA_AUTHORIZED_RESOURCES_MAX
            } else {
                0
            },
        }
    }

    pub(super) async fn on_topic(&mut self, name: &str) -> i32 {
        self.on(AclTarget::Topic(name), &format!("topic:{name}"), OF_TOPIC)
            .await
    }

    /// `id` is the stored one.
    pub(super) async fn on_group(&mut self, id: &str) -> i32 {
        self.on(AclTarget::Group(id), &format!("group:{id}"), OF_GROUP)
            .await
    }

    pub(super) async fn on_cluster(&mut self) -> i32 {
        if self.resources_left > 0
            && self.call.session.check_acls(Describe, AclTarget::Cluster) == AclDecision::Refused
        {
            return 0;
        }
        self.on(AclTarget::Cluster, "cluster", OF_CLUSTER).await
    }

    async fn on(&mut self, target: AclTarget<'_>, resource: &str, actions: Actions) -> i32 {
        if self.resources_left == 0 {
            return NOT_ASKED;
        }
        self.resources_left -= 1;
        let admin = self.client.admin();
        let mut allowed = 0_i32;
        for (action, operations) in actions {
            let mut undecided = 0_i32;
            for operation in *operations {
                let bit = 1 << operation.code();
                match self.call.session.check_acls(*operation, target) {
                    AclDecision::Allowed => allowed |= bit,
                    AclDecision::LeftToRules => undecided |= bit,
                    AclDecision::Refused => {}
                }
            }
            if undecided == 0 {
                continue;
            }
            match may(&admin, action, resource).await {
                Ok(true) => allowed |= undecided,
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
