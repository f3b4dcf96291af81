//! The `Subscriptions` service.

use std::sync::Arc;

use flotilla_config::SubscriptionConfig;
use flotilla_protocol::v1::subscriptions_server::Subscriptions;
use flotilla_protocol::{ApiError, progress_topic, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataCommand, WorkCommand, WorkKind};
use flotilla_types::{ErrorCode, PrincipalKind, WorkName};
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use super::{check_endpoint, checked, messages, seal, trace, work_id};
use crate::audit;
use crate::errors;
use crate::node::Node;
use crate::origin::Origin;
use crate::work::CHANGE_LIMIT;

pub(crate) struct SubscriptionService {
    node: Arc<Node>,
}

impl SubscriptionService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }

    /// Returns a subscription from the metadata, without its state.
    fn find(&self, name: &WorkName) -> Result<v1::PushSubscription, ApiError> {
        let (id, state) = (work_id(name.clone()), self.node.state());
        let work = state.work().get(&id).ok_or_else(|| {
            let message = format!(
                "there is no subscription {name}: `subscription list` shows the subscriptions"
            );
            ApiError::new(ErrorCode::UnknownSubscription, message)
        })?;
        messages::subscription(&id, work, false)
    }

    /// Returns the subscriptions that the caller may see, without their state.
    fn list(
        &self,
        origin: &Origin,
        names: &[String],
        sealed: bool,
    ) -> Result<Vec<v1::PushSubscription>, ApiError> {
        let state = self.node.state();
        let listed = state
            .work()
            .of_kind(WorkKind::Subscription)
            .filter(|(id, _)| {
                let name = id.name.as_str();
                let is_named = names.is_empty() || names.iter().any(|one| one == name);
                is_named && self.node.sees(origin, Resource::Group(name))
            });
        listed
            .map(|(id, work)| messages::subscription(id, work, sealed))
            .collect()
    }

    async fn alter(
        &self,
        request: v1::AlterSubscriptionRequest,
    ) -> Result<v1::PushSubscription, ApiError> {
        let name = messages::read_name(&request.name)?;
        self.node.catch_up().await?;
        let state = self.node.state();
        let id = work_id(name.clone());
        self.find(&name)?;
        let Some(work) = state.work().get(&id) else {
            return self.find(&name);
        };
        let (source, present) = messages::read_work(work)?;
        let keys = self.node.config.secret_keys.as_ref();
        let config = seal(&name, altered(&present, &request)?, Some(&present), keys)?;
        let command = MetadataCommand::Work(WorkCommand::Configure {
            id,
            version: work.version,
            config: messages::write_work(&source, &config),
        });
        let proposed = self
            .node
            .propose(&command, Instant::now() + CHANGE_LIMIT)
            .await?;
        self.node.see(&proposed).await;
        tracing::info!(subscription = %name, set = ?request.set.keys(), reset = ?request.reset, "subscription altered");
        self.find(&name)
    }
}

fn altered(
    config: &SubscriptionConfig,
    request: &v1::AlterSubscriptionRequest,
) -> Result<SubscriptionConfig, ApiError> {
    if request.set.is_empty() && request.reset.is_empty() {
        return Err(errors::invalid(
            "nothing is to be changed: name a key to set or to reset",
        ));
    }
    let set = request.set.iter();
    let set = set.map(|(key, value)| (key.as_str(), value.as_str()));
    let reset = request.reset.iter().map(String::as_str);
    let config = checked(config.changed(set, reset))?;
    if request.set.contains_key("endpoint") {
        check_endpoint(&config)?;
    }
    Ok(config)
}

#[tonic::async_trait]
impl Subscriptions for SubscriptionService {
    async fn create_subscription(
        &self,
        request: Request<v1::CreateSubscriptionRequest>,
    ) -> Result<Response<v1::CreateSubscriptionResponse>, Status> {
        audit::note(&request);
        let origin = Origin::of(&request, self.node.peers.cluster())?;
        let name = self
            .node
            .create_subscription(request.into_inner(), &origin)
            .await?;
        let subscription = Some(self.find(&name)?);
        Ok(Response::new(v1::CreateSubscriptionResponse {
            subscription,
        }))
    }

    async fn alter_subscription(
        &self,
        request: Request<v1::AlterSubscriptionRequest>,
    ) -> Result<Response<v1::AlterSubscriptionResponse>, Status> {
        audit::note(&request);
        let subscription = Resource::Group(&request.get_ref().name);
        self.node
            .admit(&request, AccessAction::Alter, subscription)?;
        let subscription = Some(self.alter(request.into_inner()).await?);
        Ok(Response::new(v1::AlterSubscriptionResponse {
            subscription,
        }))
    }

