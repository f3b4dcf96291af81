//! Subscriptions: create, change, list, rewind and redrive.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_config::{
    DeliveryMode, DeliveryOptions, EndpointOptions, SubscriptionConfig, SubscriptionSettings,
};
use flotilla_protocol::v1::create_subscription_request::{Earliest, Start};
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{ErrorCode, Timestamp, TopicName, WorkName};

use super::Admin;
use super::owners::{Owned, WorkOwner, without_owners};
use super::subscription_backlog::SubscriptionBacklog;
use super::subscription_outcomes::RequestDetails;
use super::subscription_selection::SelectionStatus;
use super::subscription_state::SubscriptionState;
use crate::core::{Call, Repeat};
use crate::{ClientError, Offset, PartitionIndex};

/// A new subscription.
#[derive(Clone, Debug)]
pub struct NewSubscription {
    pub name: WorkName,
    pub topic: TopicName,
    /// Keys of [`SubscriptionSettings`] and their values. `endpoint` is required, unless `delivery` is `pull`.
    pub config: BTreeMap<String, String>,
    /// Default: [`SubscriptionStart::Latest`].
    pub start: SubscriptionStart,
}

/// The first message that is delivered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SubscriptionStart {
    /// The first message after the subscription was created.
    #[default]
    Latest,
    /// The oldest message of each partition.
    Earliest,
    /// The first message with this timestamp or a later one.
    Timestamp(Timestamp),
}

/// The configuration and the state of a subscription.
#[derive(Clone, Debug, PartialEq)]
pub struct SubscriptionDescription {
    pub name: WorkName,
    pub topic: TopicName,
    pub config: SubscriptionConfig,
    /// Version of the configuration.
    pub version: u64,
    /// The principal with whose rights messages are read: the owner. See [`WorkOwner::name_of`].
    pub creator: String,
    pub created_at: Timestamp,
    /// The offsets at which delivery started. Partitions that are absent started at offset 0.
    pub start_offsets: BTreeMap<PartitionIndex, Offset>,
    /// Pending requests, by number.
    pub requests: BTreeMap<u64, SubscriptionRequest>,
    /// `None` while no node delivers messages.
    pub state: Option<SubscriptionState>,
}

/// A subscription with everything that the cluster says about it.
pub type DetailedSubscription = Owned<SubscriptionDescription, SubscriptionDetails>;

/// What [`SubscriptionDescription`] has no fields for.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct SubscriptionDetails {
    pub endpoint: EndpointOptions,
    pub delivery: DeliveryOptions,
    pub requests: RequestDetails,
    pub backlog: SubscriptionBacklog,
    pub selection: SelectionStatus,
    /// Whether all nodes support ids of messages that no other topic or cluster repeats.
    pub has_unique_ids: bool,
    /// When partitions were added to the topic, oldest first.
    pub partitions_added_at: Vec<Timestamp>,
}

impl DetailedSubscription {
    /// All keys of the configuration.
    pub fn settings(&self) -> SubscriptionSettings {
        let mut settings = SubscriptionSettings::default();
        settings.config = self.work.config.clone();
        settings.endpoint = self.details.endpoint.clone();
        settings.delivery = self.details.delivery.clone();
        settings
    }
}

/// A request to the node that delivers the messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SubscriptionRequest {
    /// Deliver again from the first message with this timestamp or a later one.
    RewindToTime(Timestamp),
    /// Deliver again from these offsets. Other partitions are not changed.
    RewindToOffsets(BTreeMap<PartitionIndex, Offset>),
    /// Deliver messages of the dead-letter topic again that no earlier redrive has delivered.
    Redrive(RedriveOptions),
    /// Only count the messages that `Redrive` would deliver. See [`Admin::dry_run_redrive`].
    RedriveDryRun(RedriveOptions),
    /// Send a test message to the endpoint. See [`Admin::test_subscription`].
    Test,
}

/// Which messages a redrive delivers, and how fast. By default all, without a limit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RedriveOptions {
    pub messages_max: Option<u64>,
    /// Expression in the Common Expression Language that selects dead letters. The others stay in the dead-letter topic.
    pub filter: Option<String>,
    /// Maximum number of attempts per second.
    pub rate: Option<u32>,
    /// Include messages that were redriven more often than `max_redrives`. Has no effect on a dry run.
    pub is_forced: bool,
}

