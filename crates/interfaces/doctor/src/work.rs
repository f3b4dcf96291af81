//! Problems of subscriptions, connectors and services.

use flotilla_client::admin::{
    ClusterSurvey, ConnectorDescription, ConnectorPhase, DeadLetters, QueueProblem,
    SubscriptionBacklog, SubscriptionDescription, SubscriptionPhase,
};
use flotilla_client::{ServiceDescription, ServiceHealth, TopicName, WorkName, dead_letter_topic};

use crate::command::about;
use crate::duration::roughly;
use crate::findings::{Findings, Severity};
use crate::owners;
use crate::topics::LAG_MAX;

const RETAINED_BYTES_MAX: u64 = 1 << 30;

pub(crate) fn examine(findings: &mut Findings, survey: &ClusterSurvey) {
    for one in survey.subscriptions.iter().flatten() {
        findings.about("subscription", &one.name, |findings| {
            let owner = survey.subscription_owners.get(&one.name);
            let backlog = survey.backlog_of(&one.name);
            let waiting = one.state.is_some().then(|| waiting_messages(backlog));
            if !owners::examine(findings, "subscription", &one.name, owner, waiting) {
                examine_subscription(findings, one, backlog);
            }
        });
    }
    for one in survey.connectors.iter().flatten() {
        findings.about("connector", &one.name, |findings| {
            let owner = survey.connector_owners.get(&one.name);
            let waiting = (one.state.as_ref())
                .map(|state| format!("it is {} behind its database", roughly(state.lag)));
            let details = survey.connector_details.get(&one.name);
            let is_finished = details.is_some_and(|details| details.is_finished);
            if !owners::examine(findings, "connector", &one.name, owner, waiting) && !is_finished {
                examine_connector(findings, one);
            }
            examine_refused_changes(findings, one);
            examine_differences(
                findings,
                one,
                details.map_or(0, |details| details.differing_keys),
            );
        });
    }
    for one in survey.services.iter().flat_map(|list| &list.services) {
        findings.about("service", &one.service, |findings| {
            examine_service(findings, survey, one)
        });
    }
    for letters in survey.dead_letters() {
        let (kind, name) = match letters.kind {
            "scheduled" => ("topic", letters.topic.as_str()),
            kind => (kind, letters.name),
        };
        findings.about(kind, name, |findings| {
            examine_dead_letters(findings, &letters)
        });
    }
}

fn examine_dead_letters(findings: &mut Findings, letters: &DeadLetters<'_>) {
    let Some(count) = letters.waiting.filter(|count| *count > 0) else {
        return;
    };
    let (kind, name, topic) = (letters.kind, letters.name, letters.topic);
    let finding = findings.add(
        Severity::Warning,
        "dead-letters",
        format!("dead letters in topic {topic}: {count}"),
    );
    finding.remedy(
        "read their causes",
        about("consume", topic, "--count 5 -o json"),
    );
    let redrive = match kind {
        "scheduled" => "flotilla scheduled redrive".to_owned(),
        kind => about(&format!("{kind} redrive"), name, ""),
    };
    finding.remedy("when these are removed, deliver them again", redrive);
    if kind == "scheduled" {
        finding.remedy(
            "or discard them",
            "flotilla scheduled discard --topic TOPIC",
        );
    }
}

