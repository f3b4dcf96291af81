//! The rights of a connector's owner.
//!
//! The node writes all records, because only it owns the job of the connector. The names of topics can come from the
//! database, so each one is checked here before it is used, and again when access rules change.

mod secrets;

use flotilla_client::admin::{
    AccessQuestion, ConnectorDescription, ConnectorDetails, Owned, WorkOwner,
};
use flotilla_client::internal::{OwnerRights, owner_rights};
use flotilla_client::{Admin, Client, TopicName};
use flotilla_types::internal_names;

pub(crate) use self::secrets::Secrets;
use crate::error::CaptureError;

pub(crate) type OwnedConnector = Owned<ConnectorDescription, ConnectorDetails>;

/// The access of one owner to topics.
#[derive(Clone)]
pub(crate) struct TopicAccess {
    /// Client with the identity of the node.
    client: Client,
    rights: OwnerRights,
}

impl TopicAccess {
    pub(crate) fn new(client: Client, owner: &WorkOwner) -> Self {
        let rights = owner_rights(owner).clone();
        Self { client, rights }
    }

    /// For dead letters, which the connectors of earlier releases write with the rights of the node.
    pub(crate) fn for_dead_letters(&self) -> Self {
        let mut access = self.clone();
        if !self.rights.is_restricted {
            access.rights.principal = None;
        }
        access
    }

    /// Describes and creates topics with the rights of the owner.
    pub(crate) fn admin(&self) -> Admin {
        self.client().admin()
    }

    /// A client with the rights of the owner.
    pub(crate) fn client(&self) -> Client {
        match &self.rights.principal {
            Some(principal) => self.client.on_behalf_of(principal.clone()),
            None => self.client.clone(),
        }
    }

    /// Why the connector may not write to the topic, if that is so.
    pub(crate) async fn refusal(&self, topic: &TopicName) -> Result<Option<String>, CaptureError> {
        match self.require_publish(topic).await {
            Err(CaptureError::Denied { reason, .. }) => Ok(Some(reason)),
            allowed => allowed.map(|()| None),
        }
    }

    /// Fails with [`CaptureError::Denied`] if the connector may not write to the topic.
    pub(crate) async fn require_publish(&self, topic: &TopicName) -> Result<(), CaptureError> {
        let denied = |reason| CaptureError::Denied {
            reason,
            topic: Some(topic.clone()),
        };
        if topic.as_str().starts_with(internal_names::PREFIX) {
            return Err(denied(format!(
                "{topic} is an internal topic, to which no connector may write: choose another name"
            )));
        }
        let refusal = self.lacking_right("publish", topic).await?;
        refusal.map_or(Ok(()), |reason| Err(denied(reason)))
    }

    /// Why the connector may not read the topic, if that is so. The counts of a verification tell what the topic contains.
    pub(crate) async fn refusal_to_read(
        &self,
        topic: &TopicName,
    ) -> Result<Option<String>, CaptureError> {
        self.lacking_right("consume", topic).await
    }

    async fn lacking_right(
        &self,
        action: &str,
        topic: &TopicName,
    ) -> Result<Option<String>, CaptureError> {
        let Some(owner) = &self.rights.principal else {
            return Ok(None);
        };
        let claims = owner.claims();
        let question = AccessQuestion {
            principal: Some(owner.to_string()),
            scopes: owner.scopes().map(str::to_owned).collect(),
            claims: claims
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            action: action.to_owned(),
            resource: format!("topic:{topic}"),
        };
        if self.client.admin().test_access(question).await?.allowed {
            return Ok(None);
        }
        Ok(Some(format!(
            "its owner {owner} is not allowed to {action} topic:{topic}: grant that, or choose another owner with \
             `flotilla connector set-owner`"
        )))
    }
}
