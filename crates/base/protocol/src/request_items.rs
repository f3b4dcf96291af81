//! Counts the items of an encoded request. An empty item takes two bytes on the wire, so a request within the size limit could
//! need a gigabyte when it is decoded, before any handler has seen it.

use std::any::type_name;
use std::collections::{HashMap, HashSet};
use std::sync::LazyLock;

use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FileDescriptorSet};

use crate::limits::{GRPC_REQUEST_INNER_ITEMS_MAX, GRPC_REQUEST_ITEMS_MAX};
use crate::v1::FILE_DESCRIPTOR_SET;

const ITEM_BYTES_MIN: usize = 2;
/// The prefixes of the public messages in Rust and in the descriptors.
const RUST_PREFIX: &str = "flotilla_protocol::v1::";
const PROTO_PREFIX: &str = ".flotilla.v1";

static SHAPES: LazyLock<Shapes> = LazyLock::new(Shapes::read);

/// The public messages, by their full names. None of them contains itself.
#[derive(Default)]
struct Shapes {
    fields: HashMap<String, Vec<Field>>,
    requests: HashSet<String>,
}

struct Field {
    number: u32,
    is_repeated: bool,
    /// `None` unless it is a message.
    message: Option<String>,
}

#[derive(Default)]
struct Count {
    outer: usize,
    inner: usize,
}

/// Fails if `M` is a request of the public API, and has too many items. Malformed bytes are left to the decoder.
pub(crate) fn check<M>(encoded: &[u8]) -> Result<(), String> {
    if encoded.len() <= GRPC_REQUEST_ITEMS_MAX * ITEM_BYTES_MIN {
        return Ok(());
    }
    let name = type_name::<M>().strip_prefix(RUST_PREFIX);
    let name = name.map(|name| format!("{PROTO_PREFIX}.{name}"));
    let mut count = Count::default();
    if let Some(name) = name.filter(|name| SHAPES.requests.contains(name)) {
        count.add(&name, encoded, 0);
    }
    count.excess().map_or(Ok(()), |(lists, max)| {
        Err(format!(
            "its {lists} have more than {max} items, which is the limit: send several requests"
        ))
    })
}

impl Count {
    /// `depth` is the number of lists around the message. `None` if the counting has ended early.
    fn add(&mut self, message: &str, mut encoded: &[u8], depth: usize) -> Option<()> {
        let fields = SHAPES.fields.get(message).map_or(&[][..], Vec::as_slice);
        while !encoded.is_empty() && self.excess().is_none() {
            let (number, wire_type) = decode_key(&mut encoded).ok()?;
            let field = fields.iter().find(|field| field.number == number);
            // A number takes at most eight times its encoded size.
            let Some(field) = field.filter(|_| wire_type == WireType::LengthDelimited) else {
                skip_field(wire_type, number, &mut encoded, DecodeContext::default()).ok()?;
                continue;
            };
            let length = usize::try_from(decode_varint(&mut encoded).ok()?).ok()?;
            let content;
            (content, encoded) = encoded.split_at_checked(length)?;
            match (field.is_repeated, depth) {
                (false, _) => {}
                (true, 0) => self.outer += 1,
                (true, _) => self.inner += 1,
            }
            if let Some(inner) = &field.message {
                self.add(inner, content, depth + usize::from(field.is_repeated))?;
            }
        }
        Some(())
    }

    fn excess(&self) -> Option<(&'static str, usize)> {
        if self.outer > GRPC_REQUEST_ITEMS_MAX {
            return Some(("lists", GRPC_REQUEST_ITEMS_MAX));
        }
        (self.inner > GRPC_REQUEST_INNER_ITEMS_MAX)
            .then_some(("inner lists", GRPC_REQUEST_INNER_ITEMS_MAX))
    }
}

impl Shapes {
    fn read() -> Self {
        let files = FileDescriptorSet::decode(FILE_DESCRIPTOR_SET)
            .expect("invariant: the descriptors were generated with this program");
        let mut shapes = Self::default();
        for file in &files.file {
            let methods = file.service.iter().flat_map(|service| &service.method);
            let requests = methods.map(|method| method.input_type().to_owned());
            shapes.requests.extend(requests);
            shapes.add(&format!(".{}", file.package()), &file.message_type);
        }
        shapes
    }

    fn add(&mut self, scope: &str, messages: &[DescriptorProto]) {
        for message in messages {
            let name = format!("{scope}.{}", message.name());
            let fields = message.field.iter().map(|field| Field {
                number: field.number() as u32,
                is_repeated: field.label() == Label::Repeated,
                message: (field.r#type() == Type::Message).then(|| field.type_name().to_owned()),
            });
            self.add(&name, &message.nested_type);
            self.fields.insert(name, fields.collect());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1;

    /// Messages that are concatenated are decoded as one, with the items of all.
    fn check_repeated<M: Message>(message: &M, count: usize) -> Result<(), String> {
        check::<M>(&message.encode_to_vec().repeat(count))
    }

    fn produce(headers: usize) -> v1::ProduceRequest {
        let records = vec![v1::Record {
            headers: vec![v1::Header::default(); headers],
            ..v1::Record::default()
        }];
        let payload = v1::produce_request::Payload::Records(v1::PlainRecords { records });
        v1::ProduceRequest {
            payload: Some(payload),
            ..v1::ProduceRequest::default()
        }
    }

    #[test]
    fn items_of_requests_are_limited() {
        assert_eq!(check_repeated(&produce(0), GRPC_REQUEST_ITEMS_MAX), Ok(()));
        let refused = check_repeated(&produce(0), GRPC_REQUEST_ITEMS_MAX + 1);
        assert!(refused.unwrap_err().contains("more than 250000 items"));
        let refused = check_repeated(&produce(1_000), 1_251);
        assert!(refused.unwrap_err().contains("more than 1250000 items"));
    }

    #[test]
    fn responses_are_not_limited() {
        let rules = v1::ListRulesResponse {
            rules: vec![String::new(); 1_000],
        };
        assert_eq!(check_repeated(&rules, 300), Ok(()));
    }
}
