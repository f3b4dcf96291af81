//! The requests to a bucket or a directory, with their retries and metrics.

use std::fmt;
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use flotilla_types::ErrorChain;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{
    ClientConfigKey, GetOptions, ObjectStore, ObjectStoreExt, PutMode, PutPayload, RetryConfig,
};

use crate::credentials::variable;
use crate::location::{Bucket, parse_endpoint};
use crate::{ArchiveCredentials, ArchiveError, ArchiveLocation};

const ATTEMPTS_MAX: u32 = 4;
const PAGE_RETRIES_MAX: usize = 2;
/// It doubles with each attempt.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// S3 lists and deletes this many objects in one request.
pub(crate) const KEYS_PER_REQUEST: usize = 1_000;
const CAUSE_BYTES_MAX: usize = 400;

/// Clones share their connections and counters.
#[derive(Clone)]
pub struct ArchiveStore {
    objects: Arc<dyn ObjectStore>,
    /// For points, listings and deletions. It signs what it sends, because a point is visible before it is read back, and it
    /// repeats single pages of a listing.
    control: Arc<dyn ObjectStore>,
    name: Arc<str>,
    is_bucket: bool,
    requests: Arc<AtomicU64>,
    errors: Arc<AtomicU64>,
}

impl ArchiveStore {
    /// Sends no request. A missing directory is created, and only its owner can read it.
    pub fn open(
        location: &ArchiveLocation,
        credentials: &ArchiveCredentials,
    ) -> Result<Self, ArchiveError> {
        let invalid = |error: &dyn fmt::Display| {
            ArchiveError::Invalid(format!("cannot use {location}: {error}"))
        };
        let name = location.to_string();
        match location {
            ArchiveLocation::Directory(path) => {
                let created = std::fs::DirBuilder::new()
                    .recursive(true)
                    .mode(0o700)
                    .create(path);
                created.map_err(|error| invalid(&error))?;
                let files =
                    LocalFileSystem::new_with_prefix(path).map_err(|error| invalid(&error))?;
                Ok(Self::new(Arc::new(files.with_fsync(true)), &name))
            }
            ArchiveLocation::Bucket(bucket) => {
                let client = |builder: AmazonS3Builder, max_retries| {
                    let retry = RetryConfig {
                        max_retries,
                        ..RetryConfig::default()
                    };
                    let built = builder
                        .with_retry(retry)
                        .build()
                        .map_err(|error| invalid(&error));
                    built.map(|client| Arc::new(PrefixStore::new(client, bucket.prefix.clone())))
                };
                let builder = configure(bucket, credentials)?;
                // Every object is read back, so a hash of the payload would only cost time.
                let objects = client(builder.clone().with_unsigned_payload(true), 0)?;
                Ok(Self {
                    control: client(builder, PAGE_RETRIES_MAX)?,
                    is_bucket: true,
                    ..Self::new(objects, &name)
                })
            }
        }
    }

    pub(crate) fn new(objects: Arc<dyn ObjectStore>, name: &str) -> Self {
        Self {
            control: Arc::clone(&objects),
            objects,
            name: name.into(),
            is_bucket: false,
            requests: Arc::default(),
            errors: Arc::default(),
        }
    }

    pub(crate) fn is_bucket(&self) -> bool {
        self.is_bucket
    }

    /// The number of requests so far, and of the failed ones.
    pub fn request_counts(&self) -> (u64, u64) {
        (
            self.requests.load(Ordering::Relaxed),
            self.errors.load(Ordering::Relaxed),
        )
    }

    /// Writes an object whose key no other writer uses, and reads it back.
    pub(crate) async fn put(&self, key: &str, pieces: Vec<Bytes>) -> Result<(), ArchiveError> {
        let (path, payload) = (Path::from(key), PutPayload::from_iter(pieces));
        with_retries(|| async {
            self.count("put", key, self.objects.put(&path, payload.clone()).await)?;
            match self.count("get", key, self.has(&path, &payload).await)? {
                true => Ok(()),
                false => Err(ArchiveError::Unavailable(format!("it has changed {key}"))),
            }
        })
        .await
    }

    /// Writes an object unless it exists. Also returns false if an attempt without a response has written it.
    pub(crate) async fn create(&self, key: &str, bytes: Bytes) -> Result<bool, ArchiveError> {
        let (path, payload) = (Path::from(key), PutPayload::from(bytes));
        with_retries(|| async {
            let created = match self
                .control
                .put_opts(&path, payload.clone(), PutMode::Create.into())
                .await
            {
                Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
                put => put.map(|_| true),
            };
            self.count("put", key, created)
        })
        .await
    }

