//! The list of all gRPC services and their calls. Routes, size limits and health are derived from it.
//!
//! This is the only place that implements the traits that tonic generates, and every method goes to the [`Dispatcher`].

use flotilla_protocol::ProduceRoute;
use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::internal::v1::archive_link_server::{ArchiveLink, ArchiveLinkServer};
use flotilla_protocol::internal::v1::kafka_admin_server::{KafkaAdmin, KafkaAdminServer};
use flotilla_protocol::internal::v1::kafka_groups_server::{KafkaGroups, KafkaGroupsServer};
use flotilla_protocol::internal::v1::kafka_transactions_server::{
    KafkaTransactions, KafkaTransactionsServer,
};
use flotilla_protocol::internal::v1::marker_link_server::{MarkerLink, MarkerLinkServer};
use flotilla_protocol::internal::v1::metadata_link_server::{MetadataLink, MetadataLinkServer};
use flotilla_protocol::internal::v1::quota_link_server::{QuotaLink, QuotaLinkServer};
use flotilla_protocol::internal::v1::schedule_link_server::{ScheduleLink, ScheduleLinkServer};
use flotilla_protocol::internal::v1::transaction_link_server::{
    TransactionLink, TransactionLinkServer,
};
use flotilla_protocol::limits::GRPC_MESSAGE_BYTES_MAX;
use flotilla_protocol::v1;
use flotilla_protocol::v1::access_server::{Access, AccessServer};
use flotilla_protocol::v1::archive_server::{Archive, ArchiveServer};
use flotilla_protocol::v1::backups_server::{Backups, BackupsServer};
use flotilla_protocol::v1::cluster_admin_server::{ClusterAdmin, ClusterAdminServer};
use flotilla_protocol::v1::connectors_server::{Connectors, ConnectorsServer};
use flotilla_protocol::v1::consumer_groups_server::{ConsumerGroups, ConsumerGroupsServer};
use flotilla_protocol::v1::fetch_server::Fetch;
use flotilla_protocol::v1::jobs_server::{Jobs, JobsServer};
use flotilla_protocol::v1::manifests_server::{Manifests, ManifestsServer};
use flotilla_protocol::v1::metadata_server::{Metadata, MetadataServer};
use flotilla_protocol::v1::owners_server::{Owners, OwnersServer};
use flotilla_protocol::v1::produce_server::Produce;
use flotilla_protocol::v1::producers_server::{Producers, ProducersServer};
use flotilla_protocol::v1::quotas_server::{Quotas, QuotasServer};
use flotilla_protocol::v1::recoveries_server::{Recoveries, RecoveriesServer};
use flotilla_protocol::v1::replica_admin_server::{ReplicaAdmin, ReplicaAdminServer};
use flotilla_protocol::v1::scheduled_messages_server::{
    ScheduledMessages, ScheduledMessagesServer,
};
use flotilla_protocol::v1::schema_admin_server::{SchemaAdmin, SchemaAdminServer};
use flotilla_protocol::v1::service_messages_server::{ServiceMessages, ServiceMessagesServer};
use flotilla_protocol::v1::services_server::{Services, ServicesServer};
use flotilla_protocol::v1::subscriptions_server::{Subscriptions, SubscriptionsServer};
use flotilla_protocol::v1::topic_admin_server::{TopicAdmin, TopicAdminServer};
use flotilla_protocol::v1::transactions_server::{Transactions, TransactionsServer};
use flotilla_protocol::v1::verifications_server::{Verifications, VerificationsServer};
use tonic::server::NamedService;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use crate::api::Api;
use crate::api::access::AccessService;
use crate::api::archive::ArchiveService;
use crate::api::backups::BackupService;
use crate::api::cluster::ClusterService;
use crate::api::connectors::ConnectorService;
use crate::api::groups::GroupService;
use crate::api::jobs::JobService;
use crate::api::kafka_admin::KafkaAdminService;
use crate::api::manifests::ManifestService;
use crate::api::metadata::{MetadataLinkService, MetadataService};
use crate::api::owners::OwnerService;
use crate::api::producers::ProducerService;
use crate::api::public_transactions::PublicTransactionService;
use crate::api::quotas::QuotaService;
use crate::api::records::{
    FetchResponses, FetchRoute, FetchService, ProduceResponses, ProduceService,
};
use crate::api::recoveries::RecoveryService;
use crate::api::replicas::ReplicaService;
use crate::api::scheduled::ScheduledService;
use crate::api::schemas::SchemaService;
use crate::api::services::{MessageService, RegistryService};
use crate::api::subscriptions::SubscriptionService;
use crate::api::topics::TopicService;
use crate::api::transactions::TransactionService;
use crate::core::call::Dispatcher;