impl SubscriptionRequest {
    /// Whether the request is handled without changing the progress of the subscription.
    pub const fn only_asks(&self) -> bool {
        matches!(self, Self::RedriveDryRun(_) | Self::Test)
    }
}

/// All subscriptions at one version.
#[derive(Clone, Debug, PartialEq)]
pub struct SubscriptionsView {
    /// The `known_version` for the next call of [`Admin::watch_subscriptions`].
    pub version: u64,
    pub subscriptions: Vec<SubscriptionDescription>,
}

impl NewSubscription {
    pub fn new(name: WorkName, topic: TopicName, endpoint: &str) -> Self {
        Self {
            name,
            topic,
            config: BTreeMap::from([("endpoint".to_owned(), endpoint.to_owned())]),
            start: SubscriptionStart::default(),
        }
    }

    /// A subscription without an endpoint, from which workers receive with [`Client::queue`](crate::Client::queue).
    pub fn queue(name: WorkName, topic: TopicName) -> Self {
        let mode = (
            DeliveryOptions::MODE_KEY.to_owned(),
            DeliveryMode::Pull.as_str().to_owned(),
        );
        Self {
            name,
            topic,
            config: BTreeMap::from([mode]),
            start: SubscriptionStart::default(),
        }
    }
}

impl Admin {
    /// Creates a subscription, which delivers the messages of a topic to an endpoint or to workers.
    pub async fn create_subscription(
        &self,
        new: NewSubscription,
    ) -> Result<SubscriptionDescription, ClientError> {
        Ok(self.create_subscription_with_details(new).await?.work)
    }

    /// Like [`Self::create_subscription`], with all keys of the configuration.
    pub async fn create_subscription_with_details(
        &self,
        new: NewSubscription,
    ) -> Result<DetailedSubscription, ClientError> {
        let start = match new.start {
            SubscriptionStart::Latest => None,
            SubscriptionStart::Earliest => Some(Start::Earliest(Earliest {})),
            SubscriptionStart::Timestamp(at) => Some(Start::TimestampMs(at.as_millis())),
        };
        let request = v1::CreateSubscriptionRequest {
            name: new.name.to_string(),
            topic: new.topic.to_string(),
            config: new.config,
            start,
        };
        let response = self.core.call(Repeat::IfDefinite, request).await?;
        read_response(response.subscription)
    }

    /// Sets configuration keys of a subscription and resets others to their default, atomically.
    pub async fn alter_subscription(
        &self,
        name: &WorkName,
        set: BTreeMap<String, String>,
        reset: Vec<String>,
    ) -> Result<SubscriptionDescription, ClientError> {
        let altering = self.alter_subscription_with_details(name, set, reset);
        Ok(altering.await?.work)
    }

    /// Like [`Self::alter_subscription`], with all keys of the configuration.
    pub async fn alter_subscription_with_details(
        &self,
        name: &WorkName,
        set: BTreeMap<String, String>,
        reset: Vec<String>,
    ) -> Result<DetailedSubscription, ClientError> {
        let request = v1::AlterSubscriptionRequest {
            name: name.to_string(),
            set,
            reset,
        };
        let response = self.core.call(Repeat::Always, request).await?;
        read_response(response.subscription)
    }

    /// Deletes a subscription and its progress. Its dead-letter topic is kept.
    pub async fn delete_subscription(&self, name: &WorkName) -> Result<(), ClientError> {
        let request = v1::DeleteSubscriptionRequest {
            name: name.to_string(),
        };
        self.core.call(Repeat::IfDefinite, request).await.map(drop)
    }

    /// Lists all subscriptions with their last reported state, sorted by name.
    pub async fn list_subscriptions(&self) -> Result<Vec<SubscriptionDescription>, ClientError> {
        self.find_subscriptions(Vec::new())
            .await
            .map(without_owners)
    }

    /// Like [`Self::list_subscriptions`], with all keys of the configurations.
    pub async fn list_subscriptions_with_details(
        &self,
    ) -> Result<Vec<DetailedSubscription>, ClientError> {
        self.find_subscriptions(Vec::new()).await
    }

    pub async fn describe_subscription(
        &self,
        name: &WorkName,
    ) -> Result<SubscriptionDescription, ClientError> {
        Ok(self.describe_subscription_with_details(name).await?.work)
    }

