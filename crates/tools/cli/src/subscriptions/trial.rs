//! Prints what a new filter would do with the recent records of its topic.

use flotilla_client::admin::DetailedSubscription;
use flotilla_client::internal::client_of;
use flotilla_client::{Admin, FilterErrorPolicy};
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
    for warning in trial.warnings() {
        output.note(format_args!("warning: {}", one_line(&warning)));
    }
    if records.undecided > 0
        && subscription.details.delivery.on_filter_error == FilterErrorPolicy::Skip
    {
        output.note("hint: such messages are skipped. `--on-filter-error dead-letter` keeps them");
    }
}
