//! Counts the messages of a queue by what they wait for, and finds its problems.

use flotilla_client::{DeliveryOrder, PartitionIndex};
use flotilla_protocol::v1::QueueStatus;
use flotilla_protocol::v1::queue_status::Problem;
use tokio::time::Instant;

use super::WAITS_FOR_RATE;
use crate::delivery::Delivery;
use crate::delivery::pull::{IDLE_AFTER, full_detail};
use crate::leases::Leases;
use crate::progress::{MessagePlace, Origin, Source, Waiting};
use crate::queue_health::Stall;

impl Delivery {
    /// The limit that makes messages wait, if there is one.
    pub(super) fn queue_detail(&self, leases: &Leases) -> String {
        if self.backlog.offers().count() == 0 {
            return self
                .held_partitions()
                .next()
                .map_or_else(String::new, |source| self.explain_full(source.partition));
        }
        if leases.waits_for_rate() {
            return WAITS_FOR_RATE.to_owned();
        }
        full_detail(leases).unwrap_or_default()
    }

    /// `None` unless this is a queue. A message is due unless it is known to wait for something else than a worker.
    pub(super) fn queue_counts(&self) -> Option<QueueStatus> {
        let leased = self.leases.as_ref()?.count() as u64;
        let ledger = self.backlog.ledger();
        let delayed = ledger
            .waiting(Waiting::All, self.context.now().as_millis())
            .len() as u64;
        let blocked = self.backlog.blocked_count() as u64 + self.blocked_unread_count();
        let redriving = ledger
            .redriven()
            .map_or(0, |(finished, total)| total - finished);
        let unfinished = self.lag.unfinished_count(ledger) + redriving;
        // After a change of the ordering, a message can be both delayed and blocked.
        let offered = self.backlog.offers().count() as u64;
        let due = unfinished
            .saturating_sub(leased + delayed + blocked)
            .max(offered);
        let is_known = self.lag.is_complete() || (self.report.knows_lag() && due > 0);
        Some(QueueStatus {
            due: is_known.then_some(due),
            delayed,
            blocked,
            leased,
            ..QueueStatus::default()
        })
    }

    /// The most serious problem of a queue. It does not quote the reasons of workers, which can repeat the content of messages.
    pub(super) fn check_queue(&mut self, counts: &QueueStatus) -> Option<(Problem, String)> {
        let leases = self.leases.as_ref()?;
        let now = Instant::now();
        let lease = self.settings.config().attempt_timeout;
        let in_backoff = self.expired_in_backoff_count();
        self.report.expiries.advance(now, lease, in_backoff);
        let possible = self.possible_stalls(leases);
        // An autoscaler stops the workers when nothing is due.
        let workers_wait = leases.has_idle_worker(&self.backlog) || counts.due == Some(0);
        let stall = self.report.stalls.observe(&possible, workers_wait, now);
        if let Some(outage) = self.lag.outage() {
            return Some((Problem::Stalled, outage));
        }
        if self.backlog.offers().count() > 0 && leases.idle_for() >= IDLE_AFTER {
            let mut detail = "no worker asks for messages".to_owned();
            if self.settings.delivery().share_group.is_some() {
                detail += ": if Kafka's consumers are running, check that they reach all nodes";
            }
            return Some((Problem::NoWorkers, detail));
        }
        if let Some(stall) = stall {
            let detail = match stall {
                Stall::NotTaken { partition, .. } => format!(
                    "workers wait, but none asks for the messages of partition {partition}: check that Kafka's consumers reach its leader"
                ),
                Stall::Full { partition } => self.explain_full(partition),
                Stall::Order => self.reading.order_detail(self.backlog.ledger())?,
            };
            return Some((Problem::Stalled, detail));
        }
        let endings = self.report.expiries.excess()?;
        let detail = format!(
            "{} leases have expired recently, and {} messages were accepted: workers crash, or need more than {lease:?}. Renew the \
             leases, ask for fewer messages at a time, or raise attempt_timeout_ms",
            endings.expired, endings.accepted
        );
        Some((Problem::LeasesExpire, detail))
    }

    fn possible_stalls(&self, leases: &Leases) -> Vec<Stall> {
        if self.is_paused() || leases.waits_for_rate() || full_detail(leases).is_some() {
            return Vec::new();
        }
        let ledger = self.backlog.ledger();
        let offers = self.backlog.offers();
        if offers.count() == 0 && leases.count() == 0 && self.reading.order_detail(ledger).is_some()
        {
            return vec![Stall::Order];
        }
        let partition_count = self.surveyor.latest().map_or(0, |survey| survey.partitions);
        let not_taken = (0..partition_count)
            .map(PartitionIndex::new)
            .filter_map(|partition| {
                let first = offers.first_of(partition)?;
                let due_ms = ledger.open(first)?.due_ms;
                Some(Stall::NotTaken {
                    partition,
                    first,
                    due_ms,
                })
            });
        let resting = self.held_partitions().filter(|&source| {
            let mut open = ledger.sources[&source].open.keys();
            !open.any(|&offset| self.backlog.is_busy(MessagePlace { source, offset }))
        });
        let full = resting.map(|source| Stall::Full {
            partition: source.partition,
        });
        not_taken.chain(full).collect()
    }

    /// The partitions that offer nothing, and whose newer messages are not read because too many are unfinished.
    fn held_partitions(&self) -> impl Iterator<Item = Source> {
        let ledger = self.backlog.ledger();
        ledger.sources.keys().copied().filter(move |&source| {
            self.lag.unread_count(source, ledger) > 0
                && self.backlog.offers().first_of(source.partition).is_none()
                && ledger.open_count_of(source) >= self.reading.open_max(source, ledger)
        })
    }

    fn explain_full(&self, partition: PartitionIndex) -> String {
        let origin = Origin::Topic;
        let count = self
            .backlog
            .ledger()
            .open_count_of(Source { origin, partition });
        format!(
            "partition {partition} has {count} messages that are leased, delayed or wait for their key, which is its limit: newer ones wait"
        )
    }

    /// Unread messages that further workers would not get.
    fn blocked_unread_count(&self) -> u64 {
        let ledger = self.backlog.ledger();
        let unread = |source| self.lag.unread_count(source, ledger);
        if self.settings.config().ordering != DeliveryOrder::Partition {
            return self.held_partitions().map(unread).sum();
        }
        let sources = ledger.sources.keys().copied();
        sources
            .filter(|&source| ledger.open_count_of(source) > 0)
            .map(unread)
            .sum()
    }

    fn expired_in_backoff_count(&self) -> u64 {
        let ledger = self.backlog.ledger();
        let delayed = ledger.waiting(Waiting::All, self.context.now().as_millis());
        let delayed = delayed.into_iter().filter_map(|place| ledger.open(place));
        delayed
            .filter(|open| {
                !open.is_deferred && open.failed_lease.is_some_and(|lease| lease.is_lost)
            })
            .count() as u64
    }
}
