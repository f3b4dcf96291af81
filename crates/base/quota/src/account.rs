//! What one principal uses on this node, and its limits.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use flotilla_config::{QuotaKind, QuotaLimits};
use flotilla_protocol::ApiError;
use flotilla_types::{ErrorCode, Principal};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use crate::bucket::{Bucket, MaxDelay};
use crate::meters::PrincipalMeters;

/// Number of samples from the first to the last of which a rate is measured.
const SAMPLES: usize = 11;
/// Interval at which a waiting request looks for a changed quota.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The quotas that are rates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rate {
    Write,
    Read,
    Requests,
}

#[derive(Debug)]
pub struct Account {
    principal: Principal,
    is_exempt: bool,
    flows: [Flow; Rate::ALL.len()],
    connections: AtomicU64,
    limits: Mutex<QuotaLimits>,
    meters: PrincipalMeters,
    /// The last sample at which the account was not idle.
    active_at: Mutex<Instant>,
}

/// The state of one rate.
#[derive(Debug, Default)]
struct Flow {
    total: AtomicU64,
    /// Whether there is a bucket. Without a quota, a request takes no lock and reads no clock.
    is_limited: AtomicBool,
    bucket: Mutex<Option<Bucket>>,
    /// Earlier values of `total`.
    samples: Mutex<VecDeque<(Instant, u64)>>,
}

/// The turn of a request. If it is dropped before [`Self::wait`] has returned, the request costs nothing.
#[derive(Debug)]
#[must_use = "wait for the turn"]
pub struct Reservation(Option<Delayed>);

#[derive(Debug)]
struct Delayed {
    account: Arc<Account>,
    rate: Rate,
    amount: u64,
    ready_at: Instant,
}

impl Rate {
    pub const ALL: [Self; 3] = [Self::Write, Self::Read, Self::Requests];

    pub const fn kind(self) -> QuotaKind {
        match self {
            Self::Write => QuotaKind::WriteRate,
            Self::Read => QuotaKind::ReadRate,
            Self::Requests => QuotaKind::RequestRate,
        }
    }
}

impl Account {
    pub(crate) fn new(principal: Principal, is_exempt: bool) -> Self {
        let account = Self {
            principal,
            is_exempt,
            flows: Default::default(),
            connections: AtomicU64::new(0),
            limits: Mutex::default(),
            meters: PrincipalMeters::default(),
            active_at: Mutex::new(Instant::now()),
        };
        account.sample(Instant::now());
        account
    }

    /// With the scopes and claims of its first request.
    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    /// Whether no quota applies, because the principal is an administrator.
    pub fn is_exempt(&self) -> bool {
        self.is_exempt
    }

    pub fn limits(&self) -> QuotaLimits {
        *self.limits.lock()
    }

    /// The quota, in units per second.
    pub fn limit(&self, rate: Rate) -> Option<u64> {
        self.with_bucket(rate, |bucket| bucket.rate())
    }

    /// The time for which a new request would wait for earlier ones.
    pub fn debt(&self, rate: Rate) -> Duration {
        let debt = self.with_bucket(rate, |bucket| bucket.debt(Instant::now()));
        debt.unwrap_or_default()
    }

    /// Takes the next turn. Fails with `OVERLOADED` if the request would wait too long for it.
    pub fn reserve(
        self: &Arc<Self>,
        rate: Rate,
        amount: u64,
        max_delay: MaxDelay,
    ) -> Result<Reservation, ApiError> {
        match self.with_bucket(rate, |bucket| {
            bucket.take(amount, max_delay, Instant::now())
        }) {
            Some(Err(debt)) => Err(self.refuse(rate, debt)),
            Some(Ok(wait)) if !wait.is_zero() => {
                self.meters.on_delayed(rate.kind());
                Ok(Reservation(Some(Delayed {
                    account: Arc::clone(self),
                    rate,
                    amount,
                    ready_at: Instant::now() + wait,
                })))
            }
            Some(Ok(_)) | None => {
                self.flow(rate).total.fetch_add(amount, Relaxed);
                Ok(Reservation(None))
            }
        }
    }

    /// Takes the next turn, and waits for it. This is cancel-safe.
    pub async fn admit(
        self: &Arc<Self>,
        rate: Rate,
        amount: u64,
        max_delay: MaxDelay,
    ) -> Result<(), ApiError> {
        self.reserve(rate, amount, max_delay)?.wait().await;
        Ok(())
    }

    /// Like [`Self::admit`], however long earlier requests take.
    pub async fn pace(self: &Arc<Self>, rate: Rate, amount: u64) {
        // Without a maximum delay, no request is refused.
        let _ = self.admit(rate, amount, MaxDelay::UNLIMITED).await;
    }

