//! The state of the service, and the steps that its calls share.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_state::metadata::{MetadataCommand, SubjectCommand, SubjectTable};
use flotilla_types::ErrorCode;
use tokio::time::{Instant, timeout_at};

use crate::api::compiled_schemas::CompiledSchemas;
use crate::core::call::ApiService;
use crate::core::compute::compute;
use crate::core::majority;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// Timeout for parsing, comparing and deciding, with all repetitions.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) struct SubjectService {
    pub(super) node: Arc<Node>,
    compiled: Arc<CompiledSchemas>,
}

/// The registry at one moment, for work in the pool for computations.
#[derive(Clone)]
pub(super) struct Registry {
    pub(super) table: Arc<SubjectTable>,
    pub(super) compiled: Arc<CompiledSchemas>,
}

impl SubjectService {
    pub(crate) fn new(node: Arc<Node>, compiled: Arc<CompiledSchemas>) -> Self {
        Self { node, compiled }
    }

    /// The copy of this node.
    pub(super) fn registry(&self) -> Registry {
        Registry {
            table: self.node.state().subjects().clone(),
            compiled: self.compiled.clone(),
        }
    }

    /// The registry with every change that was confirmed before. Without a majority it is the copy of this node, and the
    /// response says so.
    pub(super) async fn registry_to_read(&self, origin: &Origin) -> Result<Registry, ApiError> {
        self.node.refuse_when_stopping()?;
        majority::catch_up_to_read(&self.node, origin).await?;
        Ok(self.registry())
    }

    /// The registry with every change that was confirmed before.
    pub(super) async fn registry_to_change(&self) -> Result<Registry, ApiError> {
        self.node.refuse_when_stopping()?;
        self.node.catch_up().await?;
        Ok(self.registry())
    }

    /// Returns false if the subject has changed since it was read, and there is time for another attempt.
    pub(super) async fn change(
        &self,
        command: SubjectCommand,
        deadline: Instant,
    ) -> Result<bool, ApiError> {
        let node = &self.node;
        let command = MetadataCommand::Subjects(command);
        let proposed = match node.propose(&command, deadline).await {
            Ok(proposed) => proposed,
            Err(error) if error.code == ErrorCode::VersionConflict && Instant::now() < deadline => {
                return Ok(false);
            }
            Err(error) => return Err(error),
        };
        let applied = node.wait_for_version(proposed.version, deadline).await;
        applied.map(|()| true).map_err(|_| {
            let message = "the registry was changed, but this node has not applied the change yet";
            ApiError::new(ErrorCode::ResultUnknown, message)
        })
    }

    /// The principal against whose share of the registry a change counts.
    pub(super) fn payer(&self, origin: &Origin) -> Option<String> {
        let caller = origin.caller();
        (!self.node.may_everything(caller)).then(|| caller.to_string())
    }
}

impl ApiService for SubjectService {
    fn node(&self) -> &Node {
        &self.node
    }
}

pub(super) fn deadline() -> Instant {
    Instant::now() + CALL_TIMEOUT
}

/// Runs work on schemas in the pool for computations.
pub(super) async fn compute_until<T: Send + 'static>(
    origin: &Origin,
    deadline: Instant,
    work: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    let computed = timeout_at(deadline, compute(&origin.share(), work)).await;
    computed.unwrap_or_else(|_| {
        let message = "the schemas could not be parsed and compared in time: retry the request, delete unused versions, or \
                       use a compatibility level that is not transitive";
        Err(ApiError::new(ErrorCode::Overloaded, message))
    })
}
