//! The state of one issuer: its keys, and the task that fetches them.
//!
//! Only the task fetches keys, so there is at most one fetch per issuer at a time. If a token names an unknown
//! key, the caller can trigger an additional fetch and wait for it. This is rate-limited, so that invalid
//! tokens cannot cause a large number of requests to the issuer.

use std::sync::Arc;
use std::time::Duration;

use flotilla_types::Timestamp;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use crate::algorithm::Algorithm;
use crate::clock::Clock;
use crate::fetch::{FetchFailure, Fetcher};
use crate::issuer_config::IssuerConfig;
use crate::key_set::{KEY_ID_BYTES_MAX, KeySet};
use crate::metrics::IssuerMetrics;
use crate::refused::{TokenRefused, seconds_between};
use crate::sanitized::SanitizedText;

/// Maximum time that a caller waits for keys that are being fetched. It is shorter than the timeout of a
/// fetch, so that a slow issuer does not block connections.
const WAIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay after the first failed fetch. It doubles with each further failure, up to [`RETRY_DELAY_MAX`].
const RETRY_DELAY_MIN: Duration = Duration::from_millis(250);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// Interval at which the metric for the age of the keys is updated.
const AGE_INTERVAL: Duration = Duration::from_secs(5);

/// The current state of an issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuerStatus {
    pub issuer: String,
    /// Number of usable keys. 0 if the keys are too old.
    pub key_count: usize,
    /// When keys were last fetched successfully.
    pub fetched_at: Option<Timestamp>,
    /// Why the last fetch failed, if it did.
    pub failure: Option<FetchFailure>,
    /// Whether tokens of this issuer can currently be accepted.
    pub is_available: bool,
}

/// The fetched keys of an issuer.
#[derive(Clone)]
pub(crate) struct FetchedKeys {
    pub(crate) keys: Arc<KeySet>,
    /// Changes only when the keys change.
    pub(crate) version: u64,
    fetched_at: Timestamp,
}

#[derive(Clone, Default)]
struct Known {
    fetched: Option<FetchedKeys>,
    failure: Option<FetchFailure>,
}

/// The state of the task, and the requests for additional fetches.
struct Demand {
    work: Work,
    /// When a token last triggered an additional fetch.
    asked_at: Option<Timestamp>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Work {
    Idle,
    /// A fetch is in progress or about to start.
    Fetching,
    /// There will be no more fetches.
    Stopped,
}

pub(crate) struct Issuer {
    pub(crate) config: IssuerConfig,
    clock: Clock,
    known: watch::Sender<Known>,
    demand: Mutex<Demand>,
    wanted: Notify,
    metrics: IssuerMetrics,
}

impl Issuer {
    pub(crate) fn new(config: IssuerConfig, clock: Clock) -> Self {
        let metrics = IssuerMetrics::new(&config.issuer);
        // The task starts with a fetch. Callers that arrive before its end can wait for it.
        let demand = Demand {
            work: Work::Fetching,
            asked_at: None,
        };
        Self {
            config,
            clock,
            known: watch::Sender::new(Known::default()),
            demand: Mutex::new(demand),
            wanted: Notify::new(),
            metrics,
        }
    }

    /// The currently valid keys.
    pub(crate) fn current(&self) -> Result<FetchedKeys, TokenRefused> {
        let known = self.known.borrow();
        let problem = match &known.fetched {
            Some(fetched) if self.is_fresh(fetched) => return Ok(fetched.clone()),
            Some(fetched) => {
                let age = seconds_between(fetched.fetched_at, (self.clock)());
                format!("the last successful fetch was {age} s ago")
            }
            None => "no fetch has succeeded yet".to_owned(),
        };
        let failure = known.failure.as_ref();
        let reason = failure.map_or_else(String::new, |failure| format!(", and {failure}"));
        Err(TokenRefused::KeysUnavailable {
            issuer: SanitizedText::new(&self.config.issuer),
            problem: problem + &reason,
        })
    }

    /// Returns the keys for a token that names the given key. If the key is unknown, the keys may be fetched
    /// once more.
    pub(crate) async fn keys_for(
        &self,
        key_id: Option<&str>,
        algorithm: Algorithm,
    ) -> Result<FetchedKeys, TokenRefused> {
        let find = || {
            let fetched = self.current()?;
            fetched.keys.find(key_id, algorithm)?;
            Ok(fetched)
        };
        let found = find();
        // Key ids of this length are never accepted, so fetching again is useless.
        let is_hopeless = key_id.is_some_and(|id| id.len() > KEY_ID_BYTES_MAX);
        if found.is_ok() || is_hopeless {
            return found;
        }
        self.wait_for_news().await;
        find()
    }

    pub(crate) fn status(&self) -> IssuerStatus {
        let known = self.known.borrow().clone();
        let fetched = known.fetched.as_ref();
        IssuerStatus {
            issuer: self.config.issuer.clone(),
            key_count: fetched.map_or(0, |fetched| fetched.keys.count()),
            fetched_at: fetched.map(|fetched| fetched.fetched_at),
            is_available: fetched.is_some_and(|fetched| self.is_fresh(fetched)),
            failure: known.failure,
        }
    }

