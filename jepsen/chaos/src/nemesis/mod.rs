//! Executes a schedule of faults, and records which faults really occurred.

mod schedule;

use std::time::Duration;

use flotilla_checker::history::{Action, ClientKind, Nanos};
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

pub use schedule::{Schedule, ScheduleOptions, Step};

use crate::fault::{Fault, FaultKind};
use crate::recorder::{ProcessLog, Recorder};
use crate::workload::WorkloadContext;
use crate::world::World;

/// Interval between the steps of the operator, and between attempts to begin a postponed fault.
const BEAT: Duration = Duration::from_millis(250);
/// Time after the end of the schedule in which postponed faults may still begin. After that they are dropped.
/// The first fault of a kind gets half of the length in addition, because a run without it is inconclusive.
const OVERTIME: Duration = Duration::from_secs(60);
/// Maximum number of attempts to begin a fault. An attempt can fail, for example, if there is no leader. The first fault
/// of a kind is tried until its time is over, at the longer [`RETRY_DELAY`].
const TRIES_MAX: u32 = 3;
/// A failed attempt takes seconds if the cluster is down, and no other fault begins or ends meanwhile.
const RETRY_DELAY: Duration = Duration::from_secs(15);

/// A fault that occurred.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultSpan {
    pub kind: FaultKind,
    /// The description from the [`World`].
    pub what: String,
    pub begun_at: Nanos,
    /// The time at which the fault was fully in effect. Some faults take a while to begin.
    pub injected_at: Nanos,
    /// `None` while the fault is active.
    pub ended_at: Option<Nanos>,
    /// Whether a partition has no majority until the fault ends.
    pub takes_majority: bool,
}

/// Injects the faults. It has its own process in the history.
pub struct Nemesis<'a, W> {
    world: &'a W,
    /// Receives the new addresses when nodes are replaced.
    context: &'a WorkloadContext,
    log: ProcessLog,
    spans: Vec<FaultSpan>,
    /// Faults that could not be begun or ended, one line each.
    troubles: Vec<String>,
    /// When the operator takes its next step.
    attend_at: Instant,
}

/// The begin or the end of a fault.
enum Move {
    /// With the number of failed attempts.
    Begin(Step, u32),
    End {
        fault: Fault,
        span: usize,
    },
}

/// Sort key of the moves: first by time. At the same time, faults end before others begin. Of the postponed faults, the
/// kinds that are not in `spans` begin first, and otherwise in the order of the schedule.
fn sort_key(at: Duration, next: &Move, spans: &[FaultSpan]) -> (Duration, bool, Duration) {
    match next {
        Move::Begin(step, _) => (at, is_repetition(step, spans), step.begins),
        Move::End { .. } => (at, false, Duration::ZERO),
    }
}

fn is_repetition(step: &Step, spans: &[FaultSpan]) -> bool {
    spans.iter().any(|span| span.kind == step.fault.kind())
}

/// The next time at which postponed faults are tried again. It is the same for all of them, so that [`sort_key`] decides
/// their order.
fn next_retry(now: Duration) -> Duration {
    BEAT * (now.as_millis() / BEAT.as_millis() + 1) as u32
}

impl<'a, W: World> Nemesis<'a, W> {
    pub fn new(world: &'a W, context: &'a WorkloadContext, recorder: &Recorder) -> Self {
        Self {
            world,
            context,
            log: recorder.process(ClientKind::Harness),
            spans: Vec::new(),
            troubles: Vec::new(),
            attend_at: Instant::now(),
        }
    }

    /// Executes the schedule. Each fault begins and ends at its time, or as soon as the world admits it.
    pub async fn run(&mut self, schedule: &Schedule, length: Duration, stop: &CancellationToken) {
        let start = Instant::now();
        let begins = schedule.steps.iter().cloned();
        let mut moves: Vec<(Duration, Move)> = begins
            .map(|step| (step.begins, Move::Begin(step, 0)))
            .collect();
        while let Some(next) = (0..moves.len())
            .min_by_key(|index| sort_key(moves[*index].0, &moves[*index].1, &self.spans))
        {
            let (at, next) = moves.remove(next);
            if self.attend_until(start + at, stop).await.is_none() {
                return;
            }
            let now = start.elapsed();
            match next {
                Move::Begin(step, _) if now > self.latest_begin(&step, length) => {
                    let kind = step.fault.kind();
                    self.troubles.push(format!("{kind} was put off to the end"));
                }
                Move::Begin(step, tries) if !self.world.admits(&step.fault).await => {
                    moves.push((next_retry(now), Move::Begin(step, tries)));
                }
                Move::Begin(step, tries) => {
                    let lasts = step.ends.saturating_sub(step.begins);
                    let begun = self.begin(&step).await;
                    let later = start.elapsed() + RETRY_DELAY;
                    match begun {
                        Ok(span) => {
                            let fault = step.fault;
                            let ends = start.elapsed().max(now) + lasts;
                            moves.push((ends, Move::End { fault, span }));
                        }
                        Err(_) if tries + 1 < TRIES_MAX => {
                            moves.push((now + 4 * BEAT, Move::Begin(step, tries + 1)));
                        }
                        Err(_) if self.is_still_needed(&step, later, length) => {
                            moves.push((later, Move::Begin(step, tries)));
                        }
                        Err(trouble) => self.troubles.push(trouble),
                    }
                }
                Move::End { fault, span } => self.end(&fault, span).await,
            }
        }
        self.attend_until(start + length, stop).await;
    }

