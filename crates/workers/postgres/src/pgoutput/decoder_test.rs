//! Encodes messages as PostgreSQL does, and decodes them again.

use bytes::{BufMut, Bytes};
use proptest::prelude::*;

use super::decoder::POSTGRES_EPOCH_MICROS;
use super::{
    Begin, Column, Commit, DecodeError, LogicalMessage, Message, OldRow, Relation, RelationId,
    ReplicaIdentity, decode,
};
use crate::{Lsn, Row, TransactionId, Value};

fn encode(message: &Message) -> Bytes {
    let mut bytes = Vec::new();
    match message {
        Message::Begin(begin) => {
            bytes.put_u8(b'B');
            bytes.put_u64(begin.commit.get());
            bytes.put_i64(begin.committed_at_micros - POSTGRES_EPOCH_MICROS);
            bytes.put_u32(begin.transaction.0);
        }
        Message::Commit(commit) => {
            bytes.put_slice(b"C\0");
            bytes.put_u64(commit.commit.get());
            bytes.put_u64(commit.end.get());
            bytes.put_i64(commit.committed_at_micros - POSTGRES_EPOCH_MICROS);
        }
        Message::Origin { lsn, name } => {
            bytes.put_u8(b'O');
            bytes.put_u64(lsn.get());
            put_text(&mut bytes, name);
        }
        Message::Relation(relation) => put_relation(&mut bytes, relation),
        Message::Type { id, schema, name } => {
            bytes.put_u8(b'Y');
            bytes.put_u32(*id);
            put_text(&mut bytes, schema);
            put_text(&mut bytes, name);
        }
        Message::Insert { relation, new } => {
            bytes.put_u8(b'I');
            bytes.put_u32(relation.0);
            put_row(&mut bytes, b'N', new);
        }
        Message::Update { relation, old, new } => {
            bytes.put_u8(b'U');
            bytes.put_u32(relation.0);
            if let Some(old) = old {
                put_old(&mut bytes, old);
            }
            put_row(&mut bytes, b'N', new);
        }
        Message::Delete { relation, old } => {
            bytes.put_u8(b'D');
            bytes.put_u32(relation.0);
            put_old(&mut bytes, old);
        }
        Message::Truncate { relations } => {
            bytes.put_u8(b'T');
            bytes.put_u32(relations.len() as u32);
            bytes.put_u8(0);
            relations
                .iter()
                .for_each(|relation| bytes.put_u32(relation.0));
        }
        Message::Logical(message) => {
            bytes.put_slice(&[b'M', u8::from(message.is_transactional)]);
            bytes.put_u64(message.lsn.get());
            put_text(&mut bytes, &message.prefix);
            bytes.put_u32(message.content.len() as u32);
            bytes.put_slice(&message.content);
        }
    }
    bytes.into()
}

fn put_text(bytes: &mut Vec<u8>, text: &str) {
    bytes.put_slice(text.as_bytes());
    bytes.put_u8(0);
}

fn put_old(bytes: &mut Vec<u8>, old: &OldRow) {
    match old {
        OldRow::Key(row) => put_row(bytes, b'K', row),
        OldRow::Full(row) => put_row(bytes, b'O', row),
    }
}

fn put_row(bytes: &mut Vec<u8>, tag: u8, row: &Row) {
    bytes.put_u8(tag);
    bytes.put_u16(row.0.len() as u16);
    for value in &row.0 {
        match value {
            Value::Null => bytes.put_u8(b'n'),
            Value::Unchanged => bytes.put_u8(b'u'),
            Value::Text(text) => {
                bytes.put_u8(b't');
                bytes.put_u32(text.len() as u32);
                bytes.put_slice(text);
            }
        }
    }
}

fn put_relation(bytes: &mut Vec<u8>, relation: &Relation) {
    bytes.put_u8(b'R');
    bytes.put_u32(relation.id.0);
    put_text(bytes, &relation.schema);
    put_text(bytes, &relation.name);
    bytes.put_u8(match relation.replica_identity {
        ReplicaIdentity::Default => b'd',
        ReplicaIdentity::Nothing => b'n',
        ReplicaIdentity::Full => b'f',
        ReplicaIdentity::Index => b'i',
    });
    bytes.put_u16(relation.columns.len() as u16);
    for column in &relation.columns {
        bytes.put_u8(column.is_key.into());
        put_text(bytes, &column.name);
        bytes.put_u32(column.type_id);
        bytes.put_i32(column.type_modifier);
    }
}