    /// Fails if a new request would wait longer than this. It saves the work for a request whose size is not known yet.
    pub fn refuse_backlog(&self, rate: Rate, wait_max: Duration) -> Result<(), ApiError> {
        match self.debt(rate) {
            debt if debt > wait_max => Err(self.refuse(rate, debt)),
            _ => Ok(()),
        }
    }

    /// The use of the quotas that each node enforces by itself.
    pub fn used(&self) -> impl Iterator<Item = (QuotaKind, u64)> {
        let rates = Rate::ALL.map(|rate| (rate.kind(), self.flow(rate).per_second()));
        let connections = self.connections.load(Relaxed);
        rates
            .into_iter()
            .chain([(QuotaKind::Connections, connections)])
    }

    /// Counts a request that a quota on topics has refused.
    pub fn on_refused(&self, kind: QuotaKind) {
        self.meters.on_refused(kind);
    }

    /// Publishes the use of a quota as a metric.
    pub fn report_used(&self, kind: QuotaKind, used: u64) {
        self.meters.set_used(kind, used);
    }

    /// Whether the principal has metrics of its own.
    pub fn is_metered(&self) -> bool {
        self.meters.is_own()
    }

    pub(crate) fn start_metering(&self) {
        let limits = self.limits.lock();
        self.meters.relabel(Some(&self.principal));
        self.meters.on_limits(QuotaLimits::default(), *limits);
    }

    pub(crate) fn stop_metering(&self) {
        self.meters.relabel(None);
    }

    pub(crate) fn idle_for(&self, now: Instant) -> Duration {
        now.duration_since(*self.active_at.lock())
    }

    pub(crate) fn set_limits(&self, limits: QuotaLimits) {
        let mut current = self.limits.lock();
        if self.is_exempt || *current == limits {
            return;
        }
        self.meters.on_limits(*current, limits);
        *current = limits;
        let now = Instant::now();
        for rate in Rate::ALL {
            let (flow, limit) = (self.flow(rate), limits.get(rate.kind()));
            let mut bucket = flow.bucket.lock();
            match (&mut *bucket, limit) {
                (Some(bucket), Some(limit)) => bucket.set_rate(limit, now),
                (bucket, limit) => *bucket = limit.map(|limit| Bucket::new(limit, now)),
            }
            flow.is_limited.store(limit.is_some(), Relaxed);
        }
    }

    /// Updates the measured rates and the metrics.
    pub(crate) fn sample(&self, now: Instant) {
        for rate in Rate::ALL {
            self.meters
                .on_used(rate.kind(), self.flow(rate).sample(now));
        }
        if !self.is_idle() {
            *self.active_at.lock() = now;
        }
        let limits = self.limits();
        for (kind, used) in self.used().filter(|(kind, _)| limits.get(*kind).is_some()) {
            self.meters.set_used(kind, used);
        }
    }

    /// Whether nothing is lost if the account is replaced by a new one.
    pub(crate) fn is_idle(&self) -> bool {
        self.used().all(|(_, used)| used == 0)
            && Rate::ALL.iter().all(|rate| self.debt(*rate).is_zero())
    }

    pub(crate) fn add_connection(&self) -> Result<(), ApiError> {
        let kind = QuotaKind::Connections;
        let limit = self.limits().get(kind).unwrap_or(u64::MAX);
        let add = |open| (open < limit).then(|| open + 1);
        if self.connections.fetch_update(Relaxed, Relaxed, add).is_ok() {
            self.meters.on_connections(1.0);
            return Ok(());
        }
        self.meters.on_refused(kind);
        let message = format!(
            "{} has reached its quota of {limit} connections to this node: close some, or ask an administrator to raise \
             the quota",
            self.principal
        );
        Err(ApiError::new(ErrorCode::Overloaded, message).with_exceeded_quota(kind, None))
    }

    pub(crate) fn remove_connection(&self) {
        self.connections.fetch_sub(1, Relaxed);
        self.meters.on_connections(-1.0);
    }

    fn refuse(&self, rate: Rate, debt: Duration) -> ApiError {
        let (kind, limit) = (rate.kind(), self.limit(rate).unwrap_or_default());
        self.meters.on_refused(kind);
        let message = format!(
            "{} exceeds its quota {kind} of {limit} on this node: retry in {} s, or ask an administrator to raise the quota",
            self.principal,
            debt.as_millis().div_ceil(1_000)
        );
        ApiError::new(ErrorCode::Overloaded, message).with_exceeded_quota(kind, Some(debt))
    }

    fn flow(&self, rate: Rate) -> &Flow {
        &self.flows[rate as usize]
    }

    fn with_bucket<T>(&self, rate: Rate, action: impl FnOnce(&mut Bucket) -> T) -> Option<T> {
        let flow = self.flow(rate);
        if !flow.is_limited.load(Relaxed) {
            return None;
        }
        flow.bucket.lock().as_mut().map(action)
    }
}

