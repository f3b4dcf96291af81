//! The changes of applying a topics file, as text and as JSON.

use std::fmt;

use flotilla_client::admin::{QuotaChanges, RuleChanges, WorkChange};
use flotilla_client::{Admin, AppliedManifest, FieldChange, TopicChange, TopicChangeKind};
use serde_json::{Value, json};

use super::subject_changes::SubjectChanges;
use crate::error::CommandError;
use crate::output::one_line;
use crate::{Output, factor_warning, order_warning};

/// The response of the cluster to a topics file.
pub(super) struct Changes {
    pub(super) manifest: AppliedManifest,
    pub(super) quotas: QuotaChanges,
    pub(super) rules: RuleChanges,
    pub(super) subjects: SubjectChanges,
}

/// The number of topics, subscriptions, connectors, quotas, rules and subjects for each kind of change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) created: usize,
    pub(super) updated: usize,
    pub(super) deleted: usize,
    pub(super) unchanged: usize,
}

impl Counts {
    pub(super) fn of(changes: &Changes) -> Self {
        let (applied, quotas) = (&changes.manifest, &changes.quotas);
        let count = |kind| {
            let topics = applied.changes.iter().map(|change| change.kind);
            let subscriptions = applied.subscription_changes.iter();
            let work = subscriptions.chain(&applied.connector_changes);
            let kinds = topics.chain(work.map(|change| change.kind));
            let kinds = kinds.chain(quotas.changes.iter().map(|change| change.kind));
            let kinds = kinds.chain(changes.subjects.changes.iter().map(|change| change.kind));
            let kinds = kinds.chain(rule_changes(&changes.rules).map(|(kind, _)| kind));
            kinds.filter(|found| *found == kind).count()
        };
        Self {
            created: count(TopicChangeKind::Create),
            updated: count(TopicChangeKind::Update),
            deleted: count(TopicChangeKind::Delete),
            unchanged: applied.unchanged as usize
                + applied.unchanged_subscriptions as usize
                + applied.unchanged_connectors as usize
                + quotas.unchanged as usize
                + changes.rules.unchanged as usize
                + changes.subjects.unchanged,
        }
    }

    pub(super) fn has_changes(self) -> bool {
        self.created + self.updated + self.deleted > 0
    }
}

/// Prints the planned changes.
pub(super) fn print(all: &Changes, output: &mut Output) -> Result<(), CommandError> {
    for change in &all.subjects.changes {
        let name = format_args!("subject {}", change.subject.name);
        print_change(change.kind, name, &change.fields, output)?;
    }
    let plan = &all.manifest;
    for change in &plan.changes {
        print_change(change.kind, &change.topic, &change.fields, output)?;
    }
    for (what, changes) in [
        ("subscription", &plan.subscription_changes),
        ("connector", &plan.connector_changes),
    ] {
        for change in changes {
            let name = format_args!("{what} {}", change.name);
            print_change(change.kind, name, &change.fields, output)?;
        }
    }
    for change in &all.quotas.changes {
        let name = format_args!("quota of {}", change.principal);
        print_change(change.kind, name, &change.fields, output)?;
    }
    for (kind, rule) in rule_changes(&all.rules) {
        print_change(kind, format_args!("rule {rule}"), &[], output)?;
    }
    for topic in &plan.protected {
        output.line(format_args!("= keep {topic}, which is protected"))?;
    }
    let Counts {
        created,
        updated,
        deleted,
        unchanged,
    } = Counts::of(all);
    output.line(format_args!(
        "{created} to create, {updated} to update, {deleted} to delete, {unchanged} unchanged"
    ))
}

