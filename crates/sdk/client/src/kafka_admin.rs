//! Calls for what only Kafka's tools administer. Only the Kafka interface of a node can make them. It translates between
//! two wire formats, so it uses the generated messages.

use std::sync::Arc;

use flotilla_protocol::internal::v1::kafka_admin_client::KafkaAdminClient;
pub use flotilla_protocol::internal::v1::{
    ChangePasswordRequest, ChangePasswordResponse, ConfigureGroupRequest, ConfigureGroupResponse,
    ConfiguredGroup, GetMetadataVersionRequest, GetMetadataVersionResponse,
    ListGroupSettingsRequest, ListGroupSettingsResponse, ListScramUsersRequest,
    ListScramUsersResponse, SaltedPassword, ScramUser,
};
use flotilla_protocol::limits::GRPC_MESSAGE_BYTES_MAX;

use crate::ClientError;
use crate::core::{Core, Repeat, within};

/// The calls of `flotilla.internal.v1.KafkaAdmin`.
#[derive(Clone, Debug)]
pub struct KafkaAdmin {
    pub(crate) core: Arc<Core>,
}

macro_rules! calls {
    ($($name:ident($request:ty) -> $response:ty, $repeat:ident;)*) => {
        $(pub async fn $name(&self, request: &$request) -> Result<$response, ClientError> {
            let send = |channel, timeout| {
                let request = within(timeout, <$request>::clone(request));
                async move {
                    let client = KafkaAdminClient::new(channel);
                    let mut client = client.max_decoding_message_size(GRPC_MESSAGE_BYTES_MAX);
                    client.$name(request).await
                }
            };
            self.core.call(Repeat::$repeat, send).await
        })*
    };
}

impl KafkaAdmin {
    calls! {
        get_metadata_version(GetMetadataVersionRequest) -> GetMetadataVersionResponse, Always;
        list_scram_users(ListScramUsersRequest) -> ListScramUsersResponse, Always;
        change_password(ChangePasswordRequest) -> ChangePasswordResponse, IfDefinite;
        list_group_settings(ListGroupSettingsRequest) -> ListGroupSettingsResponse, Always;
        configure_group(ConfigureGroupRequest) -> ConfigureGroupResponse, IfDefinite;
    }
}