fn examine_subscription(
    findings: &mut Findings,
    subscription: &SubscriptionDescription,
    backlog: SubscriptionBacklog,
) {
    let name = &subscription.name;
    let describe = about("subscription describe", name, "");
    let Some(state) = &subscription.state else {
        let finding = findings.add(
            Severity::Warning,
            "subscription-unassigned",
            format!("no node delivers the messages of subscription {name}"),
        );
        finding.remedy(
            "a node takes over within seconds if a majority is available",
            describe,
        );
        return;
    };
    let waiting = waiting_messages(backlog);
    let detail = if state.detail.is_empty() {
        String::new()
    } else {
        format!(" ({})", state.detail)
    };
    if let Some(problem) = backlog.queue.and_then(|queue| queue.problem) {
        examine_queue(findings, name, problem, &format!("{detail}; {waiting}"));
    }
    match state.phase {
        SubscriptionPhase::Failing | SubscriptionPhase::BreakerOpen => {
            let finding = findings.add(
                Severity::Warning,
                "subscription-failing",
                format!("subscription {name} cannot deliver{detail}; {waiting}"),
            );
            if state.detail.contains("until the filter is changed") {
                let command = about("subscription alter", name, "--config filter=FILTER");
                finding.remedy("change its filter; delivery continues by itself", command);
            } else if state.detail.contains("the dead-letter topic is missing") {
                let command = about("topic create", dead_letter_topic(name), "");
                finding.remedy("create the topic; delivery continues by itself", command);
            } else if state.detail.contains("cannot write to") {
                let command = about("topic describe", dead_letter_topic(name), "");
                finding.remedy("correct the schema or the settings of its dead-letter topic; delivery continues by itself", command);
            } else if state.detail.contains("messages wait for their schema") {
                finding.remedy("see its owner, and solve the problem that is named; delivery continues by itself", describe);
            } else if state.detail.starts_with("parked") {
                finding.remedy("read the logs of the nodes that have stopped; to try again at once, pause and resume it", describe);
            } else if !subscription.config.has_endpoint() {
                finding.remedy("see its state and its settings", describe);
            } else {
                finding.remedy(
                    "repair its endpoint, and try it; delivery continues by itself",
                    about("subscription test", name, ""),
                );
            }
        }
        SubscriptionPhase::Paused => {
            let finding = findings.add(
                Severity::Warning,
                "subscription-paused",
                format!("subscription {name} is paused{detail}; {waiting}"),
            );
            finding.remedy(
                "resume it before its messages expire",
                about("subscription resume", name, ""),
            );
        }
        SubscriptionPhase::Starting | SubscriptionPhase::Delivering if state.lag >= LAG_MAX => {
            let finding = findings.add(
                Severity::Warning,
                "subscription-lagging",
                format!("subscription {name} lags{detail}: {waiting}"),
            );
            finding.remedy("see its latest attempts", describe);
        }
        SubscriptionPhase::Starting | SubscriptionPhase::Delivering => {}
    }
}

fn examine_queue(findings: &mut Findings, name: &WorkName, problem: QueueProblem, facts: &str) {
    let (code, summary, advice) = match problem {
        QueueProblem::LeasesExpire => (
            "queue-leases-expire",
            "has expiring leases",
            "see which workers hold its messages, and read their logs",
        ),
        QueueProblem::NoWorkers => (
            "queue-without-workers",
            "has no workers",
            "start its workers, or delete it if it is no longer used; this lists the workers",
        ),
        _ => (
            "queue-stalled",
            "is stalled",
            "solve the problem that is named; this lists the workers",
        ),
    };
    findings
        .add(
            Severity::Warning,
            code,
            format!("queue {name} {summary}{facts}"),
        )
        .remedy(advice, about("subscription leases", name, ""));
}

fn waiting_messages(backlog: SubscriptionBacklog) -> String {
    let Some(count) = backlog.lag_messages else {
        return "the number of waiting messages is unknown".to_owned();
    };
    let bound = if backlog.is_complete { "" } else { "at least " };
    let age = backlog
        .lag
        .map_or_else(|| "an unknown time".to_owned(), roughly);
    format!("{bound}{count} messages wait, the oldest for {age}")
}

fn examine_differences(findings: &mut Findings, connector: &ConnectorDescription, keys: u64) {
    if keys == 0 {
        return;
    }
    let name = &connector.name;
    let problem = format!(
        "keys in which the topics of connector {name} differed from its tables when they were last verified: {keys}"
    );
    findings
        .add(Severity::Warning, "connector-differs", problem)
        .remedy("list them", about("connector verify", name, ""))
        .remedy(
            "write the events that remove the differences",
            about("connector verify", name, "--repair"),
        );
}

