//! Runs records through a chain.

use flotilla_cdc_config::{Chain, Converter, Converters};

use crate::converters::{self, Encoding, Encodings, Reader};
use crate::datum::Datum;
use crate::error::TransformError;
use crate::fields::Fields;
use crate::record::{Headers, Record};
use crate::{envelope, steps};

pub struct Transformer {
    chain: Chain,
    keys: Reader,
    values: Reader,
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
        is_kept
            .then(|| write(record, self.chain.converters))
            .transpose()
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
            let written = is_kept.then(|| write(record, self.chain.converters));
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
        let converter = |encoding, configured| match encoding {
            Encoding::Opaque => Converter::Bytes,
            Encoding::WithSchema | Encoding::Schemaless => configured,
        };
        let converters = Converters {
            key: converter(encodings.key, self.chain.outbox_converters.key),
            value: converter(encodings.value, self.chain.outbox_converters.value),
        };
        let is_kept = steps::apply_all(after, &mut record)?;
        is_kept.then(|| write(record, converters)).transpose()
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
}

fn write(record: Record<Datum>, converters: Converters) -> Result<Record, TransformError> {
    let key = converters::write(converters.key, &record.key);
    let key = key.map_err(|error| error.within("key.converter"))?;
    let value = converters::write(converters.value, &record.value);
    let value = value.map_err(|error| error.within("value.converter"))?;
    Ok(record.with_content(key, value))
}
