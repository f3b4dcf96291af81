//! The receiver of records: a producer, or a substitute in tests.

use flotilla_client::{ClientError, Delivered, Delivery, Producer, ProducerRecord};

pub(crate) trait Sink: Clone + Send + Sync + 'static {
    type Delivery: Future<Output = Result<Delivered, ClientError>> + Send + Unpin;

    /// Sends a record. Waits while the buffer is full.
    fn send(
        &self,
        record: ProducerRecord,
    ) -> impl Future<Output = Result<Self::Delivery, ClientError>> + Send;

    /// Waits until the results of all sent records are known. Each delivery has its own result.
    fn flush(&self) -> impl Future<Output = ()> + Send;
}

impl Sink for Producer {
    type Delivery = Delivery;

    fn send(
        &self,
        record: ProducerRecord,
    ) -> impl Future<Output = Result<Delivery, ClientError>> + Send {
        Self::send(self, record)
    }

    async fn flush(&self) {
        // An error is also the result of a delivery, so it is reported there.
        let _ = Self::flush(self).await;
    }
}