fn examine_refused_changes(findings: &mut Findings, connector: &ConnectorDescription) {
    let count = connector
        .state
        .as_ref()
        .map(|state| state.counts.dead_lettered);
    let Some(count) = count.filter(|count| *count > 0) else {
        return;
    };
    let name = &connector.name;
    let topic = connector
        .properties
        .get("errors.deadletterqueue.topic.name");
    let topic = topic.and_then(|topic| TopicName::parse(topic).ok());
    let topic = topic.unwrap_or_else(|| dead_letter_topic(name));
    let problem = format!(
        "changes that connector {name} has written to its dead-letter topic since a node took it over: {count}"
    );
    findings
        .add(Severity::Note, "connector-dead-letters", problem)
        .remedy(
            "read their causes",
            about("consume", &topic, "--count 5 -o json"),
        );
}

/// Only the node that runs a connector knows its topics, so a missing right to one of them is only in its state.
fn connector_remedy(connector: &ConnectorDescription) -> (&'static str, String) {
    let (name, state) = (&connector.name, connector.state.as_ref());
    if state.is_some_and(|state| state.detail.contains("connector set-owner")) {
        let advice = "grant this right with `flotilla acl grant`, or change its owner";
        (
            advice,
            about("connector set-owner", format!("{name} OWNER"), ""),
        )
    } else {
        let advice = "check its database; this also prints the SQL that helps";
        (advice, about("connector doctor", name, ""))
    }
}

fn examine_connector(findings: &mut Findings, connector: &ConnectorDescription) {
    let name = &connector.name;
    let diagnose = connector_remedy(connector);
    let (code, problem, (advice, command)) = match &connector.state {
        _ if connector.is_paused => {
            let remedy = (
                "resume it before the disk of the database is full",
                about("connector resume", name, ""),
            );
            (
                "connector-paused",
                "is paused, and its replication slot keeps the log of the database".to_owned(),
                remedy,
            )
        }
        None => (
            "connector-unassigned",
            "runs on no node".to_owned(),
            diagnose,
        ),
        Some(state)
            if matches!(
                state.phase,
                ConnectorPhase::Failing | ConnectorPhase::Stopped
            ) =>
        {
            (
                "connector-failing",
                format!(
                    "is {}, and does not advance its replication slot: {}",
                    state.phase.as_str(),
                    state.detail
                ),
                diagnose,
            )
        }
        Some(state) if state.retained_bytes >= RETAINED_BYTES_MAX => (
            "slot-retains-log",
            format!(
                "makes the database keep {} MiB of its log for the slot {}",
                state.retained_bytes >> 20,
                state.slot
            ),
            diagnose,
        ),
        Some(state) if state.lag >= LAG_MAX => (
            "connector-lagging",
            format!("is {} behind its database", roughly(state.lag)),
            diagnose,
        ),
        Some(state) if state.phase == ConnectorPhase::Streaming && !state.detail.is_empty() => (
            "connector-warns",
            format!("runs with a warning: {}", state.detail),
            diagnose,
        ),
        Some(_) => return,
    };
    findings
        .add(
            Severity::Warning,
            code,
            format!("connector {name} {problem}"),
        )
        .remedy(advice, command);
}

fn examine_service(findings: &mut Findings, survey: &ClusterSurvey, service: &ServiceDescription) {
    let (name, why) = (&service.service, service.error().unwrap_or_default());
    let info = about("service info", name, "");
    let lag = survey
        .lags
        .iter()
        .flatten()
        .find(|lag| lag.service() == Some(name.as_str()));
    match (
        service.health(),
        lag.and_then(|lag| lag.time).filter(|time| *time >= LAG_MAX),
    ) {
        (ServiceHealth::Down, _) => findings
            .add(
                Severity::Critical,
                "service-down",
                format!("service {name} is down: {why}"),
            )
            .remedy("start or repair an instance; its messages wait", info)
            .remedy(
                "or, if it is no longer used, delete it",
                about("service delete", name, ""),
            ),
        (ServiceHealth::Degraded, _) => findings
            .add(
                Severity::Warning,
                "service-degraded",
                format!("service {name} is degraded: {why}"),
            )
            .remedy("see which instances are unhealthy", info),
        (ServiceHealth::Ok, Some(time)) => findings
            .add(
                Severity::Warning,
                "service-lagging",
                format!(
                    "a message has waited for service {name} for {}",
                    roughly(time)
                ),
            )
            .remedy("see the logs of its instances, or start more", info),
        (ServiceHealth::Ok, None) => return,
    };
}
