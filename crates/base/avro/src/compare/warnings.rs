//! Schemas and changes that Avro accepts, although the reader gets wrong values or fails.

use std::collections::HashSet;

use crate::encode::Encoder;
use crate::json::excerpt;
use crate::limits::{AVRO_COMPARISON_STEPS_MAX, AVRO_DECIMAL_DIGITS_MAX, AVRO_FINDINGS_MAX};
use crate::types::{Field, Kind, Record, Type, TypeId, Types};

/// The reader's field that has a type. `None` for the whole value.
type Place<'a> = Option<(&'a Record, &'a Field)>;

pub(crate) fn warnings(reader: (&Types, TypeId), writer: (&Types, TypeId)) -> Vec<String> {
    let mut warnings = Vec::new();
    let mut defaults = Encoder::new(reader.0, 0);
    let mut visited = HashSet::new();
    let mut pending: Vec<(TypeId, TypeId, Place<'_>)> = vec![(reader.1, writer.1, None)];
    let mut steps = 0;
    while let Some((reader_id, writer_id, place)) = pending.pop() {
        if steps > AVRO_COMPARISON_STEPS_MAX {
            warnings
                .push("the schemas are too large to check all decimals and defaults".to_owned());
            break;
        }
        if !visited.insert((reader_id, writer_id)) {
            continue;
        }
        let reader_type = &reader.0[reader_id];
        let writer_type = &writer.0[writer_id];
        let pending_before = pending.len();
        match (&reader_type.kind, &writer_type.kind) {
            (_, Kind::Union(branches)) => {
                pending.extend(branches.iter().map(|&branch| (reader_id, branch, place)));
            }
            (Kind::Union(branches), written) => {
                let kinds = branches.iter().map(|&branch| &reader.0[branch].kind);
                steps += kinds.clone().map(name_count).sum::<usize>();
                let position = kinds.clone().position(|kind| is_counterpart(kind, written));
                pending.extend(position.map(|position| (branches[position], writer_id, place)));
            }
            (Kind::Array(read), Kind::Array(written)) | (Kind::Map(read), Kind::Map(written)) => {
                pending.push((*read, *written, place));
            }
            (Kind::Record(record), Kind::Record(written)) => {
                for field in record.fields.iter().rev() {
                    steps += 1 + field.aliases.len();
                    let place = Some((&**record, field));
                    if let Some(source) = written.sources(field).next() {
                        pending.push((field.type_id, source.type_id, place));
                    } else if warnings.len() < AVRO_FINDINGS_MAX
                        && !defaults.has_valid_default(field)
                    {
                        warnings.push(format!(
                            "the default of {} does not fit its type, so readers fail on data without this field; correct the default",
                            describe(place)
                        ));
                    }
                }
            }
            _ => {}
        }
        steps += pending.len() - pending_before;
        if let (Some(read), Some(written)) = (reader_type.decimal, writer_type.decimal)
            && read.scale != written.scale
            && warnings.len() < AVRO_FINDINGS_MAX
        {
            warnings.push(format!(
                "{} is a decimal with the scale {} for the writer and {} for the reader, so the reader gets wrong numbers; keep the scale, or add a new field",
                describe(place),
                written.scale,
                read.scale
            ));
        }
        if let (Some(read), Some(written)) =
            (reader_type.logical_type(), writer_type.logical_type())
            && read != written
            && warnings.len() < AVRO_FINDINGS_MAX
        {
            warnings.push(format!(
                "{} has the logical type {} for the writer and {} for the reader, and values are not converted; keep the logical type, or add a new field",
                describe(place),
                excerpt(written),
                excerpt(read)
            ));
        }
    }
    warnings
}

pub(crate) fn ignored_decimals(types: &Types) -> Vec<String> {
    let ignored = types
        .iter()
        .filter(|current| current.logical_type() == Some("decimal") && current.decimal.is_none());
    let describe = |current: &Type| {
        let attribute = |name| excerpt(current.property(name).unwrap_or("none"));
        format!(
            "the decimal with the precision {} and the scale {} is invalid, so it counts as {}; use bytes or a fixed type that is large enough, and numbers without quotes, with scale <= precision <= {AVRO_DECIMAL_DIGITS_MAX}",
            attribute("precision"),
            attribute("scale"),
            current.kind.keyword()
        )
    };
    ignored.take(AVRO_FINDINGS_MAX).map(describe).collect()
}

fn name_count(kind: &Kind) -> usize {
    1 + kind
        .declaration()
        .map_or(0, |declaration| declaration.aliases.len())
}

fn is_counterpart(reader: &Kind, writer: &Kind) -> bool {
    let declarations = reader.declaration().zip(writer.declaration());
    reader.is_same_kind(writer)
        && declarations.is_none_or(|(reader, writer)| reader.accepts(&writer.name))
}

fn describe(place: Place<'_>) -> String {
    match place {
        Some((record, field)) => format!(
            "the field {}.{}",
            record.declaration.name.full(),
            field.name
        ),
        None => "the value".to_owned(),
    }
}
