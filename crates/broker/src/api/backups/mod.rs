//! The calls from which backups are made, and those that restore them. The archive of the cluster uses the same ones as
//! `flotilla backup`.

mod adoption;
mod calls;
mod cut;
mod import;
mod last_point;
mod link;
mod loading;
mod restore;
mod sample;
mod staying;
mod stored;
mod warnings;

use std::sync::Arc;

use flotilla_protocol::ApiError;
use futures::future::BoxFuture;

pub(crate) use self::adoption::{Adoption, Promoting};
pub(crate) use self::cut::take_cut;
pub(crate) use self::last_point::save_last_point;
pub(crate) use self::link::{describe_activity, probe_nodes};
pub(crate) use self::restore::begin_restore;
pub(crate) use self::staying::require_room;
pub(crate) use self::warnings::obstacles_to_promotion;
use crate::api::transactions::TransactionService;
use crate::core::archive::LEVEL;
use crate::core::call::ApiService;
use crate::core::node::Node;

pub(crate) struct BackupService {
    node: Arc<Node>,
    transactions: Arc<TransactionService>,
}

impl BackupService {
    pub(crate) fn new(node: Arc<Node>, transactions: Arc<TransactionService>) -> Self {
        Self { node, transactions }
    }
}

impl ApiService for BackupService {
    fn node(&self) -> &Node {
        &self.node
    }

    fn check_available(&self) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            self.node
                .require_level_without_retry(LEVEL, "backup format 2")
                .await
        })
    }
}
