//! Filters that fail, or that do not fit the schemas of their topics.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::admin::{ClusterSurvey, SubscriptionDescription, SubscriptionDetails};
use flotilla_client::internal::client_of;
use flotilla_client::internal::subjects;
use flotilla_client::{
    Admin, ApiError, Client, ClientError, ErrorCode, FilterErrorPolicy, Timestamp, WorkName,
};
use flotilla_selection::{Mismatch, SchemaCheck, SchemaChecker, parse_filter};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::timeout;

use crate::command::about;
use crate::duration::roughly;
use crate::findings::{Findings, Severity};

/// A failure is a finding for this long, or until the filter is changed.
const FAILURE_AGE_MAX: Duration = Duration::from_secs(24 * 60 * 60);
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
const CONCURRENT_MAX: usize = 8;

pub(crate) type SchemaChecks = BTreeMap<WorkName, SchemaCheck>;

/// Makes no call unless a subscription has a filter.
pub(crate) async fn find(
    admin: &Admin,
    survey: &ClusterSurvey,
) -> Result<SchemaChecks, ClientError> {
    let client = client_of(admin);
    let subscriptions = survey.subscriptions.iter().flatten();
    let filtering = subscriptions.filter(|subscription| subscription.config.filter.is_some());
    let filtering: Vec<_> = filtering.collect();
    if filtering.is_empty() {
        return Ok(SchemaChecks::new());
    }
    let has_subjects = subjects::any_exists(&client).await?;
    let checker = SchemaChecker::new(&client);
    let checks: Vec<_> = filtering
        .into_iter()
        .map(|subscription| check(&client, &checker, survey, subscription, has_subjects))
        .collect();
    let checks = stream::iter(checks).buffer_unordered(CONCURRENT_MAX);
    match timeout(CHECK_TIMEOUT, checks.try_collect()).await {
        Ok(checks) => checks,
        Err(_) => Err(ApiError::new(ErrorCode::Timeout, "the time is up").into()),
    }
}

pub(crate) fn examine_mismatches(findings: &mut Findings, checks: &SchemaChecks) {
    for (
        name,
        SchemaCheck {
            mismatches,
            omissions,
            ..
        },
    ) in checks
    {
        if let Some(omission) = omissions.first() {
            findings.about("subscription", name, |findings| {
                let problem = format!(
                    "the filter of subscription {name} was not compared with all schemas: {omission}"
                );
                findings.add(Severity::Note, "subscription-filter-unchecked", problem);
            });
        }
        let Some(first) = mismatches.first() else {
            continue;
        };
        let others = match mismatches.len() - 1 {
            0 => String::new(),
            count => format!(" (and {count} more)"),
        };
        findings.about("subscription", name, |findings| {
            let problem = format!(
                "the filter of subscription {name} can skip messages that it should select: {first}{others}"
            );
            let finding = findings.add(Severity::Warning, "subscription-filter-mismatch", problem);
            finding.remedy(
                "correct the filter, and rewind the subscription if it has skipped messages",
                about("subscription alter", name, "--filter FILTER"),
            );
            if let Mismatch::Changed { subject, .. } = first {
                finding.remedy(
                    "if the filter is right, delete the earlier versions softly once no producer uses them",
                    about("subject describe", subject, ""),
                );
            }
        });
    }
}

pub(crate) fn examine_failures(findings: &mut Findings, survey: &ClusterSurvey) {
    for subscription in survey.subscriptions.iter().flatten() {
        if let Some(details) = survey.details_of(&subscription.name) {
            findings.about("subscription", &subscription.name, |findings| {
                examine_failure(findings, &subscription.name, details, survey.taken_at);
            });
        }
    }
}

fn examine_failure(
    findings: &mut Findings,
    name: &WorkName,
    details: &SubscriptionDetails,
    now: Timestamp,
) {
    let Some(failure) = &details.selection.filter_failure else {
        return;
    };
    let age_ms = now.as_millis().saturating_sub(failure.at.as_millis());
    let age = Duration::from_millis(age_ms.max(0).unsigned_abs());
    if age > FAILURE_AGE_MAX {
        return;
    }
    let skips = details.delivery.on_filter_error == FilterErrorPolicy::Skip;
    let effect = match details.selection.totals {
        Some(totals) if skips => format!("which are skipped ({} so far)", totals.undecided),
        _ => "which become dead letters".to_owned(),
    };
    let origin = if failure.is_redriven {
        "dead letter"
    } else {
        "offset"
    };
    let problem = format!(
        "the filter of subscription {name} fails for messages, {effect}; {} ago, for {origin} {} of partition {}: {}",
        roughly(age),
        failure.offset,
        failure.partition,
        failure.error
    );
    let finding = findings.add(Severity::Warning, "subscription-filter-fails", problem);
    finding.remedy(
        "correct the filter, and guard optional fields with `has`",
        about("subscription alter", name, "--filter FILTER"),
    );
    if skips {
        finding.remedy(
            "keep such messages as dead letters from now on",
            about("subscription alter", name, "--on-filter-error dead-letter"),
        );
        finding.remedy(
            "deliver the skipped messages; this repeats the others too",
            about("subscription rewind", name, "HOURS"),
        );
    }
}

async fn check(
    client: &Client,
    checker: &SchemaChecker,
    survey: &ClusterSurvey,
    subscription: &SubscriptionDescription,
    has_subjects: bool,
) -> Result<(WorkName, SchemaCheck), ClientError> {
    let name = subscription.name.clone();
    if !has_subjects && !client.has_schema(&subscription.topic).await? {
        return Ok((name, SchemaCheck::default()));
    }
    let filter = parse_filter(client, subscription).await;
    let Some((filter, details)) = filter.zip(survey.details_of(&name)) else {
        return Ok((name, SchemaCheck::default()));
    };
    let decoding = details.delivery.decode;
    let used = &details.selection.schema_ids;
    let checked = checker.check(&subscription.topic, &filter, decoding, used);
    Ok((name, checked.await?))
}
