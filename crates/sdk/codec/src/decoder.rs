//! Reads the schemas that records name, and caches them.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::internal::compute_share;
use flotilla_client::internal::subjects::{
    GetRegisteredSchemaRequest, GetRegisteredSchemaResponse, call,
};
use flotilla_client::{ApiError, Client, ClientError, ConsumerRecord};
use flotilla_formats::{Cache, Framed, Part, Schema, SchemaKey};
use flotilla_types::{ErrorCode, SchemaId, SchemaType};
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use crate::limits::{DECODED_BYTES_MAX, DECODER_CACHE_BYTES_MAX, LOADED_SCHEMAS_BYTES_MAX};
use crate::{DecodeError, Decoded, RecordPart, RegisteredSchema, Schemas};

/// Maximum number of schemas that one call of [`Decoder::load`] reads concurrently.
const CONCURRENT_MAX: usize = 8;
/// Schemas that the registry has not returned after this time are unavailable.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Clones share the cache. It has only schemas that the client could read, so callers with other rights need their own decoder.
#[derive(Clone)]
pub struct Decoder {
    client: Client,
    /// Unknown ids are not cached: the next registration can assign them.
    cache: Arc<Mutex<Cache<SchemaKey, Arc<RegisteredSchema>>>>,
}

impl Decoder {
    pub fn new(client: Client) -> Self {
        let cache = Arc::new(Mutex::new(Cache::new(DECODER_CACHE_BYTES_MAX)));
        Self { client, cache }
    }

    /// Decodes one payload in the pool for computations. `header` is that of its [`RecordPart`].
    pub async fn decode(
        &self,
        payload: &[u8],
        header: Option<&[u8]>,
    ) -> Result<Decoded, DecodeError> {
        let key = Framed::parse(payload, header)?.schema;
        let schema = self.schema(key).await?;
        let payload = payload.to_vec();
        let header = header.map(<[u8]>::to_vec);
        let decode = move || {
            schema.decode(
                &Framed::parse(&payload, header.as_deref())?,
                DECODED_BYTES_MAX,
            )
        };
        self.compute(key, decode).await
    }

    /// The schemas of the keys and the values of these records.
    pub fn load_for<'a>(
        &self,
        records: impl IntoIterator<Item = &'a ConsumerRecord>,
    ) -> BoxFuture<'_, Schemas> {
        let parts = records
            .into_iter()
            .flat_map(|record| Part::ALL.map(|part| RecordPart::of(record, part)));
        let frames = parts.filter_map(|part| part?.framed().ok());
        self.load(frames.map(|framed| framed.schema))
    }

    /// Keys can be repeated. A schema that cannot be read fails only the records that name it. The last ones are left
    /// out if the first ones take too much memory.
    pub fn load(&self, keys: impl IntoIterator<Item = SchemaKey>) -> BoxFuture<'_, Schemas> {
        let mut distinct = BTreeSet::new();
        self.load_each(
            keys.into_iter()
                .filter(|key| distinct.insert(*key))
                .collect(),
        )
    }

    pub fn schema(
        &self,
        key: SchemaKey,
    ) -> BoxFuture<'_, Result<Arc<RegisteredSchema>, DecodeError>> {
        Box::pin(self.schema_until(key, Instant::now() + READ_TIMEOUT))
    }

    pub(crate) const fn client(&self) -> &Client {
        &self.client
    }

    fn load_each(&self, keys: Vec<SchemaKey>) -> BoxFuture<'_, Schemas> {
        Box::pin(async move {
            let deadline = Instant::now() + READ_TIMEOUT;
            let reads = stream::iter(keys)
                .map(|key| async move { (key, self.schema_until(key, deadline).await) });
            let mut reads = reads.buffered(CONCURRENT_MAX);
            let mut schemas = Schemas::default();
            let mut bytes = 0;
            while bytes <= LOADED_SCHEMAS_BYTES_MAX
                && let Some((key, schema)) = reads.next().await
            {
                bytes += schema
                    .as_ref()
                    .map_or(0, |loaded| loaded.schema.memory_bytes());
                schemas.insert(key, schema);
            }
            schemas
        })
    }

    async fn schema_until(
        &self,
        key: SchemaKey,
        deadline: Instant,
    ) -> Result<Arc<RegisteredSchema>, DecodeError> {
        let cached = self.cache.lock().get(&key);
        if let Some(schema) = cached {
            return Ok(schema);
        }
        let response = self.read(key, deadline).await?;
        let schema = Arc::new(self.compute(key, move || parse(key, &response)).await?);
        let bytes = schema.schema.memory_bytes();
        self.cache.lock().insert(key, Arc::clone(&schema), bytes);
        Ok(schema)
    }

    async fn read(
        &self,
        key: SchemaKey,
        deadline: Instant,
    ) -> Result<GetRegisteredSchemaResponse, DecodeError> {
        let mut request = GetRegisteredSchemaRequest {
            include_dependencies: true,
            ..Default::default()
        };
        match key {
            SchemaKey::Id(id) if id.get() == 0 || id > SchemaId::MAX => {
                return Err(DecodeError::UnknownSchema { schema: key });
            }
            SchemaKey::Id(id) => request.id = id.get(),
            SchemaKey::Guid(guid) => request.guid = Some(guid.to_string()),
        }
        match timeout_at(deadline, call(&self.client, request)).await {
            Ok(response) => response.map_err(|error| DecodeError::of_call(key, error)),
            Err(_) => Err(unavailable(
                key,
                ErrorCode::Timeout,
                "the registry does not respond: see `flotilla doctor`",
            )),
        }
    }

    async fn compute<T: Send + 'static>(
        &self,
        key: SchemaKey,
        work: impl FnOnce() -> Result<T, DecodeError> + Send + 'static,
    ) -> Result<T, DecodeError> {
        let computed = flotilla_compute::run(&compute_share(&self.client), work).await;
        computed.map_err(|error| unavailable(key, ErrorCode::Internal, error))?
    }
}

impl fmt::Debug for Decoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decoder").finish_non_exhaustive()
    }
}

fn parse(
    key: SchemaKey,
    response: &GetRegisteredSchemaResponse,
) -> Result<RegisteredSchema, DecodeError> {
    let lacking = || unavailable(key, ErrorCode::Internal, "the response has no schema");
    let identified = response.schema.as_ref().ok_or_else(lacking)?;
    let source = identified.source.as_ref().ok_or_else(lacking)?;
    let schema_type = SchemaType::parse(&source.schema_type)
        .map_err(|error| unavailable(key, ErrorCode::Internal, error))?;
    let dependencies = response.dependencies.iter();
    let references: Vec<_> = dependencies
        .map(|dependency| (dependency.name.as_str(), dependency.text.as_str()))
        .collect();
    match Schema::parse_stored(schema_type, &source.text, &references) {
        Ok(schema) => Ok(RegisteredSchema {
            id: SchemaId::new(identified.id),
            schema,
        }),
        Err(error) => Err(DecodeError::InvalidSchema {
            schema: key,
            error: Arc::new(error),
        }),
    }
}

fn unavailable(schema: SchemaKey, code: ErrorCode, cause: impl fmt::Display) -> DecodeError {
    let error = Box::new(ClientError::from(ApiError::new(code, cause.to_string())));
    DecodeError::Unavailable { schema, error }
}
