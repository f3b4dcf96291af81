//! The state that all handles of a client share, and how calls are sent and retried.

mod call;
pub(crate) mod copies;
mod service_leaders;

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::v1::IsolationLevel;
use flotilla_protocol::{ApiError, ErrorReason, Rpc, WireMessage};
use flotilla_types::ErrorCode;
use futures::future::{BoxFuture, TryFutureExt};
use tokio::time::{self, Instant};
use tonic::{Response, Status};

pub(crate) use call::Call;
use call::{Encoded, EncodedCall, IntoCall, ResponseFuture};
pub(crate) use service_leaders::Destination;
use service_leaders::ServiceLeaders;

use crate::backoff::Backoff;
use crate::channels::{ChannelFactory, Channels, is_closed_early, more_telling, read_status};
use crate::metadata::Metadata;
use crate::node_channel::Caller;
use crate::{ClientConfig, ClientError, NodeChannel, deadline};

/// Room for message ids may return only after hours, so the caller should learn of the refusal soon.
const FULL_MESSAGE_IDS_TIMEOUT: Duration = Duration::from_secs(2);

/// State that producers, consumers and admin handles share.
#[derive(Debug)]
pub(crate) struct Core {
    pub(crate) config: ClientConfig,
    pub(crate) channels: Arc<Channels>,
    pub(crate) metadata: Arc<Metadata>,
    /// Consumers read from replicas in this zone.
    pub(crate) zone: Option<Arc<str>>,
    pub(crate) isolation: IsolationLevel,
    service_leaders: ServiceLeaders,
    full_disk_timeout: Option<Duration>,
    no_majority_timeout: Option<Duration>,
}

/// Whether a call may be retried if it is unknown whether it was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// The call changes nothing: retry after any error that is retryable. No attempt leaves a doubt.
    ReadOnly,
    /// The call is an idempotent change: retry after any error that is retryable. If any attempt may have been applied, the
    /// error of the call is not definite.
    Always,
    /// Retry only after a definite error (the call was not applied).
    IfDefinite,
}

/// The response to the last attempt of a call.
pub(crate) struct Retried<T> {
    pub(crate) response: T,
    /// An earlier attempt may have been applied, so an error inside of the response is not definite.
    pub(crate) may_be_applied: bool,
}

impl Core {
    pub(crate) fn over(factory: ChannelFactory, config: ClientConfig) -> Result<Self, ClientError> {
        config.validate()?;
        let channels = Arc::new(Channels::new(factory, &config));
        for address in &config.bootstrap {
            channels.get(address)?;
        }
        Ok(Self::new(config, channels))
    }

    fn new(config: ClientConfig, channels: Arc<Channels>) -> Self {
        Self {
            metadata: Arc::new(Metadata::new(config.clone(), Arc::clone(&channels))),
            config,
            channels,
            service_leaders: ServiceLeaders::default(),
            full_disk_timeout: None,
            zone: None,
            isolation: IsolationLevel::Committed,
            no_majority_timeout: None,
        }
    }

    /// Uses the same connections for another caller, with its own metadata.
    pub(crate) fn acting_as(&self, caller: Caller, config: ClientConfig) -> Self {
        let channels = Arc::new(self.channels.on_behalf_of(caller));
        Self {
            full_disk_timeout: self.full_disk_timeout,
            zone: self.zone.clone(),
            isolation: self.isolation,
            no_majority_timeout: self.no_majority_timeout,
            ..Self::new(config, channels)
        }
    }

    /// Uses the same connections and metadata, and retries for at most `timeout` while a disk is full.
    pub(crate) fn with_full_disk_limit(&self, timeout: Duration) -> Self {
        Self {
            full_disk_timeout: Some(timeout),
            ..self.share()
        }
    }

    /// Uses the same connections and metadata, for consumers in this zone.
    pub(crate) fn in_zone(&self, zone: &str) -> Self {
        Self {
            zone: Some(zone.into()),
            ..self.share()
        }
    }