    /// Reads an object or a range of it. `decode` may block. If it finds damage, the read is repeated.
    pub(crate) async fn get<T: Send + 'static>(
        &self,
        key: &str,
        range: Option<Range<u64>>,
        decode: impl Fn(Bytes) -> Result<T, ArchiveError> + Clone + Send + Sync + 'static,
    ) -> Result<T, ArchiveError> {
        let (path, options) = (Path::from(key), GetOptions::new().with_range(range));
        with_retries(|| async {
            let read = async {
                self.objects
                    .get_opts(&path, options.clone())
                    .await?
                    .bytes()
                    .await
            };
            let (bytes, decode) = (self.count("get", key, read.await)?, decode.clone());
            tokio::task::spawn_blocking(move || decode(bytes)).await?
        })
        .await
    }

    /// The keys in a folder that are greater than `after`, in no order.
    pub(crate) fn list(
        &self,
        folder: &'static str,
        after: Option<&str>,
    ) -> BoxStream<'_, Result<String, ArchiveError>> {
        let prefix = Path::from(folder);
        let listed = match after {
            Some(after) => self
                .control
                .list_with_offset(Some(&prefix), &Path::from(after)),
            None => self.control.list(Some(&prefix)),
        };
        self.count_request("list");
        let keys = listed.enumerate().map(move |(nth, object)| {
            if (nth + 1) % KEYS_PER_REQUEST == 0 {
                self.count_request("list");
            }
            object
                .map(|object| object.location.into())
                .map_err(|error| self.count_error("list", folder, &error))
        });
        keys.boxed()
    }

    pub(crate) async fn delete(&self, keys: &[String]) -> Result<(), ArchiveError> {
        for keys in keys.chunks(KEYS_PER_REQUEST) {
            let paths: Vec<_> = keys
                .iter()
                .map(|key| Ok(Path::from(key.as_str())))
                .collect();
            let mut deleted = self.control.delete_stream(stream::iter(paths).boxed());
            self.count_request("delete");
            while let Some(result) = deleted.next().await {
                match result {
                    Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                    Err(error) => return Err(self.count_error("delete", &keys[0], &error)),
                }
            }
        }
        Ok(())
    }

    /// Compares while it reads, so that the object is not in memory twice.
    async fn has(&self, path: &Path, payload: &PutPayload) -> object_store::Result<bool> {
        let object = self.objects.get(path).await?;
        let mut stored = match object.payload {
            // A stream would read a file in small pieces, each on another thread.
            object_store::GetResultPayload::File(..) => stream::once(object.bytes()).boxed(),
            object_store::GetResultPayload::Stream(stream) => stream,
        };
        let (mut pieces, mut expected) = (payload.iter(), Bytes::new());
        while let Some(mut found) = stored.try_next().await? {
            while !found.is_empty() {
                if expected.is_empty() {
                    let Some(piece) = pieces.next() else {
                        return Ok(false);
                    };
                    expected = piece.clone();
                }
                let length = found.len().min(expected.len());
                if found.split_to(length) != expected.split_to(length) {
                    return Ok(false);
                }
            }
        }
        Ok(expected.is_empty() && pieces.all(Bytes::is_empty))
    }

    fn count<T>(
        &self,
        operation: &'static str,
        key: &str,
        result: object_store::Result<T>,
    ) -> Result<T, ArchiveError> {
        self.count_request(operation);
        result.map_err(|error| self.count_error(operation, key, &error))
    }

    fn count_request(&self, operation: &'static str) {
        self.requests.fetch_add(1, Ordering::Relaxed);
        metrics::counter!("flotilla_archive_requests_total", "operation" => operation).increment(1);
        // A rate needs a sample before the first error.
        metrics::counter!("flotilla_archive_errors_total", "operation" => operation).increment(0);
    }

    fn count_error(
        &self,
        operation: &'static str,
        key: &str,
        error: &object_store::Error,
    ) -> ArchiveError {
        self.errors.fetch_add(1, Ordering::Relaxed);
        metrics::counter!("flotilla_archive_errors_total", "operation" => operation).increment(1);
        classify(operation, key, error)
    }
}

/// The library reports every failure of a listing as a generic one, so only its text has the status.
fn classify(operation: &str, key: &str, error: &object_store::Error) -> ArchiveError {
    let all = ErrorChain(error).to_string();
    let causes = std::iter::successors(Some(error as &dyn std::error::Error), |error| {
        error.source()
    });
    let root = causes.last().map(ToString::to_string).unwrap_or_default();
    let cause = flotilla_encoding::visible_line(&root[..root.floor_char_boundary(CAUSE_BYTES_MAX)]);
    // The rest of a denial can repeat the signed request, with its session token.
    let code = root
        .split_once("<Code>")
        .and_then(|(_, rest)| rest.split_once('<'));
    match error {
        _ if all.contains("NoSuchBucket") => ArchiveError::NoBucket,
        _ if all.contains("403 Forbidden") || all.contains("401 Unauthorized") => {
            ArchiveError::Denied(format!(
                "{operation}: {}",
                code.map_or("denied", |(code, _)| code)
            ))
        }
        _ if all.contains("416 Range") || all.contains("range was invalid") => {
            ArchiveError::damaged(key, "its end is missing")
        }
        object_store::Error::NotFound { .. } => ArchiveError::Missing {
            key: key.to_owned(),
        },
        _ => ArchiveError::Unavailable(format!(
            "cannot {operation} {key}: {}",
            code.map_or(&*cause, |(code, _)| code)
        )),
    }
}

pub(crate) async fn with_retries<T, F>(attempt: impl Fn() -> F) -> Result<T, ArchiveError>
where
    F: Future<Output = Result<T, ArchiveError>>,
{
    for failures in 0..ATTEMPTS_MAX - 1 {
        match attempt().await {
            Err(ArchiveError::Unavailable(_) | ArchiveError::Damaged { .. }) => {}
            result => return result,
        }
        tokio::time::sleep(RETRY_DELAY * (1 << failures)).await;
    }
    attempt().await
}

fn configure(
    bucket: &Bucket,
    credentials: &ArchiveCredentials,
) -> Result<AmazonS3Builder, ArchiveError> {
    let mut builder = credentials
        .builder()?
        .with_bucket_name(&bucket.name)
        .with_config(AmazonS3ConfigKey::Client(ClientConfigKey::Timeout), "60s");
    if let Some(region) = bucket.region.clone().or_else(|| variable("AWS_REGION")) {
        builder = builder.with_region(region);
    }
    if let Some(endpoint) = bucket
        .endpoint
        .clone()
        .or_else(|| variable("AWS_ENDPOINT_URL"))
    {
        builder = builder
            .with_allow_http(endpoint.starts_with("http://"))
            .with_endpoint(parse_endpoint(&endpoint)?);
    }
    Ok(builder)
}

impl fmt::Display for ArchiveStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl fmt::Debug for ArchiveStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}
