//! The public service `Transactions`.
//!
//! It has no state. The node that receives a call makes the calls of [`transactions`](super::transactions) and
//! [`records`](super::records) in the name of its caller, so their access checks, schemas and limits apply.

mod administration;
mod batches;
mod commit;
mod offsets;
mod producer;

use std::sync::Arc;

use flotilla_protocol::ApiError;

use crate::api::records::ProduceService;
use crate::api::transactions::TransactionService;
use crate::core::call::{ApiService, Call, route};
use crate::core::node::Node;
use crate::core::origin::Origin;

#[derive(Clone)]
pub(crate) struct PublicTransactionService {
    node: Arc<Node>,
    coordinators: Arc<TransactionService>,
    produce: ProduceService,
}

impl PublicTransactionService {
    pub(crate) fn new(
        node: Arc<Node>,
        coordinators: Arc<TransactionService>,
        produce: ProduceService,
    ) -> Self {
        Self {
            node,
            coordinators,
            produce,
        }
    }

    /// Makes a call to the coordinators.
    async fn ask<C: Call<Service = TransactionService>>(
        &self,
        call: C,
        origin: &Origin,
    ) -> Result<C::Response, ApiError> {
        self.coordinators.require_support().await?;
        route(&*self.coordinators, call, origin.clone()).await
    }
}

impl ApiService for PublicTransactionService {
    fn node(&self) -> &Node {
        &self.node
    }
}