/// Warns of replication factors that are even or become smaller, of added partitions, of quotas that limit nobody, and of the
/// effects of changed rules.
pub(super) async fn warn(all: &Changes, admin: &Admin, output: &mut Output) {
    super::rule_warnings::warn(&all.rules, admin, output).await;
    for change in &all.quotas.changes {
        if let Some(warning) = &change.warning {
            output.note(format_args!(
                "warning: quota of {}: {warning}",
                change.principal
            ));
        }
    }
    let plan = &all.manifest;
    let number = |text: &Option<String>| text.as_ref()?.parse().ok();
    for change in &plan.changes {
        let factor = change
            .fields
            .iter()
            .find(|field| field.name == "replication_factor");
        if let Some(field) = factor
            && let Some(after) = number(&field.after)
        {
            factor_warning::note(&change.topic, number(&field.before), after, output);
        }
        let partitions = change
            .fields
            .iter()
            .find(|field| field.name == "partitions");
        if let Some(field) = partitions
            && field.before.is_some()
            && let Some(after) = number(&field.after)
            && let Err(error) = order_warning::note(&change.topic, after, admin, output).await
        {
            output.note(format_args!(
                "warning: cannot check whether the subscriptions of topic {} keep their order: {error}",
                change.topic
            ));
        }
    }
}

fn rule_changes(rules: &RuleChanges) -> impl Iterator<Item = (TopicChangeKind, &String)> {
    let granted = rules
        .granted
        .iter()
        .map(|rule| (TopicChangeKind::Create, rule));
    let revoked = rules
        .revoked
        .iter()
        .map(|rule| (TopicChangeKind::Delete, rule));
    granted.chain(revoked)
}

fn print_change(
    kind: TopicChangeKind,
    name: impl fmt::Display,
    fields: &[FieldChange],
    output: &mut Output,
) -> Result<(), CommandError> {
    let (mark, verb) = match kind {
        TopicChangeKind::Create => ('+', "create"),
        TopicChangeKind::Update => ('~', "update"),
        TopicChangeKind::Delete => ('-', "delete"),
    };
    output.line(format_args!("{mark} {verb} {name}"))?;
    if kind != TopicChangeKind::Delete {
        for field in fields {
            output.line(one_line(&format!("    {}", Field(field))))?;
        }
    }
    Ok(())
}

/// Prints the completed changes.
pub(super) fn print_done(applied: &Changes, output: &mut Output) -> Result<(), CommandError> {
    let Counts {
        created,
        updated,
        deleted,
        unchanged,
    } = Counts::of(applied);
    output.line(format_args!(
        "{created} created, {updated} updated, {deleted} deleted, {unchanged} unchanged"
    ))
}

pub(super) fn to_json(all: &Changes, is_applied: bool) -> Value {
    let (plan, counts) = (&all.manifest, Counts::of(all));
    let quotas = all.quotas.changes.iter().map(|change| {
        json!({
            "principal": change.principal,
            "kind": kind_text(change.kind),
            "fields": fields_json(&change.fields),
        })
    });
    let rules = rule_changes(&all.rules)
        .map(|(kind, rule)| json!({ "rule": rule, "kind": kind_text(kind) }));
    let subjects = all.subjects.changes.iter().map(|change| {
        json!({
            "subject": change.subject.name.as_str(),
            "kind": kind_text(change.kind),
            "fields": fields_json(&change.fields),
        })
    });
    let changes: Vec<_> = plan.changes.iter().map(change_json).collect();
    let subscriptions = work_json("subscription", &plan.subscription_changes);
    let connectors = work_json("connector", &plan.connector_changes);
    let protected: Vec<_> = plan.protected.iter().map(|name| name.as_str()).collect();
    json!({
        "applied": is_applied,
        "changes": changes,
        "subscription_changes": subscriptions,
        "connector_changes": connectors,
        "quota_changes": quotas.collect::<Vec<_>>(),
        "rule_changes": rules.collect::<Vec<_>>(),
        "subject_changes": subjects.collect::<Vec<_>>(),
        "created": counts.created,
        "updated": counts.updated,
        "deleted": counts.deleted,
        "unchanged": counts.unchanged,
        "protected": protected,
        "etag": plan.etag,
    })
}

fn change_json(change: &TopicChange) -> Value {
    json!({
        "topic": change.topic.as_str(),
        "kind": kind_text(change.kind),
        "fields": fields_json(&change.fields),
    })
}

