//! A substitute for a producer in tests, with scripted results.

use std::sync::{Arc, Mutex};

use flotilla_client::{
    ApiError, ClientError, Delivered, ErrorCode, Offset, PartitionIndex, ProducerRecord,
};
use futures::future::BoxFuture;

use super::sink::Sink;

/// Acknowledges records in order. The value of a record can request another result: `reject:CODE` is refused
/// immediately, `fail:CODE` fails later, `hang` never completes.
#[derive(Clone, Default)]
pub(crate) struct FakeSink {
    taken: Arc<Mutex<Vec<ProducerRecord>>>,
}

impl FakeSink {
    pub(crate) fn taken(&self) -> Vec<ProducerRecord> {
        self.taken.lock().unwrap().clone()
    }
}

impl Sink for FakeSink {
    type Delivery = BoxFuture<'static, Result<Delivered, ClientError>>;

    async fn send(&self, record: ProducerRecord) -> Result<Self::Delivery, ClientError> {
        let value = record.value.clone().unwrap_or_default();
        let value = String::from_utf8_lossy(&value).into_owned();
        if let Some(code) = value.strip_prefix("reject:") {
            return Err(error(code));
        }
        let mut taken = self.taken.lock().unwrap();
        let offset = Offset::new(taken.len() as u64);
        taken.push(record);
        Ok(Box::pin(async move {
            match value.strip_prefix("fail:") {
                Some(code) => return Err(error(code)),
                None if value == "hang" => std::future::pending().await,
                None => {}
            }
            Ok(Delivered {
                partition: PartitionIndex::new(0),
                offset,
            })
        }))
    }

    async fn flush(&self) {}
}

fn error(code: &str) -> ClientError {
    let code = ErrorCode::parse(code).unwrap();
    ApiError::new(code, "as the script says").into()
}
