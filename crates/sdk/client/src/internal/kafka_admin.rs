//! Calls for what only Kafka's tools administer. Only the Kafka interface of a node can make them. It translates between
//! two wire formats, so it uses the generated messages.

use std::sync::Arc;

pub use flotilla_protocol::internal::v1::{
    ChangePasswordRequest, ChangePasswordResponse, ConfigureGroupRequest, ConfigureGroupResponse,
    ConfiguredGroup, GetMetadataVersionRequest, GetMetadataVersionResponse,
    ListGroupSettingsRequest, ListGroupSettingsResponse, ListScramUsersRequest,
    ListScramUsersResponse, SaltedPassword, ScramUser,
};
use flotilla_protocol::{Rpc, WireMessage};

use crate::core::{Call, Core, Repeat};
use crate::{Client, ClientError};

/// The calls of `flotilla.internal.v1.KafkaAdmin`.
#[derive(Clone, Debug)]
pub struct KafkaAdmin {
    core: Arc<Core>,
}

impl KafkaAdmin {
    pub fn new(client: &Client) -> Self {
        Self {
            core: Arc::clone(&client.core),
        }
    }

    /// Sends a call that changes nothing, so it can always be retried.
    pub async fn read<R>(&self, request: &R) -> Result<R::Response, ClientError>
    where
        R: Rpc<Response: WireMessage> + WireMessage,
    {
        self.core.call(Repeat::ReadOnly, Call::new(request)).await
    }

    /// Sends a call that is retried only after a definite error.
    pub async fn change<R>(&self, request: &R) -> Result<R::Response, ClientError>
    where
        R: Rpc<Response: WireMessage> + WireMessage,
    {
        self.core.call(Repeat::IfDefinite, Call::new(request)).await
    }
}