fn rows() -> impl Strategy<Value = Row> {
    let value = prop_oneof![
        Just(Value::Null),
        Just(Value::Unchanged),
        "[a-zé]{0,9}".prop_map(|text| Value::Text(text.into())),
    ];
    prop::collection::vec(value, 0..6).prop_map(Row)
}

fn old_rows() -> impl Strategy<Value = OldRow> {
    prop_oneof![rows().prop_map(OldRow::Key), rows().prop_map(OldRow::Full)]
}

fn relations() -> impl Strategy<Value = Relation> {
    let column = ("[a-z ]{1,9}", any::<bool>(), any::<u32>(), any::<i32>());
    let column = column.prop_map(|(name, is_key, type_id, type_modifier)| Column {
        name,
        is_key,
        type_id,
        type_modifier,
    });
    let identity = prop::sample::select(vec![
        ReplicaIdentity::Default,
        ReplicaIdentity::Nothing,
        ReplicaIdentity::Full,
        ReplicaIdentity::Index,
    ]);
    let columns = prop::collection::vec(column, 0..5);
    let parts = (any::<u32>(), "[a-z]{1,9}", "[a-zß]{1,9}", identity, columns);
    parts.prop_map(|(id, schema, name, replica_identity, columns)| Relation {
        id: RelationId(id),
        schema,
        name,
        replica_identity,
        columns,
    })
}

fn messages() -> impl Strategy<Value = Message> {
    let lsn = || any::<u64>().prop_map(Lsn::new);
    let micros = || 0..4_000_000_000_000_000_i64;
    let id = || any::<u32>().prop_map(RelationId);
    prop_oneof![
        (lsn(), micros(), any::<u32>()).prop_map(|(commit, committed_at_micros, transaction)| {
            Message::Begin(Begin {
                commit,
                committed_at_micros,
                transaction: TransactionId(transaction),
            })
        }),
        (lsn(), lsn(), micros()).prop_map(|(commit, end, committed_at_micros)| {
            Message::Commit(Commit {
                commit,
                end,
                committed_at_micros,
            })
        }),
        (lsn(), "[a-z]{0,9}").prop_map(|(lsn, name)| Message::Origin { lsn, name }),
        relations().prop_map(Message::Relation),
        (any::<u32>(), "[a-z]{1,9}", "[a-z]{1,9}").prop_map(|(id, schema, name)| Message::Type {
            id,
            schema,
            name
        }),
        (id(), rows()).prop_map(|(relation, new)| Message::Insert { relation, new }),
        (id(), prop::option::of(old_rows()), rows())
            .prop_map(|(relation, old, new)| { Message::Update { relation, old, new } }),
        (id(), old_rows()).prop_map(|(relation, old)| Message::Delete { relation, old }),
        prop::collection::vec(id(), 0..4).prop_map(|relations| Message::Truncate { relations }),
        (any::<bool>(), lsn(), "[a-z]{0,9}", any::<[u8; 7]>()).prop_map(
            |(is_transactional, lsn, prefix, content)| {
                Message::Logical(LogicalMessage {
                    is_transactional,
                    lsn,
                    prefix,
                    content: content.to_vec().into(),
                })
            }
        ),
    ]
}

proptest! {
    #[test]
    fn messages_round_trip(message in messages()) {
        prop_assert_eq!(decode(encode(&message)), Ok(message));
    }

    #[test]
    fn an_incomplete_message_is_an_error(message in messages(), cut in any::<prop::sample::Index>()) {
        let bytes = encode(&message);
        let cut = cut.index(bytes.len());
        prop_assert!(decode(bytes.slice(..cut)).is_err());
    }

    #[test]
    fn arbitrary_bytes_cause_no_panic(bytes in prop::collection::vec(any::<u8>(), 0..60)) {
        let _ = decode(bytes.into());
    }
}

#[test]
fn error_names_the_unknown_tag() {
    let error = decode(Bytes::from_static(b"S\0\0\0\0")).unwrap_err();
    let expected = DecodeError::Unknown {
        what: "kind of message",
        found: 'S',
    };
    assert_eq!(error, expected);
}