    fn latest_begin(&self, step: &Step, length: Duration) -> Duration {
        match is_repetition(step, &self.spans) {
            true => length + OVERTIME,
            false => length + OVERTIME + length / 2,
        }
    }

    /// Whether no fault of this kind has occurred, and this one may still begin `at` that time.
    fn is_still_needed(&self, step: &Step, at: Duration, length: Duration) -> bool {
        !is_repetition(step, &self.spans) && at < self.latest_begin(step, length)
    }

    /// Performs the steps of the operator until this time. Returns `None` if the run is stopped earlier.
    async fn attend_until(&mut self, until: Instant, stop: &CancellationToken) -> Option<()> {
        loop {
            // Without a majority, a step takes seconds. One for each postponed fault would prolong the active ones by minutes.
            if self.attend_at <= Instant::now() {
                self.attend().await;
            }
            if until <= Instant::now() {
                return Some(());
            }
            tokio::select! {
                () = stop.cancelled() => return None,
                () = sleep_until(until) => {}
                () = sleep_until(self.attend_at) => {}
            }
        }
    }

    async fn attend(&mut self) {
        if let Err(error) = self.world.attend().await {
            let trouble = format!("the cluster could not be attended to: {error:#}");
            if !self.troubles.contains(&trouble) {
                self.troubles.push(trouble);
            }
        }
        self.set_addresses();
        self.attend_at = Instant::now() + BEAT;
    }

    fn set_addresses(&self) {
        let (client, http) = (self.world.client_addresses(), self.world.http_addresses());
        self.context.set_addresses(client, http);
    }

    /// Ends all faults and waits until the cluster is ready.
    pub async fn heal(&mut self) -> anyhow::Result<()> {
        self.world.heal_all().await?;
        let now = self.log.now();
        for span in &mut self.spans {
            span.ended_at.get_or_insert(now);
        }
        let ready = self.world.wait_ready().await;
        // The timeout for the recovery of the clients starts here. It does not include the repair of the cluster.
        self.log.event(Action::Healed);
        self.set_addresses();
        ready
    }

    /// The faults that occurred, and a line for each one that could not be begun or ended.
    pub fn into_notes(self) -> (Vec<FaultSpan>, Vec<String>) {
        (self.spans, self.troubles)
    }

    /// Returns the index of the fault in `spans`, or the reason why it did not begin.
    async fn begin(&mut self, step: &Step) -> Result<usize, String> {
        let kind = step.fault.kind();
        let begun_at = self.log.now();
        let mut rng = StdRng::seed_from_u64(step.seed);
        let was_upgrading = self.world.is_upgrading().await;
        self.log.event(Action::Injecting);
        let begun = Box::pin(self.world.begin(&step.fault, &mut rng)).await;
        if was_upgrading && !self.world.is_upgrading().await {
            self.log.event(Action::Upgraded);
        }
        let note = begun.map_err(|error| format!("{kind} did not begin: {error:#}"))?;
        let name = kind.event_name().to_owned();
        self.log.event(Action::Fault { name });
        self.spans.push(FaultSpan {
            kind,
            what: note.what,
            begun_at,
            injected_at: self.log.now(),
            ended_at: None,
            takes_majority: step.fault.takes_majority(self.world.node_count()),
        });
        Ok(self.spans.len() - 1)
    }