    /// The same while a majority is missing.
    pub(crate) fn with_no_majority_limit(&self, timeout: Duration) -> Self {
        Self {
            no_majority_timeout: Some(timeout),
            ..self.share()
        }
    }

    /// Uses the same connections and metadata, for reads that fail without a majority.
    pub(crate) fn with_confirmed_reads(&self) -> Self {
        Self {
            channels: Arc::new(self.channels.with_confirmed_reads()),
            ..self.share()
        }
    }

    /// Uses the same connections and metadata, for reads that include open and aborted transactions.
    pub(crate) fn with_uncommitted_reads(&self) -> Self {
        Self {
            isolation: IsolationLevel::Uncommitted,
            ..self.share()
        }
    }

    fn share(&self) -> Self {
        Self {
            config: self.config.clone(),
            channels: Arc::clone(&self.channels),
            metadata: Arc::clone(&self.metadata),
            zone: self.zone.clone(),
            isolation: self.isolation,
            service_leaders: ServiceLeaders::default(),
            full_disk_timeout: self.full_disk_timeout,
            no_majority_timeout: self.no_majority_timeout,
        }
    }

    /// How long to retry after this error, if the usual timeout is `timeout`.
    pub(crate) fn timeout_after(&self, error: &ApiError, timeout: Duration) -> Duration {
        let limit = match error.code {
            ErrorCode::DiskFull => self.full_disk_timeout,
            _ if error.exceeded_quota().is_some() => self.full_disk_timeout,
            _ if error.reason() == Some(ErrorReason::ProducersFull) => self.full_disk_timeout,
            _ if error.reason() == Some(ErrorReason::MessageIdsFull) => Some(
                self.full_disk_timeout
                    .unwrap_or(Duration::MAX)
                    .min(FULL_MESSAGE_IDS_TIMEOUT),
            ),
            _ => error.missing_majority().and(self.no_majority_timeout),
        };
        limit.map_or(timeout, |limit| limit.min(timeout))
    }

    /// The deadline of a call or metadata request that starts now.
    pub(crate) fn deadline(&self) -> Instant {
        deadline::after(Instant::now(), self.config.deadline)
    }

