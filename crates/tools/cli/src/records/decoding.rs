//! `consume --decode`: keys and values as JSON.

use flotilla_client::{Client, ClientError, ConsumerRecord};
use flotilla_codec::{DecodeError, Decoded, Decoder, Part, RecordPart, Schemas};

use crate::Output;
use crate::output::one_line;

/// Further records that cannot be decoded are only counted.
const WARNINGS_MAX: u64 = 20;

/// What `consume` does with keys and values that name a schema.
pub(super) enum Decoding {
    Off { has_hinted: bool },
    On { decoder: Decoder, failures: u64 },
}

/// `None` stands for a part that names no schema, and is printed as it is.
#[derive(Default)]
pub(super) struct DecodedParts {
    pub(super) key: Option<Result<Decoded, DecodeError>>,
    pub(super) value: Option<Result<Decoded, DecodeError>>,
}

impl Decoding {
    pub(super) fn new(decodes: bool, client: &Client) -> Self {
        if decodes {
            let decoder = Decoder::new(client.clone());
            Self::On {
                decoder,
                failures: 0,
            }
        } else {
            Self::Off { has_hinted: false }
        }
    }

    pub(super) async fn load(&self, records: &[ConsumerRecord]) -> Schemas {
        match self {
            Self::Off { .. } => Schemas::default(),
            Self::On { decoder, .. } => decoder.load(records.iter().flat_map(schemas_of)).await,
        }
    }

    /// Fails only if the registry is unavailable, which says nothing about the record.
    pub(super) fn decode(
        &mut self,
        record: &ConsumerRecord,
        schemas: &Schemas,
        output: &mut Output,
    ) -> Result<DecodedParts, ClientError> {
        let failures = match self {
            Self::On { failures, .. } => failures,
            Self::Off { has_hinted } => {
                if !*has_hinted && let Some(schema) = schemas_of(record).next() {
                    *has_hinted = true;
                    output.note(format_args!(
                        "hint: a record seems to name schema {schema}: --decode prints it as JSON"
                    ));
                }
                return Ok(DecodedParts::default());
            }
        };
        let [key, value] = Part::ALL.map(|part| decode_part(record, part, schemas));
        for (part, decoded) in Part::ALL.into_iter().zip([&key, &value]) {
            match decoded {
                Some(Err(DecodeError::Unavailable { error, .. })) => return Err(*error.clone()),
                Some(Err(error)) => {
                    *failures += 1;
                    if *failures <= WARNINGS_MAX {
                        output.note(format_args!(
                            "warning: the {part} of {}/{}/{} is printed as it is stored: {}",
                            record.topic,
                            record.partition,
                            record.offset,
                            one_line(&error.to_string())
                        ));
                    } else if *failures == WARNINGS_MAX + 1 {
                        output.note("warning: further records cannot be decoded: --output json has the reason for each");
                    }
                }
                Some(Ok(_)) | None => {}
            }
        }
        Ok(DecodedParts { key, value })
    }
}

impl DecodedParts {
    /// The record with JSON in place of what is decoded. `None` if nothing is.
    pub(super) fn applied_to(self, record: &ConsumerRecord) -> Option<ConsumerRecord> {
        let [key, value] = [self.key, self.value].map(|part| match part {
            Some(Ok(decoded)) => Some(bytes::Bytes::from(decoded.json)),
            Some(Err(_)) | None => None,
        });
        if key.is_none() && value.is_none() {
            return None;
        }
        Some(ConsumerRecord {
            key: key.or_else(|| record.key.clone()),
            value: value.or_else(|| record.value.clone()),
            ..record.clone()
        })
    }
}

fn schemas_of(record: &ConsumerRecord) -> impl Iterator<Item = flotilla_codec::SchemaKey> {
    Part::ALL
        .into_iter()
        .filter_map(|part| RecordPart::of(record, part)?.schema())
}

fn decode_part(
    record: &ConsumerRecord,
    part: Part,
    schemas: &Schemas,
) -> Option<Result<Decoded, DecodeError>> {
    let part = RecordPart::of(record, part)?;
    let names_schema = part.schema().is_some() || part.header.is_some();
    names_schema.then(|| schemas.decode(part.payload, part.header))
}
