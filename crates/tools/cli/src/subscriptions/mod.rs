//! `subscription`: create, list, describe, lag, alter, set-owner, pause, resume, rewind, redrive, test, delete.

mod arguments;
mod create;
mod render;

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::admin::{RedriveOptions, SubscriptionDescription, SubscriptionRequest};
use flotilla_client::{Admin, Offset, OffsetSpec, Timestamp, WorkName};

use crate::access::OwnerArgs;
use crate::context::Context;
use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::prompt::{Prompt, prompt};
use crate::topics::pairs;
use crate::{Exit, Output};
use arguments::{AlterArgs, DeleteArgs, RedriveArgs, RewindArgs};

pub(crate) use arguments::SubscriptionCommand;

/// Interval at which the progress of a request is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const HOUR_MS: u64 = 3_600_000;

#[expect(clippy::too_many_lines, reason = "one arm for each command")]
pub(crate) async fn run(
    command: SubscriptionCommand,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let Context {
        global,
        output,
        user,
        ..
    } = context;
    let format = global.output;
    match command {
        SubscriptionCommand::Create(args) => {
            let usage =
                "flotilla subscription create <NAME> --topic <TOPIC> --endpoint <URL> [OPTIONS]";
            let new = create::complete(*args, prompt(user, output, usage), global.now()).await?;
            let operation = format!("create subscription {}", new.name);
            let created = global.admin().await?.create_subscription(new).await;
            let created = created.map_err(CommandError::cluster(operation))?;
            render::subscription(&created, format, output)
        }
        SubscriptionCommand::List => {
            let subscriptions = global.admin().await?.list_subscriptions().await;
            let subscriptions =
                subscriptions.map_err(CommandError::cluster("list subscriptions"))?;
            render::list(&subscriptions, format, output)
        }
        SubscriptionCommand::Describe(args) => {
            let name = named(
                args.name,
                prompt(user, output, "flotilla subscription describe <NAME>"),
            )
            .await?;
            let described = describe(&global.admin().await?, &name).await?;
            render::subscription(&described, format, output)
        }
        SubscriptionCommand::Lag(args) => {
            let name = named(
                args.name,
                prompt(user, output, "flotilla subscription lag <NAME>"),
            )
            .await?;
            let described = describe(&global.admin().await?, &name).await?;
            render::lag(&described, format, output)
        }
        SubscriptionCommand::Alter(args) => {
            alter(args, &global.admin().await?, format, output).await
        }
        SubscriptionCommand::SetOwner(args) => {
            set_owner(&args, &global.admin().await?, format, output).await
        }
        SubscriptionCommand::Pause(args) => {
            let name = named(
                args.name,
                prompt(user, output, "flotilla subscription pause <NAME>"),
            )
            .await?;
            set_paused(&name, true, &global.admin().await?, format, output).await
        }
        SubscriptionCommand::Resume(args) => {
            let name = named(
                args.name,
                prompt(user, output, "flotilla subscription resume <NAME>"),
            )
            .await?;
            set_paused(&name, false, &global.admin().await?, format, output).await
        }
        SubscriptionCommand::Rewind(args) => {
            let usage = "flotilla subscription rewind <NAME> <HOURS>";
            let (name, request) = rewind(args, prompt(user, output, usage), global.now()).await?;
            let number = request_of(&global.admin().await?, &name, &request).await?;
            wait(&global.admin().await?, &name, number, output).await?;
            render::requested(&name, "rewound", format, output)
        }
        SubscriptionCommand::Redrive(args) => {
            let usage = "flotilla subscription redrive <NAME>";
            let name = named(args.name.clone(), prompt(user, output, usage)).await?;
            redrive(&name, &args, &global.admin().await?, format, output).await
        }
        SubscriptionCommand::Test(args) => {
            let usage = "flotilla subscription test <NAME>";
            let name = named(args.name, prompt(user, output, usage)).await?;
            return test(&name, &global.admin().await?, format, output).await;
        }
        SubscriptionCommand::Delete(args) => {
            let question = format!("Delete subscription {} (y/n)", args.name);
            if !args
                .confirmation
                .is_given(&question, prompt(user, output, ""))
                .await?
            {
                return Ok(Exit::Failed);
            }
            delete(args, &global.admin().await?, format, output).await
        }
    }?;
    Ok(Exit::Done)
}

async fn named(given: Option<WorkName>, mut prompt: Prompt<'_>) -> Result<WorkName, CommandError> {
    let question = "Name of the subscription";
    prompt
        .required(given, "<NAME>", question, WorkName::parse)
        .await
}

async fn describe(admin: &Admin, name: &WorkName) -> Result<SubscriptionDescription, CommandError> {
    let described = admin.describe_subscription(name).await;
    described.map_err(CommandError::cluster(format!(
        "describe subscription {name}"
    )))
}