    /// Sends a call that any node can handle. Retries on the other nodes in turn, as far as `repeat` allows.
    pub(crate) fn call<'a, C: IntoCall<'a>>(
        &'a self,
        repeat: Repeat,
        call: C,
    ) -> ResponseFuture<'a, C::Response, ClientError> {
        self.call_until(self.deadline(), repeat, call)
    }

    /// Like [`call`](Self::call), with an explicit deadline.
    pub(crate) fn call_until<'a, C: IntoCall<'a>>(
        &'a self,
        deadline: Instant,
        repeat: Repeat,
        call: C,
    ) -> ResponseFuture<'a, C::Response, ClientError> {
        ResponseFuture::new(self.call_encoded(deadline, Duration::ZERO, repeat, call.into_call()))
    }

    /// Like [`call_until`](Self::call_until), for a response that can contain errors.
    pub(crate) async fn call_with_doubt<'a, C: IntoCall<'a>>(
        &'a self,
        deadline: Instant,
        repeat: Repeat,
        call: C,
    ) -> Result<Retried<C::Response>, ClientError> {
        let sent = self.send_encoded(deadline, Duration::ZERO, repeat, call.into_call());
        let retried = sent.await?;
        Ok(Retried {
            response: call::decode::<_, ClientError>(retried.response.unwrap_or_default())?,
            may_be_applied: retried.may_be_applied,
        })
    }

    /// Like [`call`](Self::call). Each node gets at least this time to respond.
    pub(crate) fn call_slow<'a, C: IntoCall<'a>>(
        &'a self,
        response_timeout: Duration,
        repeat: Repeat,
        call: C,
    ) -> ResponseFuture<'a, C::Response, ClientError> {
        let call = call.into_call();
        ResponseFuture::new(self.call_encoded(self.deadline(), response_timeout, repeat, call))
    }

    /// Like [`call_slow`](Self::call_slow) with [`Repeat::Always`], for a call that the node may hold for `wait`. That does not
    /// count for the deadline.
    pub(crate) fn call_waiting<'a, C: IntoCall<'a>>(
        &'a self,
        wait: Duration,
        response_timeout: Duration,
        call: C,
    ) -> ResponseFuture<'a, C::Response, ClientError> {
        let deadline = deadline::after(self.deadline(), wait);
        ResponseFuture::new(self.call_encoded(
            deadline,
            wait + response_timeout,
            Repeat::Always,
            call.into_call(),
        ))
    }

    /// Like [`call`](Self::call). `None` if the node runs a release that does not have the call.
    pub(crate) async fn call_if_supported<R>(
        &self,
        repeat: Repeat,
        request: R,
    ) -> Result<Option<R::Response>, ClientError>
    where
        R: Rpc<Response: WireMessage> + WireMessage,
    {
        let call = request.into_call().optional();
        let response = self.call_encoded(self.deadline(), Duration::ZERO, repeat, call);
        response.await?.map(call::decode).transpose()
    }

    /// Sends a call to this node once.
    pub(crate) fn attempt<'a, C: IntoCall<'a>>(
        &'a self,
        address: &str,
        timeout: Duration,
        call: C,
    ) -> ResponseFuture<'a, C::Response, ApiError> {
        ResponseFuture::new(self.attempt_encoded(address, timeout, call.into_call()))
    }

    /// Sends a call to one node, chosen by the number of the attempt.
    pub(crate) fn attempt_nth<'a, C: IntoCall<'a>>(
        &'a self,
        nth: usize,
        timeout: Duration,
        call: C,
    ) -> ResponseFuture<'a, C::Response, ApiError> {
        self.attempt(&self.nth_address(nth), timeout, call)
    }

    pub(crate) fn nth_address(&self, nth: usize) -> String {
        let mut addresses = self.metadata.addresses();
        addresses.swap_remove(nth % addresses.len())
    }

    fn call_encoded<'a>(
        &'a self,
        deadline: Instant,
        response_timeout: Duration,
        repeat: Repeat,
        call: EncodedCall<'a>,
    ) -> BoxFuture<'a, Result<Encoded, ClientError>> {
        let sent = self.send_encoded(deadline, response_timeout, repeat, call);
        Box::pin(sent.map_ok(|retried| retried.response))
    }

    fn send_encoded<'a>(
        &'a self,
        deadline: Instant,
        response_timeout: Duration,
        repeat: Repeat,
        call: EncodedCall<'a>,
    ) -> BoxFuture<'a, Result<Retried<Encoded>, ClientError>> {
        let response_timeout = response_timeout.max(self.config.attempt_timeout);
        let send = move |channel, timeout| call.send(channel, timeout);
        Box::pin(self.send_with_retries(deadline, response_timeout, repeat, send))
    }

    fn attempt_encoded<'a>(
        &'a self,
        address: &str,
        timeout: Duration,
        call: EncodedCall<'a>,
    ) -> BoxFuture<'a, Result<Encoded, ApiError>> {
        let address = address.to_owned();
        let send = move |channel, timeout| call.send(channel, timeout);
        Box::pin(async move {
            let response = self.send_once(&address, timeout, &send).await;
            response.map(copies::accept)
        })
    }

    /// Tries the nodes in turn. It is compiled again for each `send`, so only streaming calls use it directly.
    pub(crate) async fn send_with_retries<T, F, Fut>(
        &self,
        deadline: Instant,
        mut response_timeout: Duration,
        repeat: Repeat,
        send: F,
    ) -> Result<Retried<T>, ClientError>
    where
        F: Fn(NodeChannel, Duration) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        let started = Instant::now();
        let mut backoff = Backoff::new(&self.config);
        let mut may_be_applied = false;
        loop {
            let mut last = ApiError::new(ErrorCode::LeaderNotAvailable, "no node address is known");
            let addresses = self.metadata.addresses();
            let mut has_timed_out = false;
            for (nth, address) in addresses.iter().enumerate() {
                let left = deadline.saturating_duration_since(Instant::now());
                if nth > 0 && left.is_zero() {
                    break;
                }
                let timeout = match repeat {
                    Repeat::ReadOnly | Repeat::Always => {
                        let attempts = addresses.len() - nth;
                        deadline::share_of(deadline, attempts, response_timeout)
                    }
                    Repeat::IfDefinite => left,
                };
                // A node that is reported as missing may hang. It gets the call only if it responds to a probe.
                if last.missing_majority().is_some() && !self.metadata.responds(address).await {
                    continue;
                }
                let error = match self.send_once(address, timeout, &send).await {
                    Ok(response) => {
                        self.metadata.keep_fresh();
                        let best = copies::best_response(self, address, response, &send);
                        return Ok(Retried {
                            response: copies::accept(Box::pin(best).await?),
                            may_be_applied,
                        });
                    }
                    Err(error) => error,
                };
                may_be_applied |= repeat != Repeat::ReadOnly && !error.code.is_definite();
                let may_repeat = repeat != Repeat::IfDefinite || !may_be_applied;
                if !error.is_retried_automatically() || !may_repeat {
                    return Err(ClientError::of_last_attempt(error, may_be_applied));
                }
                has_timed_out |= error.code == ErrorCode::Timeout;
                // That other nodes do not respond is only a consequence of a missing majority.
                if nth == 0 || error.missing_majority().is_some() {
                    last = error;
                } else if last.missing_majority().is_none() {
                    last = more_telling(last, error);
                }
            }
            // The nodes may all be slow, and none would ever respond in time.
            if has_timed_out {
                response_timeout = response_timeout.saturating_mul(2);
            }
            let timeout = self.timeout_after(&last, Duration::MAX);
            let deadline = deadline.min(deadline::after(started, timeout));
            if !backoff.pause_until(deadline).await {
                return Err(ClientError::GaveUp {
                    waited: started.elapsed(),
                    definite: !may_be_applied,
                    last,
                });
            }
        }
    }

    /// Tries one node. It is compiled again for each `send`, so only streaming calls use it directly.
    pub(crate) async fn send_once<T, F, Fut>(
        &self,
        address: &str,
        timeout: Duration,
        send: &F,
    ) -> Result<Response<T>, ApiError>
    where
        F: Fn(NodeChannel, Duration) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        let channel = self
            .channels
            .get(address)
            .map_err(|error| ApiError::new(ErrorCode::LeaderNotAvailable, error.to_string()))?;
        match time::timeout(timeout, send(channel, timeout)).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(status)) => Err(read_status(address, &status)),
            Err(_) => Err(ApiError::new(
                ErrorCode::Timeout,
                format!("node {address} does not answer"),
            )),
        }
    }

    pub(crate) fn find_cluster(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            let started = Instant::now();
            let deadline = self.deadline();
            let mut backoff = Backoff::new(&self.config);
            let mut before = None;
            loop {
                let version = self.metadata.version();
                let Err(error) = self.metadata.refresh(version, deadline).await else {
                    return Ok(());
                };
                if error.code.concerns_the_caller() {
                    return Err(error.into());
                }
                // An attempt that was cut short says nothing about the state of the cluster.
                let is_cut_short = Instant::now() >= deadline || is_closed_early(&error);
                let last = match before.take() {
                    Some(before) if is_cut_short => before,
                    _ => error,
                };
                if !backoff.pause_until(deadline).await {
                    return Err(ClientError::GaveUp {
                        waited: started.elapsed(),
                        definite: true,
                        last,
                    });
                }
                before = Some(last);
            }
        })
    }
}
