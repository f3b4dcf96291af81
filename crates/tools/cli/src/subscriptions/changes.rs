//! `subscription create` and `subscription alter`: changes the configuration, and prints what has changed.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_api_json::SubscriptionBody;
use flotilla_client::admin::{DetailedSubscription, NewSubscription, SubscriptionPhase};
use flotilla_client::{Admin, SubscriptionSettings, WorkName, dead_letter_topic};
use flotilla_config::subscription_spelling::exact_key;
use flotilla_selection::Trial;
use tokio::time::{sleep, timeout};

use super::arguments::AlterArgs;
use super::{POLL_INTERVAL, trial};
use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table, one_line};

/// How long `create` waits for the first report of the node that delivers.
const START_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) async fn create(
    new: NewSubscription,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let name = new.name.clone();
    let created = admin.create_subscription_with_details(new).await;
    let created = created.map_err(CommandError::cluster(format!("create subscription {name}")))?;
    let started = timeout(START_TIMEOUT, started(admin, &name)).await;
    let created = started.ok().flatten().unwrap_or(created);
    let trial = trial::run(admin, &created).await;
    if format == OutputFormat::Json {
        output.json(&SubscriptionBody::for_cli(&created).with_trial(trial.as_ref()))?;
    } else {
        output.line(format_args!(
            "subscription {name}: created for topic {}, with the dead-letter topic {}",
            created.work.topic,
            dead_letter_topic(&name)
        ))?;
        let mut table = Table::new(["KEY", "VALUE"]);
        for (key, value) in created.settings().changed_entries() {
            table.row([key.to_owned(), value]);
        }
        output.line(table)?;
        if let Some(trial) = &trial {
            trial::write(trial, &created, output);
        }
    }
    let state = created.work.state;
    if let Some(state) = state.filter(|state| state.phase == SubscriptionPhase::Failing) {
        output.note(format_args!(
            "warning: subscription {name} cannot deliver: {}",
            one_line(&state.detail)
        ));
    }
    Ok(())
}

/// Waits until a node has checked the secrets and the address. `None` if the subscription cannot be described.
async fn started(admin: &Admin, name: &WorkName) -> Option<DetailedSubscription> {
    loop {
        let described = admin.describe_subscription_with_details(name).await.ok()?;
        let state = described.work.state.as_ref();
        if state.is_some_and(|state| state.phase != SubscriptionPhase::Starting) {
            return Some(described);
        }
        sleep(POLL_INTERVAL).await;
    }
}

pub(super) async fn alter(
    args: AlterArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let name = &args.name;
    if args.topic.is_some() {
        let message = "the topic of a subscription cannot be changed: create another subscription";
        return Err(CommandError::usage(message));
    }
    if args.from.is_some() {
        return Err(CommandError::usage(format!(
            "--from is only for new subscriptions: move this one with `flotilla subscription rewind {name} --to PLACE`"
        )));
    }
    let set = args.options.into_config()?;
    // A caller may be allowed to change a subscription, but not to describe it.
    let before = admin.describe_subscription_with_details(name).await.ok();
    let reset = args.reset.iter().map(|key| exact_key(key)).collect();
    let altering = admin.alter_subscription_with_details(name, set.clone(), reset);
    let mut after = altering
        .await
        .map_err(CommandError::cluster(format!("alter subscription {name}")))?;
    let mut keys = set.keys().chain(&args.reset);
    let trial = if keys.any(|key| Trial::is_affected_by(key)) {
        trial::run(admin, &after).await
    } else {
        None
    };
    if format == OutputFormat::Json {
        // The response to a change has no state.
        if let Ok(described) = admin.describe_subscription_with_details(name).await {
            after.work.state = described.work.state;
            after.details.requests = described.details.requests;
            after.details.backlog = described.details.backlog;
            after.details.selection = described.details.selection;
        }
        return output.json(&SubscriptionBody::for_cli(&after).with_trial(trial.as_ref()));
    }
    write_change(before.as_ref(), &after, &set, output)?;
    if let Some(trial) = &trial {
        trial::write(trial, &after, output);
    }
    Ok(())
}

fn write_change(
    before: Option<&DetailedSubscription>,
    after: &DetailedSubscription,
    set: &BTreeMap<String, String>,
    output: &mut Output,
) -> Result<(), CommandError> {
    let name = &after.work.name;
    let Some(before) = before else {
        return output.line(format_args!("subscription {name}: altered"));
    };
    if before.work.version == after.work.version {
        return output.line(format_args!("subscription {name}: unchanged"));
    }
    output.line(format_args!("subscription {name}: altered"))?;
    output.line(differences(before, after, set))?;
    if before.owner.name != after.owner.name {
        output.line(format_args!("new owner: {}", after.owner.name))?;
    }
    Ok(())
}

/// Stored secrets all look the same, so those that were `set` are listed in any case.
fn differences(
    before: &DetailedSubscription,
    after: &DetailedSubscription,
    set: &BTreeMap<String, String>,
) -> Table<3> {
    let mut table = Table::new(["KEY", "BEFORE", "NOW"]);
    let before = before.settings().entries().into_iter();
    for ((key, before), (_, after)) in before.zip(after.settings().entries()) {
        let is_new_secret = SubscriptionSettings::is_secret(key)
            && set.get(key).is_some_and(|given| *given != after);
        if before != after || is_new_secret {
            table.row([key.to_owned(), before, after]);
        }
    }
    table
}