fn work_json(what: &str, changes: &[WorkChange]) -> Vec<Value> {
    let changes = changes.iter().map(|change| {
        json!({
            what: change.name.as_str(),
            "kind": kind_text(change.kind),
            "fields": fields_json(&change.fields),
        })
    });
    changes.collect()
}

fn kind_text(kind: TopicChangeKind) -> &'static str {
    match kind {
        TopicChangeKind::Create => "create",
        TopicChangeKind::Update => "update",
        TopicChangeKind::Delete => "delete",
    }
}

fn fields_json(fields: &[FieldChange]) -> Vec<Value> {
    let fields = fields.iter();
    fields
        .map(|field| json!({ "name": field.name, "before": field.before, "after": field.after }))
        .collect()
}

/// One change in one line.
struct Field<'a>(&'a FieldChange);

impl fmt::Display for Field<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FieldChange {
            name,
            before,
            after,
        } = self.0;
        let show = |value: &Option<String>| value.clone().unwrap_or_else(|| "(none)".to_owned());
        match before {
            None => write!(f, "{name}: {}", show(after)),
            Some(_) => write!(f, "{name}: {} -> {}", show(before), show(after)),
        }
    }
}

#[cfg(test)]
mod tests {
    use flotilla_client::TopicName;

    use super::*;
    use crate::output::Captured;

    fn change(topic: &str, kind: TopicChangeKind, fields: &[[&str; 3]]) -> TopicChange {
        let some = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let fields = fields.iter().map(|[name, before, after]| FieldChange {
            name: (*name).to_owned(),
            before: some(before),
            after: some(after),
        });
        TopicChange {
            topic: TopicName::parse(topic).unwrap(),
            kind,
            fields: fields.collect(),
        }
    }

    fn plan() -> Changes {
        let create = [["partitions", "", "3"]];
        let update = [
            ["retention_ms", "604800000", "-1"],
            ["schema", "version 1", "version 2"],
        ];
        let manifest = AppliedManifest {
            changes: vec![
                change("a", TopicChangeKind::Create, &create),
                change("b", TopicChangeKind::Update, &update),
                change("c", TopicChangeKind::Delete, &[["partitions", "1", ""]]),
            ],
            etag: "9".to_owned(),
            unchanged: 4,
            protected: vec![TopicName::parse("d").unwrap()],
            subscription_changes: Vec::new(),
            unchanged_subscriptions: 0,
            connector_changes: Vec::new(),
            unchanged_connectors: 0,
        };
        let quotas = QuotaChanges::default();
        Changes {
            manifest,
            quotas,
            rules: RuleChanges::default(),
            subjects: SubjectChanges::default(),
        }
    }

    #[test]
    fn plan_lists_the_change_of_each_topic() {
        let (mut output, captured) = Captured::new();
        print(&plan(), &mut output).unwrap();
        print_done(&plan(), &mut output).unwrap();
        assert_eq!(
            captured.data(),
            "+ create a\n\
             \x20   partitions: 3\n\
             ~ update b\n\
             \x20   retention_ms: 604800000 -> -1\n\
             \x20   schema: version 1 -> version 2\n\
             - delete c\n\
             = keep d, which is protected\n\
             1 to create, 1 to update, 1 to delete, 4 unchanged\n\
             1 created, 1 updated, 1 deleted, 4 unchanged\n"
        );
    }

    #[test]
    fn json_plan_has_changes_and_counts() {
        let printed = to_json(&plan(), false);
        assert_eq!(printed["applied"], false);
        assert_eq!(printed["changes"][1]["kind"], "update");
        let schema = json!({ "name": "schema", "before": "version 1", "after": "version 2" });
        assert_eq!(printed["changes"][1]["fields"][1], schema);
        assert_eq!(
            (&printed["deleted"], &printed["unchanged"]),
            (&json!(1), &json!(4))
        );
        assert_eq!(
            (&printed["protected"], &printed["etag"]),
            (&json!(["d"]), &json!("9"))
        );
    }
}