    /// Like [`Self::describe_subscription`], with all keys of the configuration.
    pub async fn describe_subscription_with_details(
        &self,
        name: &WorkName,
    ) -> Result<DetailedSubscription, ClientError> {
        let mut found = self.find_subscriptions(vec![name.to_string()]).await?;
        found.pop().ok_or_else(|| {
            let message = format!(
                "there is no subscription {name}: `subscription list` shows the subscriptions"
            );
            ApiError::new(ErrorCode::UnknownSubscription, message).into()
        })
    }

    /// Sends a request to the node that delivers the messages. Returns the number of the request, which is listed
    /// until it is handled.
    pub async fn request_subscription(
        &self,
        name: &WorkName,
        request: &SubscriptionRequest,
    ) -> Result<u64, ClientError> {
        self.send_request(name, write_request(request)).await
    }

    pub(super) async fn send_request(
        &self,
        name: &WorkName,
        kind: v1::subscription_request::Kind,
    ) -> Result<u64, ClientError> {
        let request = v1::RequestSubscriptionRequest {
            name: name.to_string(),
            request: Some(v1::SubscriptionRequest { kind: Some(kind) }),
        };
        let response = self.core.call(Repeat::IfDefinite, request).await?;
        Ok(response.number)
    }

    /// Removes a request that was handled. Called by the node that delivers the messages.
    pub async fn finish_subscription_request(
        &self,
        name: &WorkName,
        number: u64,
    ) -> Result<(), ClientError> {
        let request = v1::FinishSubscriptionRequestRequest {
            name: name.to_string(),
            number,
        };
        self.core.call(Repeat::Always, request).await.map(drop)
    }

    /// Waits until a subscription is created, altered or deleted, or its requests change. Returns all subscriptions
    /// without their state. Returns immediately if `known_version` is not the current version, and after `wait` at
    /// the latest. Only nodes can ask for the encrypted secrets.
    pub async fn watch_subscriptions(
        &self,
        known_version: u64,
        wait: Duration,
        sealed_secrets: bool,
    ) -> Result<SubscriptionsView, ClientError> {
        let watching = self.watch_owned_subscriptions(known_version, wait, sealed_secrets);
        let (version, all) = watching.await?;
        Ok(SubscriptionsView {
            version,
            subscriptions: without_owners(all),
        })
    }

    /// Like [`Self::watch_subscriptions`], with the owners. Nodes are also told when the rights of an owner change.
    pub(crate) async fn watch_owned_subscriptions(
        &self,
        known_version: u64,
        wait: Duration,
        sealed_secrets: bool,
    ) -> Result<(u64, Vec<DetailedSubscription>), ClientError> {
        let call = Call::per_attempt(|timeout| {
            // Leaves time for the response.
            let wait = wait.min(timeout / 2);
            v1::WatchSubscriptionsRequest {
                known_version,
                max_wait_ms: wait.as_millis() as u32,
                sealed_secrets,
            }
        });
        let response = self.core.call(Repeat::ReadOnly, call).await?;
        let subscriptions = response.subscriptions.into_iter().map(read_owned);
        Ok((response.version, subscriptions.collect::<Result<_, _>>()?))
    }

    pub(crate) async fn find_subscriptions(
        &self,
        names: Vec<String>,
    ) -> Result<Vec<DetailedSubscription>, ClientError> {
        let request = v1::ListSubscriptionsRequest { names };
        let response = self.core.call(Repeat::ReadOnly, request).await?;
        let subscriptions = response.subscriptions.into_iter().map(read_owned);
        subscriptions.collect()
    }
}

fn read_response(
    subscription: Option<v1::PushSubscription>,
) -> Result<DetailedSubscription, ClientError> {
    read_owned(subscription.ok_or_else(|| ClientError::missing("the subscription"))?)
}

pub(crate) fn read_owned(
    mut subscription: v1::PushSubscription,
) -> Result<DetailedSubscription, ClientError> {
    Ok(Owned {
        owner: WorkOwner::read(subscription.owner.take(), &subscription.creator),
        details: read_details(&subscription),
        work: read_subscription(subscription)?,
    })
}

fn read_details(subscription: &v1::PushSubscription) -> SubscriptionDetails {
    let mut settings = SubscriptionSettings::default();
    for (key, value) in &subscription.later_config {
        // A later release can have more keys and values.
        let _ = settings.set(key, value);
    }
    SubscriptionDetails {
        endpoint: settings.endpoint,
        delivery: settings.delivery,
        requests: RequestDetails::read(subscription),
        backlog: subscription
            .state
            .as_ref()
            .map(SubscriptionBacklog::read)
            .unwrap_or_default(),
        selection: subscription
            .state
            .as_ref()
            .map(SelectionStatus::read)
            .unwrap_or_default(),
        has_unique_ids: subscription.has_unique_ids,
        partitions_added_at: subscription
            .partitions_added_at_ms
            .iter()
            .copied()
            .map(Timestamp::from_millis)
            .collect(),
    }
}

