//! The `Subscriptions` service.

use std::sync::Arc;

use flotilla_config::subscription_spelling::{exact_key, exact_settings};
use flotilla_config::{DeliveryOptions, SubscriptionSettings};
use flotilla_protocol::v1::subscription_request::{Kind, Mode};
use flotilla_protocol::{ApiError, dead_letter_topic, progress_topic, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataCommand, WorkCommand, WorkKind};
use flotilla_types::{ErrorCode, PrincipalKind, TopicName, WorkName};
use tokio::time::Instant;

use super::create::{create_subscription, delete_subscription};
use super::effects::refuse_ineffective;
use super::responses::{hide_filter_error, hide_reasons, hide_responses};
use super::rewind::{check_cancellation, check_level, check_rewind};
use super::{
    check_endpoint, check_filter, checked, messages, seal, trace, unknown_subscription, work_id,
};
use crate::api::jobs::JobService;
use crate::api::owners::{WrittenSecrets, allow_secrets, authorize};
use crate::api::stored_work::is_queue;
use crate::api::work::{
    CHANGE_TIMEOUT, finish_request, refuse_unconfirmed, request_as_owner, request_work,
    wait_for_work, wait_until_applied, work_states,
};
use crate::core::audit::Change;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::majority;
use crate::core::metadata::leave_out_default_in_flight;
use crate::core::node::Node;
use crate::core::origin::Origin;

pub(crate) struct SubscriptionService {
    node: Arc<Node>,
    jobs: Arc<JobService>,
}

impl SubscriptionService {
    pub(crate) fn new(node: Arc<Node>, jobs: Arc<JobService>) -> Self {
        Self { node, jobs }
    }

    /// Returns a subscription from the metadata, without its state.
    fn find(&self, name: &WorkName) -> Result<v1::PushSubscription, ApiError> {
        let (id, state) = (work_id(name.clone()), self.node.state());
        let work = state
            .work()
            .get(&id)
            .ok_or_else(|| unknown_subscription(name))?;
        messages::subscription(&self.node, &state, &id, work, false)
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
            .map(|(id, work)| messages::subscription(&self.node, &state, id, work, sealed))
            .collect()
    }

    async fn alter(
        &self,
        request: v1::AlterSubscriptionRequest,
        origin: &Origin,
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
        let config = altered(&present, &request)?;
        let config = leave_out_default_in_flight(config, state.format_level());
        let written = WrittenSecrets::of_subscription(&config);
        let config = seal(&name, config, Some(&present), keys)?;
        let mut command = WorkCommand::Configure {
            id,
            version: work.version,
            config: messages::write_work(&source, &config),
            owner: None,
        };
        authorize(&self.node, &state, origin, &mut command, &written)?;
        let command = MetadataCommand::Work(command);
        let proposed = self
            .node
            .propose(&command, Instant::now() + CHANGE_TIMEOUT)
            .await?;
        wait_until_applied(&self.node, &proposed).await;
        tracing::info!(subscription = %name, set = ?request.set.keys(), reset = ?request.reset, "subscription altered");
        self.find(&name)
    }

    /// Stores a request, if the caller may read what it sends or shows. Returns its number.
    async fn request(
        &self,
        name: WorkName,
        wanted: &v1::SubscriptionRequest,
        text: &str,
        origin: &Origin,
    ) -> Result<u64, ApiError> {
        let (node, id) = (&*self.node, work_id(name.clone()));
        check_level(node, wanted).await?;
        match &wanted.kind {
            Some(Kind::CancelRedrives(_)) => {
                check_cancellation(node, &name).await?;
                request_work(node, id, text, origin).await
            }
            Some(Kind::Test(_)) => {
                node.catch_up().await?;
                if node.state().work().get(&id).is_some_and(is_queue) {
                    return Err(errors::invalid(format!(
                        "subscription {name} is a queue, and has no endpoint to test: `subscription receive {name}` gets a message"
                    )));
                }
                allow_secrets(node, &id, origin)?;
                request_work(node, id, text, origin).await
            }
            Some(Kind::Redrive(redrive)) if redrive.mode() == Mode::DryRun => {
                // With a filter, the number of dead letters tells what they contain.
                let topic = dead_letter_topic(&name);
                node.allow(
                    origin,
                    AccessAction::Consume,
                    Resource::Topic(topic.as_str()),
                )?;
                request_work(node, id, text, origin).await
            }
            _ => {
                check_rewind(node, &name, wanted, origin).await?;
                request_as_owner(node, id, text, origin).await
            }
        }
    }
}

