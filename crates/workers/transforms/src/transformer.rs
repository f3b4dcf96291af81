//! Runs records through a chain.

use flotilla_cdc_config::{Chain, Converter, Converters};

use crate::converters::{Encoding, Encodings, Reader, Writer};
use crate::datum::Datum;
use crate::error::TransformError;
use crate::fields::Fields;
use crate::record::{Headers, Record};
use crate::{envelope, steps};

pub struct Transformer {
    chain: Chain,
    keys: Reader,
    values: Reader,
    key_writer: Writer,
    value_writer: Writer,
}

/// The result of the steps before the event router, for a row of an outbox.
#[derive(Debug, PartialEq, Eq)]
pub enum Handover {
    /// The router has to make the event of the row, with these headers.
    Route(Headers),
    /// The record was dropped, or it is no envelope any more and has passed the router like any other.
    Done(Option<Record>),
}

impl Transformer {
    pub fn new(chain: Chain) -> Self {
        Self {
            chain,
            keys: Reader::default(),
            values: Reader::default(),
            key_writer: Writer::default(),
            value_writer: Writer::default(),
        }
    }

    /// Applies all steps and the converters. `None` if the record is dropped.
    pub fn apply(
        &mut self,
        record: Record,
        encodings: Encodings,
    ) -> Result<Option<Record>, TransformError> {
        let mut record = self.read(record, encodings)?;
        let is_kept = steps::apply_all(&self.chain.steps, &mut record)?;
        let converters = converters_for(encodings, self.chain.converters);
        is_kept.then(|| self.write(record, converters)).transpose()
    }

    /// Applies the steps before the event router to the event that the row of an outbox would have in any other table.
    pub fn until_router(
        &mut self,
        record: Record,
        encodings: Encodings,
    ) -> Result<Handover, TransformError> {
        let mut record = self.read(record, encodings)?;
        let (before, after) = self.chain.around_outbox();
        if !steps::apply_all(before, &mut record)? {
            return Ok(Handover::Done(None));
        }
        if !envelope::is_envelope(&mut record.value) {
            let is_kept = steps::apply_all(after, &mut record)?;
            let written = is_kept.then(|| self.write(record, self.chain.converters));
            return Ok(Handover::Done(written.transpose()?));
        }
        let row = Fields::of(record.value)?
            .get_mut("after")
            .map(std::mem::take);
        match row.map(Fields::of) {
            Some(Ok(row)) if !row.list.is_empty() => Ok(Handover::Route(record.headers)),
            _ => Err(TransformError::new(
                "a transformation before the EventRouter has removed the field `after`",
            )),
        }
    }

    /// Applies the steps after the event router, and the converters, to one of its events.
    pub fn after_router(
        &mut self,
        record: Record,
        encodings: Encodings,
    ) -> Result<Option<Record>, TransformError> {
        let mut record = self.read(record, encodings)?;
        let (_, after) = self.chain.around_outbox();
        let converters = converters_for(encodings, self.chain.outbox_converters);
        let is_kept = steps::apply_all(after, &mut record)?;
        is_kept.then(|| self.write(record, converters)).transpose()
    }

    fn read(
        &mut self,
        record: Record,
        encodings: Encodings,
    ) -> Result<Record<Datum>, TransformError> {
        let key = self
            .keys
            .read(&record.topic, record.key.as_deref(), encodings.key);
        let key = key.map_err(|error| error.within("key"))?;
        let value = self
            .values
            .read(&record.topic, record.value.as_deref(), encodings.value);
        let value = value.map_err(|error| error.within("value"))?;
        Ok(record.with_content(key, value))
    }

    fn write(
        &mut self,
        mut record: Record<Datum>,
        converters: Converters,
    ) -> Result<Record, TransformError> {
        let topic = &record.topic;
        let avro = &mut record.avro;
        let key = self
            .key_writer
            .write(converters.key, topic, &record.key, &mut avro.key);
        let key = key.map_err(|error| error.within("key.converter"))?;
        let value =
            self.value_writer
                .write(converters.value, topic, &record.value, &mut avro.value);
        let value = value.map_err(|error| error.within("value.converter"))?;
        Ok(record.with_content(key, value))
    }
}

/// A part that is final already stays as it is.
fn converters_for(encodings: Encodings, configured: Converters) -> Converters {
    let converter = |encoding, configured| match encoding {
        Encoding::Opaque => Converter::Bytes,
        Encoding::WithSchema | Encoding::Schemaless => configured,
    };
    Converters {
        key: converter(encodings.key, configured.key),
        value: converter(encodings.value, configured.value),
    }
}