impl Flow {
    /// Returns the amount since the last sample.
    fn sample(&self, now: Instant) -> u64 {
        let mut samples = self.samples.lock();
        let total = self.total.load(Relaxed);
        let before = samples.back().map_or(0, |(_, total)| *total);
        if samples.len() == SAMPLES {
            samples.pop_front();
        }
        samples.push_back((now, total));
        total.wrapping_sub(before)
    }

    /// Rounded up, so that 0 means no use.
    fn per_second(&self) -> u64 {
        let oldest = self.samples.lock().front().copied();
        oldest.map_or(0, |(at, total)| {
            let amount = self.total.load(Relaxed).wrapping_sub(total);
            (amount as f64 / at.elapsed().as_secs_f64().max(1.0)).ceil() as u64
        })
    }
}

impl Reservation {
    /// `None` if the request need not wait.
    pub fn ready_at(&self) -> Option<Instant> {
        let delayed = self.0.as_ref()?;
        // The debt is the shorter time only if the quota was raised or removed.
        let paid_at = Instant::now() + delayed.account.debt(delayed.rate);
        Some(delayed.ready_at.min(paid_at))
    }

    pub async fn wait(self) {
        while let Some(ready_at) = self.ready_at().filter(|at| *at > Instant::now()) {
            sleep_until(ready_at.min(Instant::now() + RECHECK_INTERVAL)).await;
        }
        self.take_now();
    }

    /// Uses the turn before it has come. Later requests wait for it all the same.
    pub fn take_now(mut self) {
        if let Some(delayed) = self.0.take() {
            let total = &delayed.account.flow(delayed.rate).total;
            total.fetch_add(delayed.amount, Relaxed);
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some(delayed) = self.0.take() {
            let refund = |bucket: &mut Bucket| bucket.refund(delayed.amount, Instant::now());
            delayed.account.with_bucket(delayed.rate, refund);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinSet;
    use tokio::time::{timeout, timeout_at};

    use super::*;
    use crate::Seat;

    const SECOND: Duration = Duration::from_secs(1);

    fn account(kind: QuotaKind, limit: u64) -> Arc<Account> {
        let account = Account::new(Principal::anonymous(), false);
        account.set_limits(QuotaLimits::default().with(kind, limit).unwrap());
        Arc::new(account)
    }

    #[tokio::test(start_paused = true)]
    async fn concurrent_clients_share_the_rate_over_a_minute() {
        let account = account(QuotaKind::WriteRate, 100_000);
        let end = Instant::now() + 60 * SECOND;
        let mut clients = JoinSet::new();
        for _ in 0..20 {
            let account = Arc::clone(&account);
            clients.spawn(async move {
                let mut written = 0;
                while timeout_at(end, account.pace(Rate::Write, 5_000))
                    .await
                    .is_ok()
                {
                    written += 5_000;
                }
                written
            });
        }
        let written: Vec<u64> = clients.join_all().await;
        let total: u64 = written.iter().sum();
        assert!((5_700_000..=6_300_000).contains(&total), "{total}");
        assert!(written.iter().all(|one| *one > 250_000), "{written:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn abandoned_and_refused_requests_cost_nothing() {
        let account = account(QuotaKind::ReadRate, 100);
        account.pace(Rate::Read, 600).await;
        let hurried = account.admit(Rate::Read, 600, MaxDelay::at_most(SECOND));
        let error = hurried.await.unwrap_err();
        assert_eq!(error.exceeded_quota(), Some(QuotaKind::ReadRate));
        assert_eq!(error.retry_after(), Some(5 * SECOND));
        assert!(
            timeout(SECOND, account.pace(Rate::Read, 600))
                .await
                .is_err()
        );
        assert_eq!(account.debt(Rate::Read), 4 * SECOND);
    }

    #[tokio::test(start_paused = true)]
    async fn removing_a_quota_releases_waiting_requests() {
        let account = account(QuotaKind::WriteRate, 1);
        account.pace(Rate::Write, 1 << 20).await;
        let waiting = timeout(3 * SECOND, account.pace(Rate::Write, 1));
        let removal = async { account.set_limits(QuotaLimits::default()) };
        assert!(tokio::join!(biased; waiting, removal).0.is_ok());
    }

    #[tokio::test]
    async fn connection_counts_against_its_latest_principal() {
        let [ours, theirs] = [(); 2].map(|()| account(QuotaKind::Connections, 1));
        let (first, second) = (Seat::default(), Seat::default());
        assert!(first.take(&ours).is_ok() && first.take(&ours).is_ok());
        assert!(second.take(&ours).is_err());
        assert!(first.take(&theirs).is_ok() && second.take(&ours).is_ok());
        drop(first);
        assert!(second.take(&theirs).is_ok());
    }
}