impl ApiService for SubscriptionService {
    fn node(&self) -> &Node {
        &self.node
    }
}

fn altered(
    config: &SubscriptionSettings,
    request: &v1::AlterSubscriptionRequest,
) -> Result<SubscriptionSettings, ApiError> {
    if request.set.is_empty() && request.reset.is_empty() {
        return Err(errors::invalid(
            "nothing is to be changed: name a key to set or to reset",
        ));
    }
    let set = exact_settings(&request.set)?;
    let reset: Vec<_> = request.reset.iter().map(|key| exact_key(key)).collect();
    if let Some(key) = reset.iter().find(|key| set.contains_key(*key)) {
        let message = format!("{key} is both set and reset: remove one of them");
        return Err(errors::invalid(message));
    }
    let entries = set
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()));
    let before = &config.config;
    let config = checked(config.changed(entries, reset.iter().map(String::as_str)))?;
    refuse_ineffective(before, &set, &config.config)?;
    if set.contains_key("filter") {
        check_filter(&config)?;
    }
    if set.contains_key("endpoint") {
        check_endpoint(&config)?;
    }
    Ok(config)
}

impl Call for v1::CreateSubscriptionRequest {
    type Service = SubscriptionService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::NeedsAll(vec![
            (AccessAction::Alter, Resource::Group(&self.name)),
            (AccessAction::Consume, Resource::Topic(&self.topic)),
        ])
    }

    /// Settings can contain secrets, so only their names are recorded.
    fn audit(&self) -> Audit {
        Audit::Entry(
            Change::new("CreateSubscription", Resource::Group(&self.name))
                .with("topic", &self.topic)
                .with_list("set", self.config.keys()),
        )
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        messages::read_name(&self.name)?;
        TopicName::parse(&self.topic)?;
        Ok(())
    }
}

impl LocalCall for v1::CreateSubscriptionRequest {
    async fn handle(
        self,
        service: &SubscriptionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let name = create_subscription(&service.node, self, &origin).await?;
        let subscription = Some(service.find(&name)?);
        Ok(v1::CreateSubscriptionResponse { subscription })
    }
}

impl Call for v1::AlterSubscriptionRequest {
    type Service = SubscriptionService;
    type Route = Local;

    /// A change that redirects messages also needs all rights of an owner.
    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Group(&self.name))
    }

    /// Settings can contain secrets, so only their names are recorded.
    fn audit(&self) -> Audit {
        Audit::Entry(
            Change::new("AlterSubscription", Resource::Group(&self.name))
                .with_list("set", self.set.keys())
                .with_list("reset", &self.reset)
                .with_some("paused", self.set.get("paused")),
        )
    }
}

impl LocalCall for v1::AlterSubscriptionRequest {
    async fn handle(
        self,
        service: &SubscriptionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let subscription = Some(service.alter(self, &origin).await?);
        Ok(v1::AlterSubscriptionResponse { subscription })
    }
}

impl Call for v1::DeleteSubscriptionRequest {
    type Service = SubscriptionService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Delete, Resource::Group(&self.name))
    }

    fn audit(&self) -> Audit {
        Audit::Entry(Change::new(
            "DeleteSubscription",
            Resource::Group(&self.name),
        ))
    }
}

impl LocalCall for v1::DeleteSubscriptionRequest {
    async fn handle(
        self,
        service: &SubscriptionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let name = messages::read_name(&self.name)?;
        delete_subscription(&service.node, &name, &origin).await?;
        tracing::info!(subscription = %name, by = %origin.caller(), "subscription deleted");
        Ok(v1::DeleteSubscriptionResponse {})
    }
}

impl Call for v1::ListSubscriptionsRequest {
    type Service = SubscriptionService;
    type Route = Local;

    /// The response has only the subscriptions that the caller may describe.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ListSubscriptionsRequest {
    async fn handle(
        self,
        service: &SubscriptionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.node.refuse_when_stopping()?;
        majority::catch_up_to_read(&service.node, &origin).await?;
        let mut subscriptions = service.list(&origin, &self.names, false)?;
        let listed = subscriptions.iter().map(|one| &one.name);
        refuse_unconfirmed("subscription", &self.names, listed, &origin)?;
        if !subscriptions.is_empty() {
            let mut states =
                work_states(&service.jobs, &origin, v1::SubscriptionState::from_bytes).await?;
            for subscription in &mut subscriptions {
                let name = messages::read_name(&subscription.name)?;
                subscription.state = states.remove(progress_topic(&name).as_str());
                let topic = Resource::Topic(&subscription.topic);
                if let Some(state) = &mut subscription.state
                    && !(service.node).may(origin.caller(), AccessAction::Consume, topic)
                {
                    hide_filter_error(state);
                    if subscription
                        .later_config
                        .contains_key(DeliveryOptions::MODE_KEY)
                    {
                        hide_reasons(state);
                    } else {
                        hide_responses(state);
                    }
                }
            }
        }
        Ok(v1::ListSubscriptionsResponse { subscriptions })
    }
}

