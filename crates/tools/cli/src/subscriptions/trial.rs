//! Prints what a new filter would do with the recent records of its topic.

use flotilla_client::admin::{DetailedSubscription, TopicChangeKind, WorkChange};
use flotilla_client::internal::client_of;
use flotilla_client::{Admin, FilterErrorPolicy, WorkName};
use flotilla_selection::Trial;

use crate::Output;
use crate::output::one_line;

/// `None` without a filter.
pub(super) async fn run(admin: &Admin, subscription: &DetailedSubscription) -> Option<Trial> {
    Box::pin(Trial::run(&client_of(admin), subscription)).await
}

pub(super) fn write(trial: &Trial, subscription: &DetailedSubscription, output: &mut Output) {
    let records = trial.records;
    let tried = match records.total() {
        0 => "no recent record to try it on".to_owned(),
        total => format!(
            "of {total} recent records, it selects {}, is false for {}, and fails for {}",
            records.selected,
            records.filtered,
            records.undecided + records.unreadable
        ),
    };
    let compared = match trial.version_count() {
        0 => String::new(),
        count => format!("; versions of schemas compared: {count}"),
    };
    output.note(format_args!("filter: {tried}{compared}"));
    write_warnings(trial, output);
    if records.undecided > 0
        && subscription.details.delivery.on_filter_error == FilterErrorPolicy::Skip
    {
        output.note("hint: such messages are skipped. `--on-filter-error dead-letter` keeps them");
    }
}

/// Tries the filters that a topics file has set or changed.
pub(crate) async fn try_applied(admin: &Admin, changes: &[WorkChange], output: &mut Output) {
    for change in changes {
        let is_affected = match change.kind {
            TopicChangeKind::Create | TopicChangeKind::Update => change
                .fields
                .iter()
                .any(|field| Trial::is_affected_by(&field.name)),
            TopicChangeKind::Delete => false,
        };
        if !is_affected {
            continue;
        }
        let name = &change.name;
        match admin.describe_subscription_with_details(name).await {
            Ok(subscription) => {
                if let Some(trial) = run(admin, &subscription).await {
                    output.note(format_args!("subscription {name}:"));
                    write(&trial, &subscription, output);
                }
            }
            Err(error) => output.note(format_args!(
                "warning: the filter of subscription {name} was not tried: {error}"
            )),
        }
    }
}

/// Warns if the filter of a redrive fails for recent dead letters. The node leaves those as they are.
pub(super) async fn try_redrive(admin: &Admin, name: &WorkName, filter: &str, output: &mut Output) {
    // The redrive itself reports an unknown subscription, and needs no right to describe it.
    let Ok(subscription) = admin.describe_subscription_with_details(name).await else {
        return;
    };
    let client = client_of(admin);
    let Some(trial) = Box::pin(Trial::on_dead_letters(&client, &subscription, filter)).await else {
        return;
    };
    let failed = trial.records.undecided + trial.records.unreadable;
    if failed > 0 {
        output.note(format_args!(
            "warning: the filter fails for {failed} of {} recent dead letters, which are left out",
            trial.records.total()
        ));
        write_warnings(&trial, output);
    }
}

fn write_warnings(trial: &Trial, output: &mut Output) {
    for warning in trial.warnings() {
        output.note(format_args!("warning: {}", one_line(&warning)));
    }
}
