//! Reads the transformations, their predicates and the converters as a [`Chain`].

use super::options::Options;
use super::{Transform, TransformKind, actions, list, rows};
use crate::chain::{Action, Chain, Condition, Edit, Predicate, Side, Step};
use crate::expressions::Case;
use crate::reader::Reader;
use crate::{EventFormat, converters};

/// The fields of an event before any transformation.
const ENVELOPE: [&str; 9] = [
    "after",
    "before",
    "op",
    "source",
    "transaction",
    "ts_ms",
    "ts_ns",
    "ts_us",
    "unchanged",
];

/// Whether events have to pass a [`Chain`]. Without one, the writers of events rename topics and extract rows by themselves,
/// which is several times as fast.
pub(crate) fn needs_chain(reader: &Reader) -> bool {
    let needs = |transform: &Transform| match transform.kind {
        TransformKind::Chained(_) => true,
        TransformKind::RegexRouter | TransformKind::NewRecordState => {
            let predicate = format!("{}predicate", transform.prefix());
            reader.given(&predicate).is_some()
        }
        TransformKind::EventRouter | TransformKind::Other => false,
    };
    list(reader).iter().any(needs)
        || converters::has_avro(reader)
        || (converters::has_plain(reader) && !has_outbox(reader))
}

fn has_outbox(reader: &Reader) -> bool {
    let is_short = reader.given("outbox");
    is_short.is_some_and(|flag| flag.eq_ignore_ascii_case("true")) || has_router(reader)
}

fn has_router(reader: &Reader) -> bool {
    let is_router = |transform: &Transform| transform.kind == TransformKind::EventRouter;
    list(reader).iter().any(is_router)
}

pub(crate) fn read_chain(reader: &mut Reader, format: &EventFormat) -> Option<Chain> {
    if !needs_chain(reader) {
        return None;
    }
    let transforms = list(reader);
    let mut steps: Vec<_> = transforms
        .iter()
        .filter_map(|transform| read_step(reader, transform))
        .collect();
    let has_outbox = has_outbox(reader);
    if has_outbox && !has_router(reader) {
        // Without a chain, such a router leaves the topics of the outbox alone. They must not change unnoticed.
        if steps
            .iter()
            .any(|step| matches!(step.action, Action::Rename(_)))
        {
            let message = "has no place among these transformations: name an `EventRouter` in `transforms` instead";
            reader.error("outbox", message);
        }
        let router = Step {
            name: "outbox".to_owned(),
            action: Action::Outbox,
            condition: None,
            null_is_default: true,
        };
        steps.insert(0, router);
    }
    warn_of_unreached_columns(reader, &steps);
    let (converters, outbox_converters) = converters::read_all(reader, format, has_outbox);
    let chain = Chain {
        steps,
        converters,
        outbox_converters,
    };
    converters::warn_without_bytes(reader, &chain);
    Some(chain)
}

fn read_step(reader: &mut Reader, transform: &Transform) -> Option<Step> {
    let prefix = transform.prefix();
    let mut options = Options { reader, prefix };
    let condition = match transform.kind {
        // Its predicate selects the outboxes.
        TransformKind::EventRouter => Some(None),
        _ => read_condition(&mut options),
    };
    let action = match transform.kind {
        TransformKind::Chained(class) => actions::read(class, &mut options)?,
        TransformKind::EventRouter => Action::Outbox,
        TransformKind::NewRecordState => Action::Rows(rows::read_of(options.reader, transform)),
        TransformKind::RegexRouter => Action::Rename(actions::read_renaming(
            &mut options,
            "regex",
            "replacement",
        )?),
        TransformKind::Other => return None,
    };
    if matches!((&action, &condition), (Action::Filter, Some(None))) {
        let property = options.property("predicate");
        options
            .reader
            .warn(property, "is not set, so the filter drops all events");
    }
    Some(Step {
        name: transform.name.clone(),
        action,
        condition: condition?,
        null_is_default: options.flag("replace.null.with.default").unwrap_or(true),
    })
}

/// `Some(None)` if the transformation has no predicate.
fn read_condition(options: &mut Options<'_>) -> Option<Option<Condition>> {
    if !options.is_given("predicate") {
        if options.is_given("negate") {
            options.error("negate", "needs a `predicate`");
        }
        return Some(None);
    }
    let is_negated = options.flag("negate").unwrap_or(false);
    let name = options.text("predicate")?;
    let has_list = options.reader.known("predicates").is_some();
    let is_pending = !has_list && options.reader.given("predicates").is_some();
    if !is_pending && !options.reader.list("predicates").contains(&name) {
        options.error(
            "predicate",
            format!("`predicates` does not contain `{name}`"),
        );
        return None;
    }
    let predicate = read_predicate(&mut Options {
        reader: options.reader,
        prefix: format!("predicates.{name}."),
    })?;
    Some(Some(Condition {
        predicate,
        is_negated,
    }))
}

fn read_predicate(options: &mut Options<'_>) -> Option<Predicate> {
    let class = options.required("type")?;
    match class.rsplit('.').next() {
        Some("HasHeaderKey") => options.required("name").map(Predicate::HasHeaderKey),
        Some("RecordIsTombstone") => Some(Predicate::RecordIsTombstone),
        Some("TopicNameMatches") => {
            let pattern = options.required("pattern")?;
            let expression = options.reader.compiler.whole(&pattern, Case::Sensitive);
            let expression = expression.map_err(|message| options.error("pattern", message));
            expression.ok().map(Predicate::TopicNameMatches)
        }
        _ => {
            let supported = "TopicNameMatches, HasHeaderKey and RecordIsTombstone are";
            options.error("type", format!("`{class}` is not supported. {supported}"));
            None
        }
    }
}

/// A transformation sees only the outermost fields. One that is meant to hide a column of the envelope hides nothing.
fn warn_of_unreached_columns(reader: &mut Reader, steps: &[Step]) {
    for step in steps {
        let (option, mut fields) = match &step.action {
            Action::Edit(Side::Value, Edit::Mask { fields, .. }) => ("fields", fields.iter()),
            Action::Edit(Side::Value, Edit::Replace(fields)) => ("exclude", fields.excluded.iter()),
            Action::Edit(Side::Value, _) | Action::Rows(_) | Action::Outbox => return,
            _ => continue,
        };
        if let Some(field) = fields.find(|field| !ENVELOPE.contains(&field.as_str())) {
            let message = format!(
                "`{field}` is not a field of the envelope, so no column is hidden: put `ExtractNewRecordState` before this \
                 transformation, or set `column.exclude.list`"
            );
            reader.warn(format!("transforms.{}.{option}", step.name), message);
        }
    }
}