impl Call for v1::RequestSubscriptionRequest {
    type Service = SubscriptionService;
    type Route = Local;

    /// A rewind or a redrive also needs all rights of an owner.
    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Group(&self.name))
    }

    fn audit(&self) -> Audit {
        request_change(self).into()
    }
}

impl LocalCall for v1::RequestSubscriptionRequest {
    async fn handle(
        self,
        service: &SubscriptionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let name = messages::read_name(&self.name)?;
        let wanted = self.request.unwrap_or_default();
        let text = messages::write_request(&wanted)?;
        let number = service.request(name, &wanted, &text, &origin).await?;
        Ok(v1::RequestSubscriptionResponse { number })
    }
}

impl Call for v1::FinishSubscriptionRequestRequest {
    type Service = SubscriptionService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Group(&self.name))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::FinishSubscriptionRequestRequest {
    async fn handle(
        self,
        service: &SubscriptionService,
        _: Origin,
    ) -> Result<Self::Response, ApiError> {
        let id = work_id(messages::read_name(&self.name)?);
        finish_request(&service.node, id, self.number).await?;
        Ok(v1::FinishSubscriptionRequestResponse {})
    }
}

impl Call for v1::WatchSubscriptionsRequest {
    type Service = SubscriptionService;
    type Route = Local;

    /// The response has only the subscriptions that the caller may describe. Only nodes get their secrets.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::WatchSubscriptionsRequest {
    async fn handle(
        self,
        service: &SubscriptionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.node.refuse_when_stopping()?;
        if self.sealed_secrets && origin.caller().kind() != PrincipalKind::Node {
            let message = "only nodes get the secrets of subscriptions";
            return Err(ApiError::new(ErrorCode::PermissionDenied, message));
        }
        let (kind, for_node) = (WorkKind::Subscription, self.sealed_secrets);
        let version = wait_for_work(
            &service.node,
            kind,
            for_node,
            self.known_version,
            self.max_wait_ms,
        )
        .await;
        Ok(v1::WatchSubscriptionsResponse {
            version,
            subscriptions: service.list(&origin, &[], self.sealed_secrets)?,
        })
    }
}

impl Call for v1::TraceDeliveryRequest {
    type Service = SubscriptionService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::NeedsAll(vec![
            (AccessAction::Describe, Resource::Group(&self.subscription)),
            (AccessAction::Consume, Resource::Topic(&self.topic)),
        ])
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::TraceDeliveryRequest {
    async fn handle(
        self,
        service: &SubscriptionService,
        _: Origin,
    ) -> Result<Self::Response, ApiError> {
        let name = messages::read_name(&self.subscription)?;
        service.find(&name)?;
        trace::trace(&service.jobs, &name, &self).await
    }
}

fn request_change(request: &v1::RequestSubscriptionRequest) -> Option<Change> {
    use v1::subscription_request::rewind::To;
    let change = Change::new("RequestSubscription", Resource::Group(&request.name));
    let kind = request.request.as_ref()?.kind.as_ref()?;
    let change = change.with_some("skip", matches!(kind, Kind::Skip(_)).then_some(true));
    match kind {
        Kind::CancelRedrives(_) => Some(change.with("cancel_redrives", true)),
        Kind::Rewind(rewind) | Kind::Skip(rewind) => Some(match rewind.to.as_ref()? {
            To::TimestampMs(time) => change.with("rewind_to_ms", time),
            To::Offsets(to) => {
                let offsets = to.offsets.iter();
                let offsets = offsets.map(|(partition, offset)| format!("{partition}/{offset}"));
                change.with_list("rewind_to", offsets)
            }
        }),
        Kind::Redrive(redrive) => (redrive.mode() != Mode::DryRun).then(|| {
            let count = Some(redrive.messages_max).filter(|count| *count > 0);
            change
                .with(
                    "redrive",
                    count.map_or_else(|| "all".into(), |n| n.to_string()),
                )
                .with_some("force", (redrive.mode() == Mode::Force).then_some(true))
                .with_some("filter", Some(&redrive.filter).filter(|f| !f.is_empty()))
        }),
        Kind::Test(_) => None,
    }
}