    async fn delete_subscription(
        &self,
        request: Request<v1::DeleteSubscriptionRequest>,
    ) -> Result<Response<v1::DeleteSubscriptionResponse>, Status> {
        audit::note(&request);
        let subscription = Resource::Group(&request.get_ref().name);
        let origin = self
            .node
            .admit(&request, AccessAction::Delete, subscription)?;
        let name = messages::read_name(&request.get_ref().name)?;
        self.node.delete_subscription(&name).await?;
        tracing::info!(subscription = %name, by = %origin.caller(), "subscription deleted");
        Ok(Response::new(v1::DeleteSubscriptionResponse {}))
    }

    async fn list_subscriptions(
        &self,
        request: Request<v1::ListSubscriptionsRequest>,
    ) -> Result<Response<v1::ListSubscriptionsResponse>, Status> {
        let origin = Origin::of(&request, self.node.peers.cluster())?;
        self.node.refuse_when_stopping()?;
        self.node.catch_up().await?;
        let mut subscriptions = self.list(&origin, &request.get_ref().names, false)?;
        if !subscriptions.is_empty() {
            let mut states = self
                .node
                .work_states(v1::SubscriptionState::from_bytes)
                .await?;
            for subscription in &mut subscriptions {
                let name = messages::read_name(&subscription.name)?;
                subscription.state = states.remove(progress_topic(&name).as_str());
            }
        }
        Ok(Response::new(v1::ListSubscriptionsResponse {
            subscriptions,
        }))
    }

    async fn request_subscription(
        &self,
        request: Request<v1::RequestSubscriptionRequest>,
    ) -> Result<Response<v1::RequestSubscriptionResponse>, Status> {
        audit::note(&request);
        let subscription = Resource::Group(&request.get_ref().name);
        let origin = self
            .node
            .admit(&request, AccessAction::Alter, subscription)?;
        let request = request.into_inner();
        let name = messages::read_name(&request.name)?;
        let wanted = request.request.unwrap_or_default();
        let text = messages::write_request(&wanted)?;
        self.node.check_rewind(&name, &wanted).await?;
        let id = work_id(name);
        let number = self.node.request_work(id, &text, &origin).await?;
        Ok(Response::new(v1::RequestSubscriptionResponse { number }))
    }

    async fn finish_subscription_request(
        &self,
        request: Request<v1::FinishSubscriptionRequestRequest>,
    ) -> Result<Response<v1::FinishSubscriptionRequestResponse>, Status> {
        let subscription = Resource::Group(&request.get_ref().name);
        self.node
            .admit(&request, AccessAction::Alter, subscription)?;
        let request = request.into_inner();
        let id = work_id(messages::read_name(&request.name)?);
        self.node.finish_request(id, request.number).await?;
        Ok(Response::new(v1::FinishSubscriptionRequestResponse {}))
    }

    async fn watch_subscriptions(
        &self,
        request: Request<v1::WatchSubscriptionsRequest>,
    ) -> Result<Response<v1::WatchSubscriptionsResponse>, Status> {
        let origin = Origin::of(&request, self.node.peers.cluster())?;
        self.node.refuse_when_stopping()?;
        let request = request.into_inner();
        if request.sealed_secrets && origin.caller().kind() != PrincipalKind::Node {
            let message = "only nodes get the secrets of subscriptions";
            return Err(ApiError::new(ErrorCode::PermissionDenied, message).into());
        }
        let node = &self.node;
        node.wait_for_work(request.known_version, request.max_wait_ms)
            .await;
        Ok(Response::new(v1::WatchSubscriptionsResponse {
            version: self.node.state().work().version(),
            subscriptions: self.list(&origin, &[], request.sealed_secrets)?,
        }))
    }

    async fn trace_delivery(
        &self,
        request: Request<v1::TraceDeliveryRequest>,
    ) -> Result<Response<v1::TraceDeliveryResponse>, Status> {
        let question = request.get_ref();
        let subscription = Resource::Group(&question.subscription);
        let origin = self
            .node
            .admit(&request, AccessAction::Describe, subscription)?;
        let topic = Resource::Topic(&question.topic);
        self.node.allow(&origin, AccessAction::Consume, topic)?;
        let name = messages::read_name(&question.subscription)?;
        self.find(&name)?;
        let response = trace::trace(&self.node, &name, question).await?;
        Ok(Response::new(response))
    }
}