/// Who can reach a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// Clients, the other interfaces of this process, and other nodes. The health service reports it.
    Clients,
    /// The other interfaces of this process, and other nodes that forward their calls.
    Interfaces,
    /// Only other nodes.
    Nodes,
}

struct Registration {
    name: &'static str,
    audience: Audience,
    add_to: fn(Routes, &Api) -> Routes,
}

/// Adds the services for this audience.
pub(crate) fn add_services(routes: Routes, audience: Audience, api: &Api) -> Routes {
    let services = SERVICES.iter().filter(|one| one.audience == audience);
    services.fold(routes, |routes, service| (service.add_to)(routes, api))
}

/// The full names of the services for clients.
pub(crate) fn public_names() -> impl Iterator<Item = &'static str> {
    let public = SERVICES
        .iter()
        .filter(|one| one.audience == Audience::Clients);
    public.map(|service| service.name)
}

/// Each entry has the generated trait and server, the audience, the state of the service, and its calls. The expression for the
/// state is evaluated once for each port.
macro_rules! services {
    ($(
        $grpc:ident in $server:ident for $audience:ident, $service:ty = |$api:ident| $state:expr => {
            $(type $stream:ident = $stream_type:ty;)*
            $(fn $method:ident($request:ty) -> $response:ty;)*
        }
    )*) => {
        const SERVICES: &[Registration] = &[$(Registration {
            name: <$server<Dispatcher<$service>> as NamedService>::NAME,
            audience: Audience::$audience,
            add_to: |routes, $api| {
                let server = $server::new(Dispatcher::<$service>::new($state));
                routes.add_service(server.max_decoding_message_size(GRPC_MESSAGE_BYTES_MAX))
            },
        }),*];

        $(#[tonic::async_trait]
        impl $grpc for Dispatcher<$service> {
            $(type $stream = $stream_type;)*

            $(async fn $method(&self, request: Request<$request>) -> Result<Response<$response>, Status> {
                Ok(self.dispatch(request).await?.into())
            })*
        })*
    };
}

