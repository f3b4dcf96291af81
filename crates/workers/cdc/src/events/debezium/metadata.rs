//! The fields of an event after its rows: `source`, `transaction`, `op` and the time of the capture.
//!
//! They are most of a small event, and have the same schema for all tables. So they become Avro directly, and not through JSON.

use flotilla_avro::write;
use flotilla_cdc_config::Operation;

use super::source::SourceWriter;
use super::transaction;
use crate::change::{CopyPlace, Origin};
use crate::events::code;
use crate::events::json::{write_integer, write_unsigned};

/// The time of the capture in each unit: its label in JSON, and the units in a millisecond.
const TIME_FIELDS: [(&str, i64); 3] = [
    (",\"ts_ms\":", 1),
    (",\"ts_us\":", 1000),
    (",\"ts_ns\":", 1_000_000),
];

pub(super) struct Metadata<'a> {
    pub(super) source: &'a SourceWriter,
    pub(super) origin: &'a Origin,
    pub(super) copied: Option<CopyPlace>,
    pub(super) has_transaction: bool,
    pub(super) operation: Operation,
}

impl Metadata<'_> {
    /// Writes each field after a comma.
    pub(super) fn write_json(&self, out: &mut Vec<u8>) {
        self.source.write_json(self.origin, self.copied, out);
        write_transaction(self.origin, self.has_transaction, out);
        out.extend_from_slice(b",\"op\":\"");
        out.extend_from_slice(code(self.operation).as_bytes());
        out.push(b'"');
        for (label, factor) in TIME_FIELDS {
            out.extend_from_slice(label.as_bytes());
            write_integer(self.origin.captured_at_ms.saturating_mul(factor), out);
        }
    }

    pub(super) fn write_avro(&self, out: &mut Vec<u8>) {
        let origin = self.origin;
        self.source.write_avro(origin, self.copied, out);
        write::optional(
            out,
            transaction_id(origin, self.has_transaction),
            |out, id| {
                write::string(out, &id);
                write::long(out, origin.order.cast_signed());
                write::long(out, origin.order_in_table.cast_signed());
            },
        );
        write::string(out, code(self.operation));
        for (_, factor) in TIME_FIELDS {
            let time = origin.captured_at_ms.saturating_mul(factor);
            write::optional(out, Some(time), write::long);
        }
    }
}

pub(super) fn write_transaction(origin: &Origin, is_included: bool, out: &mut Vec<u8>) {
    out.extend_from_slice(b",\"transaction\":");
    let Some(id) = transaction_id(origin, is_included) else {
        out.extend_from_slice(b"null");
        return;
    };
    out.extend_from_slice(b"{\"id\":\"");
    out.extend_from_slice(id.as_bytes());
    out.extend_from_slice(b"\",\"total_order\":");
    write_unsigned(origin.order, out);
    out.extend_from_slice(b",\"data_collection_order\":");
    write_unsigned(origin.order_in_table, out);
    out.push(b'}');
}

fn transaction_id(origin: &Origin, is_included: bool) -> Option<String> {
    if is_included {
        transaction::id(origin)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use flotilla_cdc_config::{AvroOptions, EventFormat, NameAdjustment};
    use flotilla_postgres::{Lsn, TransactionId};
    use proptest::option;
    use proptest::prelude::*;
    use proptest::sample::select;
    use serde_json::json;

    use super::super::framing::Framing;
    use super::super::{Frame, schema};
    use super::*;
    use crate::events::writer_test::settings;

    prop_compose! {
        fn origins()(
            lsn in 0..1_u64 << 63,
            previous_end in option::of(0..1_u64 << 63),
            transaction in any::<Option<u32>>(),
            times in any::<[i64; 2]>(),
            orders in any::<[u32; 2]>(),
        ) -> Origin {
            Origin {
                lsn: Lsn::new(lsn),
                previous_end: previous_end.map(Lsn::new),
                transaction: transaction.map(TransactionId),
                committed_at_micros: times[0] >> 12,
                captured_at_ms: times[1] >> 19,
                order: orders[0].into(),
                order_in_table: orders[1].into(),
            }
        }
    }

    proptest! {
        #[test]
        fn avro_equals_the_converted_json(
            origin in origins(),
            table in "[a-zä\"\\\\\n]{0,80}",
            operation in select(vec![Operation::Read, Operation::Insert, Operation::Truncate]),
            is_last_copied: Option<bool>,
            has_transaction: bool,
            null_is_default: bool,
        ) {
            let metadata = Metadata {
                source: &SourceWriter::new(&settings(EventFormat::Kbroker), "public", &table),
                origin: &origin,
                copied: is_last_copied.map(|is_last| CopyPlace { is_last, ..CopyPlace::default() }),
                has_transaction,
                operation,
            };
            let value = |framing: &Framing| {
                let mut rows = br#"{"before":null,"after":{"id":7}"#.to_vec();
                framing.finish(&mut rows, &metadata).unwrap()
            };
            let id = json!({"type": "int32", "optional": false, "field": "id"});
            let options = AvroOptions { has_metadata: true, null_is_default, schema_names: NameAdjustment::Underscore };
            let avro = Framing::avro(&schema::envelope("orders", &[id]), options);
            let json = Framing::Json(Frame::new(None::<&str>));

            prop_assert_eq!(value(&avro), avro.around(&value(&json)).unwrap());
        }
    }
}
