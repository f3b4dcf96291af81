//! A store in memory that is slow, refuses requests, loses responses and changes bytes.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::ArchiveStore;

#[derive(Debug)]
struct FaultyStore {
    inner: Arc<InMemory>,
    random: Mutex<StdRng>,
    /// The probability of each kind of fault in a request.
    rate: f64,
}

/// The same objects with and without faults.
pub(super) fn stores(seed: u64, rate: f64) -> (ArchiveStore, ArchiveStore) {
    let inner = Arc::new(InMemory::new());
    let faulty = FaultyStore {
        inner: inner.clone(),
        random: StdRng::seed_from_u64(seed).into(),
        rate,
    };
    (
        ArchiveStore::new(Arc::new(faulty), "faulty"),
        ArchiveStore::new(inner, "intact"),
    )
}

impl FaultyStore {
    fn strikes(&self) -> bool {
        self.random.lock().random_bool(self.rate)
    }

    fn refuse(&self) -> Result<()> {
        match self.strikes() {
            true => Err(object_store::Error::Generic {
                store: "faulty",
                source: "503 Service Unavailable".into(),
            }),
            false => Ok(()),
        }
    }

    async fn delay(&self) {
        if self.strikes() {
            // The clock of the simulation is paused.
            let _ =
                tokio::time::timeout(Duration::from_secs(40), std::future::pending::<()>()).await;
        }
    }

    /// Writes and reads flip different bits. No writer could notice damage that its read undoes.
    fn corrupt(&self, bit: u8, bytes: Bytes) -> Bytes {
        let mut bytes = Vec::from(bytes);
        let position = self.random.lock().random_range(0..bytes.len());
        bytes[position] ^= u8::from(self.strikes()) << bit;
        bytes.into()
    }
}

#[async_trait::async_trait]
impl ObjectStore for FaultyStore {
    async fn put_opts(
        &self,
        path: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.refuse()?;
        self.delay().await;
        let put = self
            .inner
            .put_opts(path, self.corrupt(0, payload.into()).into(), options)
            .await;
        self.refuse().and(put)
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.refuse()?;
        self.delay().await;
        let bytes = self.corrupt(
            1,
            self.inner
                .get_opts(path, options.clone())
                .await?
                .bytes()
                .await?,
        );
        let mut result = self.inner.get_opts(path, options).await?;
        result.payload = GetResultPayload::Stream(stream::iter([Ok(bytes)]).boxed());
        Ok(result)
    }

    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        stream::iter(self.refuse().err().map(Err))
            .chain(self.inner.delete_stream(paths))
            .boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner
            .list(prefix)
            .chain(stream::iter(self.refuse().err().map(Err)))
            .boxed()
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.inner.put_multipart_opts(path, options).await
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.inner.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.inner.copy_opts(from, to, options).await
    }
}

impl fmt::Display for FaultyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("faulty")
    }
}