fn read_subscription(
    subscription: v1::PushSubscription,
) -> Result<SubscriptionDescription, ClientError> {
    let unreadable = |error: String| ApiError::new(ErrorCode::Internal, error);
    let entries = subscription.config.iter();
    let config =
        SubscriptionConfig::parse(entries.map(|(key, value)| (key.as_str(), value.as_str())))
            .map_err(|error| unreadable(error.to_string()))?;
    let requests = subscription.requests.into_iter();
    Ok(SubscriptionDescription {
        name: WorkName::parse(&subscription.name).map_err(ApiError::from)?,
        topic: TopicName::parse(&subscription.topic).map_err(ApiError::from)?,
        config,
        version: subscription.version,
        creator: subscription.creator,
        created_at: Timestamp::from_millis(subscription.created_at_ms),
        start_offsets: read_offsets(subscription.start_offsets),
        requests: requests
            .filter_map(|(number, request)| Some((number, read_request(request)?)))
            .collect(),
        state: subscription.state.map(SubscriptionState::read),
    })
}

pub(super) fn write_request(request: &SubscriptionRequest) -> v1::subscription_request::Kind {
    use v1::subscription_request::{Kind, Mode, Offsets, Redrive, Rewind, Test, rewind::To};
    let redrive = |options: &RedriveOptions, mode: Mode| {
        Kind::Redrive(Redrive {
            messages_max: options.messages_max.unwrap_or_default(),
            mode: mode.into(),
            filter: options.filter.clone().unwrap_or_default(),
            rate: options.rate.unwrap_or_default(),
        })
    };
    match request {
        SubscriptionRequest::RewindToTime(at) => Kind::Rewind(Rewind {
            to: Some(To::TimestampMs(at.as_millis())),
        }),
        SubscriptionRequest::RewindToOffsets(offsets) => {
            let offsets = offsets.iter();
            let offsets = offsets.map(|(partition, offset)| (partition.get(), offset.get()));
            Kind::Rewind(Rewind {
                to: Some(To::Offsets(Offsets {
                    offsets: offsets.collect(),
                })),
            })
        }
        SubscriptionRequest::Redrive(options) if options.is_forced => redrive(options, Mode::Force),
        SubscriptionRequest::Redrive(options) => redrive(options, Mode::Unspecified),
        SubscriptionRequest::RedriveDryRun(options) => redrive(options, Mode::DryRun),
        SubscriptionRequest::Test => Kind::Test(Test {}),
    }
}

/// `None` if the request has no variant.
fn read_request(request: v1::SubscriptionRequest) -> Option<SubscriptionRequest> {
    use v1::subscription_request::{Kind, Mode, rewind::To};
    Some(match request.kind? {
        Kind::Rewind(rewind) | Kind::Skip(rewind) => match rewind.to? {
            To::TimestampMs(at) => SubscriptionRequest::RewindToTime(Timestamp::from_millis(at)),
            To::Offsets(offsets) => {
                SubscriptionRequest::RewindToOffsets(read_offsets(offsets.offsets))
            }
        },
        Kind::Redrive(redrive) => {
            let mode = Mode::try_from(redrive.mode).ok()?;
            let options = RedriveOptions {
                messages_max: Some(redrive.messages_max).filter(|max| *max > 0),
                filter: Some(redrive.filter).filter(|filter| !filter.is_empty()),
                rate: Some(redrive.rate).filter(|rate| *rate > 0),
                is_forced: mode == Mode::Force,
            };
            match mode {
                Mode::Unspecified | Mode::Force => SubscriptionRequest::Redrive(options),
                Mode::DryRun => SubscriptionRequest::RedriveDryRun(options),
            }
        }
        Kind::Test(_) => SubscriptionRequest::Test,
        Kind::CancelRedrives(_) => return None,
    })
}

fn read_offsets(offsets: BTreeMap<u32, u64>) -> BTreeMap<PartitionIndex, Offset> {
    let offsets = offsets.into_iter();
    offsets
        .map(|(partition, offset)| (PartitionIndex::new(partition), Offset::new(offset)))
        .collect()
}