    /// Fetches keys until `stop` is cancelled. The fetched keys then stay valid until they are too old.
    pub(crate) async fn run(self: Arc<Self>, fetcher: Fetcher, stop: CancellationToken) {
        stop.run_until_cancelled(self.fetch_forever(&fetcher)).await;
        self.demand.lock().work = Work::Stopped;
    }

    async fn fetch_forever(&self, fetcher: &Fetcher) {
        let mut failures_in_a_row = 0;
        loop {
            self.demand.lock().work = Work::Fetching;
            let outcome = fetcher.fetch().await;
            failures_in_a_row = match &outcome {
                Ok(_) => 0,
                Err(_) => failures_in_a_row + 1,
            };
            self.on_fetched(outcome);
            self.wait(self.delay_after(failures_in_a_row)).await;
        }
    }

    fn on_fetched(&self, outcome: Result<KeySet, FetchFailure>) {
        let mut known = self.known.borrow().clone();
        self.metrics.count_fetch(&outcome);
        match outcome {
            Ok(keys) => {
                self.metrics.set_keys(keys.count());
                known = Known {
                    fetched: Some(self.succeed(known.fetched, keys)),
                    failure: None,
                };
            }
            Err(failure) => {
                tracing::warn!(
                    issuer = self.config.issuer,
                    reason = %failure,
                    "cannot fetch the keys of an issuer"
                );
                known.failure = Some(failure);
            }
        }
        // The lock ensures that callers that see a fetch in progress are notified of its end.
        let mut demand = self.demand.lock();
        self.known.send_replace(known);
        demand.work = Work::Idle;
    }

    fn succeed(&self, before: Option<FetchedKeys>, keys: KeySet) -> FetchedKeys {
        let fetched_at = (self.clock)();
        match before {
            Some(before) if *before.keys == keys => FetchedKeys {
                fetched_at,
                ..before
            },
            before => {
                let issuer = &self.config.issuer;
                let (count, skipped) = (keys.count(), keys.skipped_count());
                tracing::info!(issuer, count, skipped, "keys of an issuer changed");
                FetchedKeys {
                    keys: Arc::new(keys),
                    version: before.map_or(0, |before| before.version + 1),
                    fetched_at,
                }
            }
        }
    }

    fn delay_after(&self, failures_in_a_row: u32) -> Duration {
        match failures_in_a_row.checked_sub(1) {
            None => self.config.refresh_interval,
            Some(doublings) => RETRY_DELAY_MIN
                .saturating_mul(2_u32.saturating_pow(doublings))
                .min(RETRY_DELAY_MAX)
                .min(self.config.refresh_interval),
        }
    }

    /// Waits until the next fetch is due or requested.
    async fn wait(&self, delay: Duration) {
        let end = Instant::now() + delay;
        loop {
            self.tell_age();
            let tick = end.min(Instant::now() + AGE_INTERVAL);
            tokio::select! {
                () = self.wanted.notified() => return,
                () = sleep_until(tick) => {}
            }
            if tick == end {
                return;
            }
        }
    }

    /// Waits for the end of the current fetch. If there is none, starts one if the rate limit permits it.
    async fn wait_for_news(&self) {
        let mut news = {
            let mut demand = self.demand.lock();
            let will_have_news = match demand.work {
                Work::Fetching => true,
                Work::Idle => self.ask(&mut demand),
                Work::Stopped => false,
            };
            if !will_have_news {
                return;
            }
            self.known.subscribe()
        };
        // If the issuer is slow or unreachable, the known keys are used.
        let _ = timeout(WAIT_TIMEOUT, news.changed()).await;
    }

    /// Requests a fetch, unless the last request was too recent.
    fn ask(&self, demand: &mut Demand) -> bool {
        let now = (self.clock)();
        // If the clock was set back, keys must still be fetched.
        let is_early = demand.asked_at.is_some_and(|asked_at| {
            asked_at <= now && millis_between(asked_at, now) < millis(self.config.refetch_interval)
        });
        if is_early {
            return false;
        }
        demand.asked_at = Some(now);
        demand.work = Work::Fetching;
        self.wanted.notify_one();
        true
    }

    fn is_fresh(&self, fetched: &FetchedKeys) -> bool {
        let age = millis_between(fetched.fetched_at, (self.clock)());
        age <= millis(self.config.stale_max)
    }

    fn tell_age(&self) {
        let known = self.known.borrow();
        if let Some(fetched) = &known.fetched {
            let age = millis_between(fetched.fetched_at, (self.clock)());
            self.metrics.set_age(Duration::from_millis(age));
        }
    }
}

fn millis(time: Duration) -> u64 {
    time.as_millis() as u64
}

/// 0 if the clock was set back in between.
fn millis_between(earlier: Timestamp, later: Timestamp) -> u64 {
    let difference = later.as_millis().saturating_sub(earlier.as_millis());
    u64::try_from(difference).unwrap_or(0)
}
