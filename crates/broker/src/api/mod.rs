//! The gRPC services. Each owns its state, and its constructor names the other services that it needs.
//!
//! The request type of each call implements [`Call`](crate::core::call::Call), which declares its access rule, its audit entry
//! and its route. `compiled_schemas`, `kafka_messages`, `sessions`, `stored_work` and `work` are not services: several services share them.

pub(crate) mod access;
pub(crate) mod archive;
pub(crate) mod backups;
pub(crate) mod cluster;
mod compiled_schemas;
pub(crate) mod connectors;
mod dead_letters;
pub(crate) mod groups;
pub(crate) mod jobs;
pub(crate) mod kafka_admin;
pub(crate) mod kafka_messages;
pub(crate) mod manifests;
pub(crate) mod metadata;
pub(crate) mod owners;
pub(crate) mod producers;
pub(crate) mod public_transactions;
pub(crate) mod queues;
pub(crate) mod quotas;
pub(crate) mod records;
pub(crate) mod recoveries;
pub(crate) mod replicas;
pub(crate) mod scheduled;
pub(crate) mod schemas;
pub(crate) mod services;
pub(crate) mod sessions;
pub(crate) mod share_groups;
mod share_settings;
pub(crate) mod stored_work;
pub(crate) mod subjects;
pub(crate) mod subscriptions;
pub(crate) mod topics;
pub(crate) mod transactions;
pub(crate) mod work;
mod work_quota;

use std::sync::Arc;

use self::archive::ArchiveService;
use self::backups::BackupService;
use self::cluster::ClusterService;
use self::compiled_schemas::CompiledSchemas;
use self::groups::GroupService;
use self::jobs::JobService;
use self::metadata::MetadataService;
use self::queues::QueueService;
use self::records::ProduceService;
use self::scheduled::ScheduledService;
use self::services::{MessageService, RegistryService};
use self::sessions::Sessions;
use self::share_groups::ShareGroupService;
use self::subjects::SubjectService;
use self::transactions::TransactionService;
use crate::core::node::Node;

/// The services whose state all ports of a node share.
pub(crate) struct Api {
    pub(crate) node: Arc<Node>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) archive: Arc<ArchiveService>,
    pub(crate) backups: Arc<BackupService>,
    pub(crate) cluster: Arc<ClusterService>,
    pub(crate) groups: Arc<GroupService>,
    pub(crate) jobs: Arc<JobService>,
    pub(crate) messaging: Arc<MessageService>,
    pub(crate) metadata: Arc<MetadataService>,
    pub(crate) produce: ProduceService,
    pub(crate) queues: Arc<QueueService>,
    pub(crate) registry: Arc<RegistryService>,
    pub(crate) scheduled: Arc<ScheduledService>,
    pub(crate) share_groups: Arc<ShareGroupService>,
    pub(crate) subjects: Arc<SubjectService>,
    pub(crate) transactions: Arc<TransactionService>,
}

impl Api {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        let sessions = Arc::new(Sessions::default());
        let metadata = Arc::new(MetadataService::new(node.clone()));
        let transactions = TransactionService::new(node.clone(), metadata.clone());
        let schemas = Arc::new(CompiledSchemas::default());
        let produce = ProduceService::new(node.clone(), transactions.clone(), schemas.clone());
        let groups = Arc::new(GroupService::new(node.clone(), sessions.clone()));
        let jobs = Arc::new(JobService::new(node.clone(), sessions.clone()));
        let registry = Arc::new(RegistryService::new(node.clone(), sessions.clone()));
        let messaging = MessageService::new(
            node.clone(),
            registry.clone(),
            groups.clone(),
            produce.clone(),
        );
        let scheduled = ScheduledService::new(node.clone(), jobs.clone(), produce.clone());
        Self {
            archive: Arc::new(ArchiveService::new(node.clone())),
            backups: Arc::new(BackupService::new(node.clone(), transactions.clone())),
            cluster: Arc::new(ClusterService::new(node.clone())),
            messaging: Arc::new(messaging),
            queues: Arc::new(QueueService::new(node.clone())),
            scheduled: Arc::new(scheduled),
            share_groups: Arc::new(ShareGroupService::new(node.clone(), groups.clone())),
            subjects: Arc::new(SubjectService::new(node.clone(), schemas)),
            node,
            sessions,
            groups,
            jobs,
            metadata,
            produce,
            registry,
            transactions,
        }
    }
}
