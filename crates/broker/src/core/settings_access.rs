//! The right to see settings. With access rules, `describe` includes it. Kafka's ACLs have a separate operation, `DescribeConfigs`.

use flotilla_protocol::ApiError;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::ErrorCode;
use flotilla_types::kafka_acl::{AclPurpose, CallContext};

use crate::core::node::Node;
use crate::core::origin::Origin;

impl Node {
    /// Whether the caller may describe the resource with its settings.
    pub(crate) fn sees_settings(&self, origin: &Origin, resource: Resource<'_>) -> bool {
        self.sees(origin, resource) && !self.hides_settings(origin, resource)
    }

    pub(crate) fn allow_reading_settings(
        &self,
        origin: &Origin,
        resource: Resource<'_>,
    ) -> Result<(), ApiError> {
        self.allow(origin, AccessAction::Describe, resource)?;
        if !self.hides_settings(origin, resource) {
            return Ok(());
        }
        let message = format!(
            "{} is not allowed to read the settings of {resource}: no ACL allows DescribeConfigs",
            origin.caller()
        );
        Err(ApiError::new(ErrorCode::PermissionDenied, message))
    }

    /// For a resource that the caller may describe. Kafka's port shows settings only for requests with the right purpose, and the work
    /// of an owner shows none.
    pub(crate) fn hides_settings(&self, origin: &Origin, resource: Resource<'_>) -> bool {
        let caller = origin.caller();
        match caller.context() {
            Some(context) if context.purpose == AclPurpose::OtherInterface => {
                let context = CallContext::new(context.address, AclPurpose::DescribeConfigs);
                !self.may(
                    &caller.in_context(context),
                    AccessAction::Describe,
                    resource,
                )
            }
            _ => false,
        }
    }
}
