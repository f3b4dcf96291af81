//! Processes that compete for a job. The owner writes records for it, and continues when another process may
//! already own the job. These writes must fail.

use flotilla_batch::BatchProducer;
use flotilla_checker::history::{
    FencingToken as Token, JobAcquire, JobAcquired, JobGuard, JobRelease, Produce,
};
use flotilla_state::groups::{CoordinatorCommand, CoordinatorOutcome, JobCommand, JobOutcome};
use flotilla_types::{
    FencingToken, JobName, MemberId, ProducerEpoch, ProducerId, RaftGroupId, Sequence,
};
use rand::RngExt;

use super::producers::places;
use super::{ClientContext, Guess, coordinate, named, now};
use crate::calls::{Request, Response};
use crate::node::SHARED;
use crate::record::{Process, batch};

const JOB: &str = "turns";
const DELAY_MS: u64 = 150;
const EXPIRE_MS: u64 = 2_500;
const BATCHES_MAX: u32 = 25;
/// The partition that owners write to.
const GROUP: RaftGroupId = SHARED[0];

fn job() -> JobName {
    JobName::parse(JOB).expect("invariant: the name of the job is one")
}

async fn command(
    field: &mut ClientContext,
    guess: &mut Guess,
    command: JobCommand,
) -> Option<Response> {
    coordinate(field, guess, CoordinatorCommand::Job(command)).await
}

/// Expires the owner from time to time, whether it is alive or not.
pub(super) async fn end_silent(mut field: ClientContext) {
    let mut guess = Guess::new(&mut field);
    while !field.is_over() {
        field.pause(EXPIRE_MS).await;
        let Some(Response::Coordination(state)) = field.ask(guess.0, Request::Coordination).await
        else {
            guess.correct(&mut field, None);
            continue;
        };
        let mut jobs = state.jobs().jobs();
        let owner = jobs.find_map(|(_, job)| job.owner.as_ref());
        let Some(acquired) = owner.map(|owner| owner.acquired) else {
            continue;
        };
        let expiry = JobCommand::ExpireOwner {
            job: job(),
            acquired,
            now: now(),
        };
        command(&mut field, &mut guess, expiry).await;
    }
}

pub(super) async fn contend(mut field: ClientContext, number: u64) {
    let Ok(owner) = MemberId::parse(&format!("contender-{number}")) else {
        return;
    };
    let mut process = field.process();
    let mut guess = Guess::new(&mut field);
    while !field.is_over() {
        field.pause(DELAY_MS * 4).await;
        let Some(count) = acquire(&mut field, &mut guess, &process, &owner).await else {
            continue;
        };
        let token = FencingToken::of_coordinator(0, count);
        write(&mut field, &mut process, token).await;
        if field.rng.random_bool(0.5) {
            release(&mut field, &mut guess, &process, &owner, token).await;
        }
        // Another process may already own the job.
        write(&mut field, &mut process, token).await;
    }
}

async fn acquire(
    field: &mut ClientContext,
    guess: &mut Guess,
    process: &Process,
    owner: &MemberId,
) -> Option<u64> {
    let pending = process.begin(JobAcquire {
        job: JOB.to_owned(),
    });
    let acquisition = JobCommand::Acquire {
        job: job(),
        owner: owner.clone(),
        client_name: String::new(),
        session_timeout_ms: 2_000,
        now: now(),
    };
    match command(field, guess, acquisition).await {
        Some(Response::Coordinated(outcome)) => match *outcome {
            CoordinatorOutcome::Job(JobOutcome::Acquired { token_count }) => {
                let token = FencingToken::of_coordinator(0, token_count);
                pending.ok(JobAcquired {
                    token: Token::new(token.get()),
                });
                return Some(token_count);
            }
            outcome => pending.failed(&format!("{outcome:?}")),
        },
        Some(Response::Refused { reason, .. }) => pending.failed(&reason),
        _ => pending.unknown("no answer"),
    }
    None
}

async fn release(
    field: &mut ClientContext,
    guess: &mut Guess,
    process: &Process,
    owner: &MemberId,
    token: FencingToken,
) {
    let pending = process.begin(JobRelease {
        job: JOB.to_owned(),
        token: Token::new(token.get()),
    });
    let release = JobCommand::Release {
        job: job(),
        owner: owner.clone(),
        token_count: token.count(),
        now: now(),
    };
    match command(field, guess, release).await {
        Some(Response::Coordinated(_)) => pending.ok(()),
        Some(Response::Refused { reason, .. }) => pending.failed(&reason),
        _ => pending.unknown("no answer"),
    }
}

/// Fences previous owners, then writes some batches. It stops if a batch is rejected or its result is unknown.
async fn write(field: &mut ClientContext, process: &mut Process, token: FencingToken) {
    let mut guess = Guess::new(field);
    let instance = field.rng.random();
    let Some(epoch) = fence(field, &mut guess, token, instance).await else {
        return;
    };
    let mut sequence = 0;
    for _ in 0..field.rng.random_range(1..=BATCHES_MAX) {
        field.pause(DELAY_MS).await;
        if field.is_over() {
            return;
        }
        let values = [process.next_value()];
        let mut request = Produce::new(named(GROUP), values);
        request.guard = Some(JobGuard {
            job: JOB.to_owned(),
            token: Token::new(token.get()),
        });
        let pending = process.begin(request);
        let producer = BatchProducer {
            id: ProducerId::owned(token),
            epoch,
            base_sequence: Sequence::new(sequence),
        };
        let request = Request::Append(GROUP, batch(GROUP, &values, Some(producer)));
        match field.ask(guess.0, request).await {
            Some(Response::Appended(appended)) => {
                sequence += 1;
                pending.ok(places(&appended));
            }
            Some(Response::Rejected(rejection)) => return pending.failed(&rejection.to_string()),
            Some(Response::Refused { reason, leader }) => {
                pending.failed(&reason);
                guess.correct(field, leader);
            }
            // The result is unknown, and so is the next sequence.
            _ => return pending.unknown("no answer"),
        }
    }
}

async fn fence(
    field: &mut ClientContext,
    guess: &mut Guess,
    token: FencingToken,
    instance: u64,
) -> Option<ProducerEpoch> {
    for _ in 0..5 {
        let request = Request::Fence {
            group: GROUP,
            job: job(),
            token,
            instance,
        };
        match field.ask(guess.0, request).await {
            Some(Response::Fenced(epoch)) => return Some(epoch),
            Some(Response::Rejected(_)) => return None,
            Some(Response::Refused { leader, .. }) => guess.correct(field, leader),
            _ => guess.correct(field, None),
        }
        field.pause(DELAY_MS).await;
    }
    None
}