services! {
    Produce in ProduceRoute for Clients, ProduceService = |api| api.produce.clone() => {
        type ProduceStreamStream = ProduceResponses;
        fn produce(v1::ProduceRequest) -> v1::ProduceResponse;
        fn fence_producer(v1::FenceProducerRequest) -> v1::FenceProducerResponse;
        fn produce_stream(Streaming<v1::ProduceRequest>) -> ProduceResponses;
    }

    Fetch in FetchRoute for Clients, FetchService = |api| FetchService::new(api.node.clone()) => {
        type FetchStream = FetchResponses;
        fn fetch(v1::FetchRequest) -> FetchResponses;
        fn list_offsets(v1::ListOffsetsRequest) -> v1::ListOffsetsResponse;
    }

    Producers in ProducersServer for Clients, ProducerService = |api| ProducerService::new(api.node.clone()) => {
        fn describe_producers(v1::DescribeProducersRequest) -> v1::DescribeProducersResponse;
    }

    MarkerLink in MarkerLinkServer for Nodes, ProducerService = |api| ProducerService::new(api.node.clone()) => {
        fn store_marker(internal::StoreMarkerRequest) -> internal::StoreMarkerResponse;
    }

    TopicAdmin in TopicAdminServer for Clients, TopicService = |api| TopicService::new(api.node.clone()) => {
        fn create_topic(v1::CreateTopicRequest) -> v1::CreateTopicResponse;
        fn describe_topics(v1::DescribeTopicsRequest) -> v1::DescribeTopicsResponse;
        fn list_topics(v1::ListTopicsRequest) -> v1::ListTopicsResponse;
        fn alter_topic(v1::AlterTopicRequest) -> v1::AlterTopicResponse;
        fn add_partitions(v1::AddPartitionsRequest) -> v1::AddPartitionsResponse;
        fn delete_topic(v1::DeleteTopicRequest) -> v1::DeleteTopicResponse;
        fn delete_records(v1::DeleteRecordsRequest) -> v1::DeleteRecordsResponse;
        fn find_record(v1::FindRecordRequest) -> v1::FindRecordResponse;
        fn validate_topic_change(v1::ValidateTopicChangeRequest) -> v1::ValidateTopicChangeResponse;
    }

    ReplicaAdmin in ReplicaAdminServer for Clients, ReplicaService = |api| ReplicaService::new(api.node.clone()) => {
        fn set_replication_factor(v1::SetReplicationFactorRequest) -> v1::SetReplicationFactorResponse;
        fn reassign_partitions(v1::ReassignPartitionsRequest) -> v1::ReassignPartitionsResponse;
        fn create_assigned_topic(v1::CreateAssignedTopicRequest) -> v1::CreateAssignedTopicResponse;
        fn add_assigned_partitions(v1::AddAssignedPartitionsRequest) -> v1::AddAssignedPartitionsResponse;
        fn list_moves(v1::ListMovesRequest) -> v1::ListMovesResponse;
        fn list_placement_risks(v1::ListPlacementRisksRequest) -> v1::ListPlacementRisksResponse;
        fn find_near_replicas(v1::FindNearReplicasRequest) -> v1::FindNearReplicasResponse;
    }

    Metadata in MetadataServer for Clients, MetadataService = |api| api.metadata.clone() => {
        fn get_metadata(v1::GetMetadataRequest) -> v1::GetMetadataResponse;
        fn allocate_producer_id(v1::AllocateProducerIdRequest) -> v1::AllocateProducerIdResponse;
    }

    ConsumerGroups in ConsumerGroupsServer for Clients, GroupService = |api| api.groups.clone() => {
        fn join_group(v1::JoinGroupRequest) -> v1::JoinGroupResponse;
        fn heartbeat(v1::HeartbeatRequest) -> v1::HeartbeatResponse;
        fn leave_group(v1::LeaveGroupRequest) -> v1::LeaveGroupResponse;
        fn commit_offsets(v1::CommitOffsetsRequest) -> v1::CommitOffsetsResponse;
        fn get_committed_offsets(v1::GetCommittedOffsetsRequest) -> v1::GetCommittedOffsetsResponse;
        fn list_groups(v1::ListGroupsRequest) -> v1::ListGroupsResponse;
        fn describe_group(v1::DescribeGroupRequest) -> v1::DescribeGroupResponse;
        fn delete_group(v1::DeleteGroupRequest) -> v1::DeleteGroupResponse;
    }

    Transactions in TransactionsServer for Clients, PublicTransactionService = |api| PublicTransactionService::new(api.node.clone(), api.transactions.clone(), api.produce.clone()) => {
        fn commit(v1::CommitRequest) -> v1::CommitResponse;
        fn init_producer(v1::InitProducerRequest) -> v1::InitProducerResponse;
        fn add_offsets(v1::AddOffsetsRequest) -> v1::AddOffsetsResponse;
        fn end_transaction(v1::EndTransactionRequest) -> v1::EndTransactionResponse;
        fn list_transactions(v1::ListTransactionsRequest) -> v1::ListTransactionsResponse;
        fn describe_transaction(v1::DescribeTransactionRequest) -> v1::DescribeTransactionResponse;
        fn abort_transaction(v1::AbortTransactionRequest) -> v1::AbortTransactionResponse;
    }

    Jobs in JobsServer for Clients, JobService = |api| api.jobs.clone() => {
        fn acquire_job(v1::AcquireJobRequest) -> v1::AcquireJobResponse;
        fn renew_job(v1::RenewJobRequest) -> v1::RenewJobResponse;
        fn release_job(v1::ReleaseJobRequest) -> v1::ReleaseJobResponse;
        fn ask_owner(v1::AskOwnerRequest) -> v1::AskOwnerResponse;
        fn take_questions(v1::TakeQuestionsRequest) -> v1::TakeQuestionsResponse;
        fn answer_question(v1::AnswerQuestionRequest) -> v1::AnswerQuestionResponse;
        fn list_jobs(v1::ListJobsRequest) -> v1::ListJobsResponse;
    }

    ClusterAdmin in ClusterAdminServer for Clients, ClusterService = |api| api.cluster.clone() => {
        fn describe_cluster(v1::DescribeClusterRequest) -> v1::DescribeClusterResponse;
        fn describe_nodes(v1::DescribeNodesRequest) -> v1::DescribeNodesResponse;
        fn describe_replication(v1::DescribeReplicationRequest) -> v1::DescribeReplicationResponse;
        fn list_lagging_replicas(v1::ListLaggingReplicasRequest) -> v1::ListLaggingReplicasResponse;
        fn transfer_leader(v1::TransferLeaderRequest) -> v1::TransferLeaderResponse;
        fn change_placement(v1::ChangePlacementRequest) -> v1::ChangePlacementResponse;
    }

    SchemaAdmin in SchemaAdminServer for Clients, SchemaService = |api| SchemaService::new(api.node.clone()) => {
        fn register_schema(v1::RegisterSchemaRequest) -> v1::RegisterSchemaResponse;
        fn list_schemas(v1::ListSchemasRequest) -> v1::ListSchemasResponse;
        fn check_schema(v1::CheckSchemaRequest) -> v1::CheckSchemaResponse;
    }

    Quotas in QuotasServer for Clients, QuotaService = |api| QuotaService::new(api.node.clone()) => {
        fn list_quotas(v1::ListQuotasRequest) -> v1::ListQuotasResponse;
        fn change_quotas(v1::ChangeQuotasRequest) -> v1::ChangeQuotasResponse;
        fn describe_quota_usage(v1::DescribeQuotaUsageRequest) -> v1::DescribeQuotaUsageResponse;
    }

    QuotaLink in QuotaLinkServer for Nodes, QuotaService = |api| QuotaService::new(api.node.clone()) => {
        fn report_usage(internal::ReportUsageRequest) -> internal::ReportUsageResponse;
    }

    Archive in ArchiveServer for Clients, ArchiveService = |api| api.archive.clone() => {
        fn describe_archive(v1::DescribeArchiveRequest) -> v1::DescribeArchiveResponse;
    }

    Backups in BackupsServer for Clients, BackupService = |api| api.backups.clone() => {
        fn take_cut(v1::TakeCutRequest) -> v1::Cut;
        fn read_stored(v1::ReadStoredRequest) -> v1::ReadStoredResponse;
        fn load_metadata(v1::LoadMetadataRequest) -> v1::RestoreStepResponse;
        fn begin_restore(v1::BeginRestoreRequest) -> v1::BeginRestoreResponse;
        fn load_partition(v1::LoadPartitionRequest) -> v1::RestoreStepResponse;
        fn load_coordinator(v1::LoadCoordinatorRequest) -> v1::RestoreStepResponse;
        fn finish_restore(v1::FinishRestoreRequest) -> v1::RestoreStepResponse;
        fn cancel_restore(v1::CancelRestoreRequest) -> v1::RestoreStepResponse;
    }

    ArchiveLink in ArchiveLinkServer for Nodes, BackupService = |api| api.backups.clone() => {
        fn sample(internal::SampleRequest) -> internal::SampleResponse;
        fn probe_archive(internal::ProbeArchiveRequest) -> internal::ProbeArchiveResponse;
    }

    Recoveries in RecoveriesServer for Clients, RecoveryService = |api| RecoveryService::new(api.node.clone()) => {
        fn list_recoveries(v1::ListRecoveriesRequest) -> v1::ListRecoveriesResponse;
    }

    Manifests in ManifestsServer for Clients, ManifestService = |api| ManifestService::new(api.node.clone(), api.jobs.clone()) => {
        fn export_manifest(v1::ExportManifestRequest) -> v1::ExportManifestResponse;
        fn apply_manifest(v1::ApplyManifestRequest) -> v1::ApplyManifestResponse;
        fn apply_manifest_in_parts(Streaming<v1::ManifestPart>) -> v1::ApplyManifestResponse;
    }

    Access in AccessServer for Clients, AccessService = |api| AccessService::new(api.node.clone()) => {
        fn list_rules(v1::ListRulesRequest) -> v1::ListRulesResponse;
        fn change_rules(v1::ChangeRulesRequest) -> v1::ChangeRulesResponse;
        fn test_access(v1::TestAccessRequest) -> v1::TestAccessResponse;
        fn explain_token(v1::ExplainTokenRequest) -> v1::ExplainTokenResponse;
        fn create_key(v1::CreateKeyRequest) -> v1::CreateKeyResponse;
        fn list_keys(v1::ListKeysRequest) -> v1::ListKeysResponse;
        fn delete_key(v1::DeleteKeyRequest) -> v1::DeleteKeyResponse;
    }

    Subscriptions in SubscriptionsServer for Clients, SubscriptionService = |api| SubscriptionService::new(api.node.clone(), api.jobs.clone()) => {
        fn create_subscription(v1::CreateSubscriptionRequest) -> v1::CreateSubscriptionResponse;
        fn alter_subscription(v1::AlterSubscriptionRequest) -> v1::AlterSubscriptionResponse;
        fn delete_subscription(v1::DeleteSubscriptionRequest) -> v1::DeleteSubscriptionResponse;
        fn list_subscriptions(v1::ListSubscriptionsRequest) -> v1::ListSubscriptionsResponse;
        fn request_subscription(v1::RequestSubscriptionRequest) -> v1::RequestSubscriptionResponse;
        fn finish_subscription_request(v1::FinishSubscriptionRequestRequest) -> v1::FinishSubscriptionRequestResponse;
        fn watch_subscriptions(v1::WatchSubscriptionsRequest) -> v1::WatchSubscriptionsResponse;
        fn trace_delivery(v1::TraceDeliveryRequest) -> v1::TraceDeliveryResponse;
    }

    Connectors in ConnectorsServer for Clients, ConnectorService = |api| ConnectorService::new(api.node.clone(), api.jobs.clone()) => {
        fn create_connector(v1::CreateConnectorRequest) -> v1::CreateConnectorResponse;
        fn alter_connector(v1::AlterConnectorRequest) -> v1::AlterConnectorResponse;
        fn delete_connector(v1::DeleteConnectorRequest) -> v1::DeleteConnectorResponse;
        fn drop_kept_slot(v1::DropKeptSlotRequest) -> v1::DropKeptSlotResponse;
        fn describe_connector_offset(v1::DescribeConnectorOffsetRequest) -> v1::DescribeConnectorOffsetResponse;
        fn set_connector_offset(v1::SetConnectorOffsetRequest) -> v1::SetConnectorOffsetResponse;
        fn list_connectors(v1::ListConnectorsRequest) -> v1::ListConnectorsResponse;
        fn request_connector(v1::RequestConnectorRequest) -> v1::RequestConnectorResponse;
        fn finish_connector_request(v1::FinishConnectorRequestRequest) -> v1::FinishConnectorRequestResponse;
        fn watch_connectors(v1::WatchConnectorsRequest) -> v1::WatchConnectorsResponse;
        fn diagnose_connector(v1::DiagnoseConnectorRequest) -> v1::DiagnoseConnectorResponse;
    }

    Verifications in VerificationsServer for Clients, ConnectorService = |api| ConnectorService::new(api.node.clone(), api.jobs.clone()) => {
        fn start_verification(v1::StartVerificationRequest) -> v1::StartVerificationResponse;
        fn get_verification(v1::GetVerificationRequest) -> v1::GetVerificationResponse;
        fn cancel_verification(v1::CancelVerificationRequest) -> v1::CancelVerificationResponse;
    }

    Owners in OwnersServer for Clients, OwnerService = |api| OwnerService::new(api.node.clone()) => {
        fn set_owner(v1::SetOwnerRequest) -> v1::SetOwnerResponse;
        fn preview_access_change(v1::PreviewAccessChangeRequest) -> v1::PreviewAccessChangeResponse;
    }

    ScheduledMessages in ScheduledMessagesServer for Clients, ScheduledService = |api| api.scheduled.clone() => {
        fn schedule_message(v1::ScheduleMessageRequest) -> v1::ScheduleMessageResponse;
        fn list_scheduled_messages(v1::ListScheduledMessagesRequest) -> v1::ListScheduledMessagesResponse;
        fn cancel_scheduled_message(v1::CancelScheduledMessageRequest) -> v1::CancelScheduledMessageResponse;
        fn cancel_matching_messages(v1::CancelMatchingMessagesRequest) -> v1::CancelMatchingMessagesResponse;
        fn list_failed_messages(v1::ListFailedMessagesRequest) -> v1::ListFailedMessagesResponse;
        fn redrive_failed_messages(v1::RedriveFailedMessagesRequest) -> v1::RedriveFailedMessagesResponse;
        fn discard_failed_messages(v1::DiscardFailedMessagesRequest) -> v1::DiscardFailedMessagesResponse;
    }

    ScheduleLink in ScheduleLinkServer for Nodes, ScheduledService = |api| api.scheduled.clone() => {
        fn forget_message_id(internal::ForgetMessageIdRequest) -> internal::ForgetMessageIdResponse;
    }

    Services in ServicesServer for Clients, RegistryService = |api| api.registry.clone() => {
        fn register_instance(v1::RegisterInstanceRequest) -> v1::RegisterInstanceResponse;
        fn renew_instance(v1::RenewInstanceRequest) -> v1::RenewInstanceResponse;
        fn deregister_instance(v1::DeregisterInstanceRequest) -> v1::DeregisterInstanceResponse;
        fn get_service(v1::GetServiceRequest) -> v1::GetServiceResponse;
        fn delete_service(v1::DeleteServiceRequest) -> v1::DeleteServiceResponse;
        fn list_services(v1::ListServicesRequest) -> v1::ListServicesResponse;
    }

    ServiceMessages in ServiceMessagesServer for Clients, MessageService = |api| api.messaging.clone() => {
        fn send_service_messages(v1::SendServiceMessagesRequest) -> v1::SendServiceMessagesResponse;
        fn call_service(v1::CallServiceRequest) -> v1::CallServiceResponse;
        fn open_inbox(v1::OpenInboxRequest) -> v1::OpenInboxResponse;
        fn reply_to_call(v1::ReplyToCallRequest) -> v1::ReplyToCallResponse;
        fn report_service_traffic(v1::ReportServiceTrafficRequest) -> v1::ReportServiceTrafficResponse;
        fn get_service_graph(v1::GetServiceGraphRequest) -> v1::GetServiceGraphResponse;
    }

    KafkaAdmin in KafkaAdminServer for Interfaces, KafkaAdminService = |api| KafkaAdminService::new(api.node.clone()) => {
        fn get_metadata_version(internal::GetMetadataVersionRequest) -> internal::GetMetadataVersionResponse;
        fn list_scram_users(internal::ListScramUsersRequest) -> internal::ListScramUsersResponse;
        fn change_password(internal::ChangePasswordRequest) -> internal::ChangePasswordResponse;
        fn list_group_settings(internal::ListGroupSettingsRequest) -> internal::ListGroupSettingsResponse;
        fn configure_group(internal::ConfigureGroupRequest) -> internal::ConfigureGroupResponse;
    }

    KafkaGroups in KafkaGroupsServer for Interfaces, GroupService = |api| api.groups.clone() => {
        fn join_classic(internal::JoinClassicRequest) -> internal::JoinClassicResponse;
        fn sync_classic(internal::SyncClassicRequest) -> internal::SyncClassicResponse;
        fn classic_heartbeat(internal::ClassicHeartbeatRequest) -> internal::KafkaOutcome;
        fn consumer_heartbeat(internal::ConsumerHeartbeatRequest) -> internal::ConsumerHeartbeatResponse;
        fn leave(internal::KafkaLeaveRequest) -> internal::KafkaOutcome;
        fn commit(internal::KafkaCommitRequest) -> internal::KafkaOutcome;
        fn delete_offsets(internal::DeleteOffsetsRequest) -> internal::KafkaOutcome;
        fn describe(internal::DescribeKafkaGroupRequest) -> internal::KafkaGroup;
    }

    KafkaTransactions in KafkaTransactionsServer for Interfaces, TransactionService = |api| api.transactions.clone() => {
        fn check_support(internal::CheckSupportRequest) -> internal::CheckSupportResponse;
        fn init(internal::InitTransactionsRequest) -> internal::InitTransactionsResponse;
        fn init_once(internal::InitOnceRequest) -> internal::InitTransactionsResponse;
        fn enlist(internal::EnlistRequest) -> internal::EnlistResponse;
        fn add_offsets(internal::AddOffsetsRequest) -> internal::AddOffsetsResponse;
        fn end(internal::EndTransactionRequest) -> internal::EndTransactionResponse;
        fn abort(internal::AbortTransactionRequest) -> internal::AbortTransactionResponse;
        fn describe(internal::DescribeTransactionRequest) -> internal::DescribeTransactionResponse;
        fn list(internal::ListTransactionsRequest) -> internal::ListTransactionsResponse;
        fn list_pending_offsets(internal::ListPendingOffsetsRequest) -> internal::ListPendingOffsetsResponse;
    }

    TransactionLink in TransactionLinkServer for Nodes, TransactionService = |api| api.transactions.clone() => {
        fn stage_offsets(internal::StageOffsetsRequest) -> internal::AddOffsetsResponse;
        fn mark_group(internal::MarkGroupRequest) -> internal::MarkGroupResponse;
        fn get_verdict(internal::GetVerdictRequest) -> internal::GetVerdictResponse;
    }

    MetadataLink in MetadataLinkServer for Nodes, MetadataLinkService = |api| MetadataLinkService::new(api.node.clone()) => {
        fn propose(internal::ProposeRequest) -> internal::ProposeResponse;
        fn get_version(internal::GetVersionRequest) -> internal::GetVersionResponse;
        fn report_replication(internal::ReportReplicationRequest) -> internal::ReportReplicationResponse;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use futures::StreamExt;
    use tonic_reflection::pb::v1::ServerReflectionRequest;
    use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
    use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
    use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

    use super::*;

    /// Instances of services implement this one, not nodes.
    const DIRECT_CALLS: &str = "flotilla.v1.DirectCalls";

    #[tokio::test]
    async fn public_services_match_the_proto_files() {
        let reflection = tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(v1::FILE_DESCRIPTOR_SET)
            .include_reflection_service(false)
            .build_v1()
            .unwrap();
        let request = ServerReflectionRequest {
            host: String::new(),
            message_request: Some(MessageRequest::ListServices(String::new())),
        };
        let mut client = ServerReflectionClient::new(reflection);
        let responses = client.server_reflection_info(futures::stream::iter([request]));
        let mut responses = responses.await.unwrap().into_inner();
        let response = responses.next().await.unwrap().unwrap();
        let Some(MessageResponse::ListServicesResponse(list)) = response.message_response else {
            panic!("expected a list of services");
        };

        let declared: BTreeSet<_> = list.service.iter().map(|one| one.name.as_str()).collect();
        let registered: BTreeSet<_> = public_names().chain([DIRECT_CALLS]).collect();
        assert_eq!(registered, declared);
    }
}
