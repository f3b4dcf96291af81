//! `transforms`: the transformations of Kafka Connect that are supported.

mod actions;
mod class;
mod options;
mod rows;
mod steps;

use self::class::Class;
pub(crate) use self::rows::read as read_rows;
use self::steps::needs_chain;
pub(crate) use self::steps::read_chain;
use crate::expressions::Case;
use crate::limits::CONNECTOR_TRANSFORMS_MAX;
use crate::property::{Property, Support};
use crate::reader::Reader;
use crate::{Renaming, properties};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Transform {
    pub(crate) name: String,
    pub(crate) kind: TransformKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransformKind {
    EventRouter,
    RegexRouter,
    /// `ExtractNewRecordState`.
    NewRecordState,
    Chained(Class),
    Other,
}

impl Transform {
    /// The beginning of the names of its properties.
    pub(crate) fn prefix(&self) -> String {
        format!("transforms.{}.", self.name)
    }
}

/// The transformations in their order.
pub(crate) fn list(reader: &Reader) -> Vec<Transform> {
    let names = reader.list("transforms").into_iter();
    // More are refused.
    let count_max = match reader.is_lenient() {
        true => usize::MAX,
        false => CONNECTOR_TRANSFORMS_MAX,
    };
    let transforms = names.take(count_max).map(|name| {
        let class = reader
            .given(&format!("transforms.{name}.type"))
            .unwrap_or_default();
        let kind = match class.rsplit('.').next() {
            Some("EventRouter") => TransformKind::EventRouter,
            Some("RegexRouter") => TransformKind::RegexRouter,
            Some("ExtractNewRecordState") => TransformKind::NewRecordState,
            _ => Class::of(class).map_or(TransformKind::Other, TransformKind::Chained),
        };
        Transform { name, kind }
    });
    transforms.collect()
}

/// The transformations of the type `RegexRouter`, or only those after another one. None if they are steps of a chain.
pub(crate) fn read_renaming(reader: &mut Reader, after: Option<&Transform>) -> Vec<Renaming> {
    if needs_chain(reader) {
        return Vec::new();
    }
    let transforms = list(reader);
    let start = after.and_then(|after| transforms.iter().position(|transform| transform == after));
    let later = transforms.iter().skip(start.map_or(0, |start| start + 1));
    let routers: Vec<_> = later
        .filter(|transform| transform.kind == TransformKind::RegexRouter)
        .collect();
    routers
        .into_iter()
        .filter_map(|transform| read_router(reader, transform))
        .collect()
}

fn read_router(reader: &mut Reader, transform: &Transform) -> Option<Renaming> {
    let prefix = transform.prefix();
    actions::read_renaming(
        &mut options::Options { reader, prefix },
        "regex",
        "replacement",
    )
}

/// Reads a regular expression and the text that replaces what it matches.
pub(crate) fn read_renaming_of(
    reader: &mut Reader,
    regex: &str,
    replacement: &str,
) -> Option<Renaming> {
    let expression = reader.known_or_default(regex)?;
    let expression = reader.compiler.whole(&expression, Case::Sensitive);
    let expression = expression
        .map_err(|message| reader.error(regex, message))
        .ok()?;
    let text = reader.known_or_default(replacement)?;
    let text = reader.compiler.replacement(&text, &expression);
    let text = text
        .map_err(|message| reader.error(replacement, message))
        .ok()?;
    Some(Renaming {
        expression,
        replacement: text,
    })
}

/// Says which transformations and which of their options are not supported.
pub(crate) fn check(reader: &mut Reader) {
    let transforms = list(reader);
    for transform in &transforms {
        let name = format!("{}type", transform.prefix());
        let class = reader.given(&name).map(str::to_owned);
        match (class, transform.kind) {
            (None, _) => reader.error(name, "is required"),
            (Some(class), TransformKind::Other) => reader.error(name, Class::refusal(&class)),
            (Some(_), _) => {}
        }
    }
    for name in reader.names() {
        let rest = name.strip_prefix("transforms.");
        let Some((transform, option)) = rest.and_then(|rest| rest.split_once('.')) else {
            continue;
        };
        match transforms.iter().find(|known| known.name == transform) {
            None => {
                let message =
                    format!("has no effect, because `transforms` does not contain `{transform}`");
                reader.warn(&name, message);
            }
            Some(_) if option == "type" => {}
            Some(transform) => check_transform_option(reader, &name, option, transform.kind),
        }
    }
}

fn check_transform_option(reader: &mut Reader, name: &str, option: &str, kind: TransformKind) {
    match (kind, option) {
        (TransformKind::RegexRouter | TransformKind::NewRecordState, "negate")
            if !needs_chain(reader) =>
        {
            reader.error(name, "needs a `predicate`");
        }
        (TransformKind::Other, _)
        | (TransformKind::RegexRouter, "regex" | "replacement")
        | (_, "predicate" | "negate") => {}
        (TransformKind::NewRecordState, "route.by.field" | "drop.fields.header.name") => {
            reader.error(name, "is not supported");
        }
        (TransformKind::NewRecordState, "replace.null.with.default") if needs_chain(reader) => {}
        (TransformKind::Chained(class), _) if class.options().contains(&option) => {}
        (TransformKind::Chained(class), _) => {
            let message = unknown(reader, option, class.options().iter().copied());
            reader.warn(name, message);
        }
        (TransformKind::RegexRouter, _) => reader.warn(name, "is unknown and has no effect"),
        (TransformKind::EventRouter, _) => {
            check_option(reader, name, option, properties::OUTBOX_OPTIONS)
        }
        (TransformKind::NewRecordState, _) => {
            check_option(reader, name, option, properties::ROW_OPTIONS)
        }
    }
}

/// Warns about an option that is unknown or has no effect.
pub(crate) fn check_option(
    reader: &mut Reader,
    name: &str,
    option: &str,
    options: &'static [Property],
) {
    let message = match options.iter().find(|known| known.name == option) {
        Some(known)
            if known.support == Support::Ignored && reader.given(name) != known.default() =>
        {
            format!("has no effect. {}", known.documentation)
        }
        Some(_) => return,
        None => unknown(reader, option, options.iter().map(|known| known.name)),
    };
    reader.warn(name, message);
}

fn unknown(
    reader: &mut Reader,
    option: &str,
    known: impl Iterator<Item = &'static str> + Clone,
) -> String {
    match reader.suggest(option, known) {
        Some(nearest) => format!("is unknown and has no effect; did you mean `{nearest}`?"),
        None => "is unknown and has no effect".to_owned(),
    }
}