    async fn end(&mut self, fault: &Fault, span: usize) {
        if let Err(error) = self.world.end(fault).await {
            let kind = fault.kind();
            self.troubles.push(format!("{kind} did not end: {error:#}"));
            return;
        }
        self.spans[span].ended_at = Some(self.log.now());
        if self.spans.iter().all(|span| span.ended_at.is_some()) {
            self.log.event(Action::Healed);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;
    use crate::workload::ContextOptions;
    use crate::world::FaultNote;

    /// A world that refuses to admit a fault `refusals` times, and then fails to begin one `failures` times.
    struct RefusingWorld {
        refusals: AtomicU32,
        failures: AtomicU32,
        attended: AtomicU32,
    }

    /// Decrements the count. Returns false if it is already 0.
    fn take(count: &AtomicU32) -> bool {
        let taken = count.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |left| {
            left.checked_sub(1)
        });
        taken.is_ok()
    }

    impl World for RefusingWorld {
        fn name(&self) -> &'static str {
            "reluctant"
        }

        fn client_addresses(&self) -> Vec<String> {
            vec!["127.0.0.1:1".to_owned()]
        }

        fn http_addresses(&self) -> Vec<String> {
            Vec::new()
        }

        fn node_count(&self) -> usize {
            3
        }

        fn fault_kinds(&self) -> Vec<FaultKind> {
            FaultKind::ALL.to_vec()
        }

        async fn admits(&self, _fault: &Fault) -> bool {
            !take(&self.refusals)
        }

        async fn attend(&self) -> anyhow::Result<()> {
            self.attended.fetch_add(1, Ordering::SeqCst);
            Ok(())
        }

        async fn begin(&self, _fault: &Fault, _rng: &mut StdRng) -> anyhow::Result<FaultNote> {
            if take(&self.failures) {
                Err(anyhow::anyhow!("not now"))
            } else {
                Ok(FaultNote::new("done"))
            }
        }

        async fn end(&self, _fault: &Fault) -> anyhow::Result<()> {
            Ok(())
        }

        async fn heal_all(&self) -> anyhow::Result<()> {
            Ok(())
        }

        async fn wait_ready(&self) -> anyhow::Result<()> {
            Ok(())
        }

        async fn describe(&self) -> String {
            String::new()
        }

        async fn panics(&self) -> Vec<String> {
            Vec::new()
        }
    }

    /// A fault that begins after this number of seconds and lasts for one second.
    fn step(begins: u64) -> Step {
        Step {
            begins: Duration::from_secs(begins),
            ends: Duration::from_secs(begins + 1),
            fault: Fault::KillLeader,
            seed: 1,
        }
    }

    #[test]
    fn postponed_faults_keep_their_scheduled_order() {
        let put_off = |begins, now| {
            (
                next_retry(Duration::from_millis(now)),
                Move::Begin(step(begins), 0),
            )
        };
        let moves = [put_off(8, 9_010), put_off(3, 9_020), put_off(5, 9_030)];
        let (at, next) = moves
            .iter()
            .min_by_key(|(at, next)| sort_key(*at, next, &[]))
            .unwrap();
        assert_eq!(
            sort_key(*at, next, &[]),
            (Duration::from_millis(9_250), false, Duration::from_secs(3))
        );
    }

    /// Runs a schedule with one fault, from second 1 to second 2.
    async fn run_one_fault(refusals: u32, failures: u32) -> (Vec<FaultSpan>, Vec<String>, u32) {
        run_faults(vec![step(1)], refusals, failures).await
    }

    async fn run_faults(
        steps: Vec<Step>,
        refusals: u32,
        failures: u32,
    ) -> (Vec<FaultSpan>, Vec<String>, u32) {
        let world = RefusingWorld {
            refusals: refusals.into(),
            failures: failures.into(),
            attended: AtomicU32::new(0),
        };
        let recorder = Recorder::new();
        let stop = CancellationToken::new();
        let context = WorkloadContext::new(ContextOptions {
            recorder: recorder.clone(),
            client_addresses: Vec::new(),
            http_addresses: Vec::new(),
            seed: 1,
            rate: 1,
            stop: stop.clone(),
        });
        let schedule = Schedule { steps };
        let mut nemesis = Nemesis::new(&world, &context, &recorder);
        let length = Duration::from_secs(3);
        nemesis.run(&schedule, length, &stop).await;
        let (spans, troubles) = nemesis.into_notes();
        (spans, troubles, world.attended.into_inner())
    }

    #[tokio::test(start_paused = true)]
    async fn refused_fault_is_postponed_while_repairs_continue() {
        let (spans, troubles, attended) = run_one_fault(50, 2).await;
        assert_eq!((spans.len(), troubles.len()), (1, 0));
        assert!(spans[0].ended_at.is_some());
        assert!(attended > 50, "{attended}");
    }

    #[tokio::test(start_paused = true)]
    async fn postponed_faults_share_the_steps_of_the_operator_and_new_kinds_go_first() {
        let mut steps = vec![step(1); 20];
        steps[19].fault = Fault::MinorityLeader;
        let (spans, _, attended) = run_faults(steps, 20 * 4, 0).await;
        assert_eq!(
            (spans.len(), spans[1].kind),
            (20, FaultKind::MinorityLeader)
        );
        assert!(attended < 20, "{attended}");
    }

    #[tokio::test(start_paused = true)]
    async fn first_fault_of_a_kind_outlasts_an_outage() {
        let (spans, troubles, _) = run_one_fault(0, TRIES_MAX + 2).await;
        assert_eq!((spans.len(), troubles.len()), (1, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn failed_injection_is_reported() {
        let (spans, troubles, _) = run_one_fault(0, u32::MAX).await;
        assert_eq!(spans, []);
        assert_eq!(troubles, ["kill-leader did not begin: not now"]);
        let (spans, troubles, _) = run_one_fault(u32::MAX, 0).await;
        assert_eq!(spans, []);
        assert_eq!(troubles, ["kill-leader was put off to the end"]);
    }
}