async fn alter(
    args: AlterArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let altered = admin
        .alter_subscription(&args.name, pairs(args.config)?, args.reset)
        .await;
    let altered = altered.map_err(CommandError::cluster(format!(
        "alter subscription {}",
        args.name
    )))?;
    render::subscription(&altered, format, output)
}

async fn set_owner(
    args: &OwnerArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let name = &args.name;
    let owner = admin.set_subscription_owner(name, args.new_owner()).await;
    let owner = owner.map_err(CommandError::cluster(format!(
        "change the owner of subscription {name}"
    )))?;
    render::requested(name, &format!("belongs to {}", owner.name), format, output)
}

async fn set_paused(
    name: &WorkName,
    is_paused: bool,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let set = BTreeMap::from([("paused".to_owned(), is_paused.to_string())]);
    let (operation, done) = if is_paused {
        ("pause", "paused")
    } else {
        ("resume", "resumed")
    };
    let altered = admin.alter_subscription(name, set, Vec::new()).await;
    altered.map_err(CommandError::cluster(format!(
        "{operation} subscription {name}"
    )))?;
    render::requested(name, done, format, output)
}

async fn rewind(
    args: RewindArgs,
    mut prompt: Prompt<'_>,
    now: Timestamp,
) -> Result<(WorkName, SubscriptionRequest), CommandError> {
    let question = "Name of the subscription";
    let name = prompt
        .required(args.name, "<NAME>", question, WorkName::parse)
        .await?;
    let to = match args.to {
        Some(to) => to.to_spec(now),
        None => {
            let parse = |text: &str| text.parse::<u32>().map_err(|_| "enter a number of hours");
            let hours = prompt
                .required(args.hours, "<HOURS>", "Number of hours", parse)
                .await?;
            OffsetSpec::Timestamp(now.minus_millis(u64::from(hours) * HOUR_MS))
        }
    };
    let request = match to {
        OffsetSpec::Earliest => SubscriptionRequest::RewindToTime(Timestamp::from_millis(0)),
        OffsetSpec::Timestamp(at) => SubscriptionRequest::RewindToTime(at),
        OffsetSpec::Latest => SubscriptionRequest::RewindToTime(now),
        // An offset without a partition applies to partition 0.
        OffsetSpec::Offset(offset) => {
            let first: (_, Offset) = (flotilla_client::PartitionIndex::new(0), offset);
            SubscriptionRequest::RewindToOffsets([first].into())
        }
    };
    Ok((name, request))
}

async fn request_of(
    admin: &Admin,
    name: &WorkName,
    request: &SubscriptionRequest,
) -> Result<u64, CommandError> {
    let number = admin.request_subscription(name, request).await;
    number.map_err(CommandError::cluster(format!(
        "send a request to subscription {name}"
    )))
}

/// Waits until the request is handled, and shows its progress.
async fn wait(
    admin: &Admin,
    name: &WorkName,
    number: u64,
    output: &mut Output,
) -> Result<(), CommandError> {
    loop {
        let described = describe(admin, name).await?;
        if !described.requests.contains_key(&number) {
            output.clear_progress();
            return Ok(());
        }
        if output.can_show_progress(false) {
            let state = described.state.as_ref();
            match state.and_then(|state| state.redrive) {
                Some((done, total)) => output.progress(format_args!("{done} of {total} messages")),
                None if state.is_none() => {
                    output.progress("waiting for a node to take over the subscription")
                }
                None => {}
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn redrive(
    name: &WorkName,
    args: &RedriveArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let options = RedriveOptions {
        messages_max: args.max_messages,
        filter: args.filter.clone(),
        rate: args.rate,
        is_forced: args.force,
    };
    if args.dry_run {
        let messages = admin.dry_run_redrive(name, options).await;
        let operation = format!("count the dead letters of subscription {name}");
        let messages = messages.map_err(CommandError::cluster(operation))?;
        return render::dry_run(name, messages, format, output);
    }
    let number = request_of(admin, name, &SubscriptionRequest::Redrive(options)).await?;
    if args.no_wait {
        return render::requested(name, "accepted", format, output);
    }
    wait(admin, name, number, output).await?;
    render::requested(name, "redriven", format, output)?;
    let state = describe(admin, name).await?.state;
    let held = state.map_or(0, |state| state.held_dead_letters);
    if held > 0 {
        output.note(render::held(held));
    }
    Ok(())
}

async fn test(
    name: &WorkName,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let result = admin.test_subscription(name).await;
    let result = result.map_err(CommandError::cluster(format!("test subscription {name}")))?;
    render::tested(name, &result, format, output)?;
    Ok(if result.is_success() {
        Exit::Done
    } else {
        Exit::Failed
    })
}

async fn delete(
    args: DeleteArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let deleted = admin.delete_subscription(&args.name).await;
    deleted.map_err(CommandError::cluster(format!(
        "delete subscription {}",
        args.name
    )))?;
    render::requested(&args.name, "deleted", format, output)
}
