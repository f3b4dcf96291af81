//! `subscription`: create, list, describe, lag, alter, set-owner, pause, resume, rewind, redrive, test, receive, settle,
//! leases, retries, retry, delete.

mod arguments;
mod changes;
mod create;
mod options;
mod queues;
mod redrive_wait;
mod render;
mod requests;
mod retries;
pub(crate) mod trial;

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::admin::DetailedSubscription;
use flotilla_client::{Admin, WorkName, dead_letter_topic};

use crate::access::OwnerArgs;
use crate::context::Context;
use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::prompt::{Prompt, prompt};
use crate::{Exit, Output};
use arguments::DeleteArgs;
use requests::{Requester, rewind_request};

pub(crate) use arguments::SubscriptionCommand;

/// Interval at which the progress of a request is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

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
            let usage = "flotilla subscription create <NAME> --topic <TOPIC> <--endpoint <URL>|--pull> [OPTIONS]";
            let new = create::complete(*args, prompt(user, output, usage), global.now()).await?;
            changes::create(new, &global.admin().await?, format, output).await
        }
        SubscriptionCommand::List => {
            let subscriptions = global
                .admin()
                .await?
                .list_subscriptions_with_details()
                .await;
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
            changes::alter(*args, &global.admin().await?, format, output).await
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
            let asking = rewind_request(&args, prompt(user, output, usage), global.now());
            let (name, request) = asking.await?;
            let mut requester = Requester {
                admin: global.admin().await?,
                name,
                format,
                output,
            };
            return requester.rewind(&args, &request).await;
        }
        SubscriptionCommand::Redrive(args) => {
            let usage = "flotilla subscription redrive <NAME>";
            let name = named(args.name.clone(), prompt(user, output, usage)).await?;
            let mut requester = Requester {
                admin: global.admin().await?,
                name,
                format,
                output,
            };
            return requester.redrive(&args).await;
        }
        SubscriptionCommand::Test(args) => {
            let usage = "flotilla subscription test <NAME>";
            let name = named(args.name, prompt(user, output, usage)).await?;
            return test(&name, &global.admin().await?, format, output).await;
        }
        SubscriptionCommand::Receive(args) => {
            return queues::receive(args, &global.connect().await?, format, output).await;
        }
        SubscriptionCommand::Settle(args) => {
            return queues::settle(args, &global.connect().await?, format, output).await;
        }
        SubscriptionCommand::Leases(args) => {
            let usage = "flotilla subscription leases <NAME>";
            let name = named(args.name, prompt(user, output, usage)).await?;
            queues::leases(name, &global.connect().await?, format, output).await
        }
        SubscriptionCommand::Retries(args) => {
            retries::list(args, &global.connect().await?, format, output).await
        }
        SubscriptionCommand::Retry(args) => {
            return retries::start(args, &global.connect().await?, format, output).await;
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

async fn describe(admin: &Admin, name: &WorkName) -> Result<DetailedSubscription, CommandError> {
    let described = admin.describe_subscription_with_details(name).await;
    described.map_err(CommandError::cluster(format!(
        "describe subscription {name}"
    )))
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
    // A caller may be allowed to change a subscription, but not to describe it.
    let before = admin.describe_subscription(name).await;
    let altered = admin.alter_subscription(name, set, Vec::new()).await;
    altered.map_err(CommandError::cluster(format!(
        "{operation} subscription {name}"
    )))?;
    if !is_paused
        && let Ok(before) = before
        && !before.config.is_paused
    {
        let advice = if before.config.has_endpoint() {
            "pause it first"
        } else {
            "use `subscription retry`"
        };
        output.note(format_args!(
            "subscription {name} was not paused. To start waiting retries, {advice}"
        ));
    }
    render::requested(name, done, format, output)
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
    let topic = dead_letter_topic(&args.name);
    if matches!(format, OutputFormat::Table) {
        output.note(format_args!(
            "topic {topic} stays: delete it if nothing else uses it, and its records are not needed"
        ));
    }
    render::requested(&args.name, "deleted", format, output)
}
