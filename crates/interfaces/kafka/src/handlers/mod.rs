//! Reads the header of a request, and carries it out. Each kind of request has a file, whose functions read the request and
//! write the response field by field, in the order of Kafka's message definitions.

mod access;
mod api_versions;
mod cluster;
mod configs;
mod fetch;
mod groups;
mod log_dirs;
mod metadata;
mod offsets;
mod partitions;
mod produce;
mod producer_id;
mod records;
mod response_error;
mod response_size;
mod sasl;
mod topic_key;
mod topics;
mod transactions;

use std::sync::Arc;

use bytes::Bytes;
use flotilla_client::{Client, ClientError};
use futures::FutureExt;
use futures::future::BoxFuture;

use crate::codec::apis::{Api, ApiFacts};
use crate::codec::reader::{Malformed, Reader};
use crate::codec::writer::{Frame, Writer};
use crate::meters;
use crate::session::Session;

/// What follows from a request.
#[derive(Debug)]
pub(crate) enum Outcome {
    Answer(Frame),
    /// The client does not want a response.
    Nothing,
    /// As Kafka does with clients that it cannot serve.
    Close,
}

pub(crate) type Begun = BoxFuture<'static, Outcome>;

/// A request that cannot be answered.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unanswerable {
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error("it sends requests of kind {0}, which this node does not know")]
    UnknownApi(i16),
    #[error("it sends version {version} of {api}, and this node knows {} to {}", versions.0, versions.1)]
    UnknownVersion {
        api: &'static str,
        version: i16,
        versions: (i16, i16),
    },
    /// The response has no place for this error. After the connection is closed, clients ask another node.
    #[error(transparent)]
    Refused(#[from] ClientError),
}

/// The result of a function that reads a request and writes its response.
type Handled = Result<(), Unanswerable>;

/// The rest of a request, and its response.
type Exchange<'a> = (&'a mut Reader, &'a mut Writer);

/// Header of a request, and the state for its response.
struct Call {
    session: Arc<Session>,
    facts: &'static ApiFacts,
    version: i16,
    correlation_id: i32,
    client_id: String,
}

/// Starts to carry out a request. Batches are sent in the order of these calls.
pub(crate) async fn begin(session: &Arc<Session>, request: Bytes) -> Result<Begun, Unanswerable> {
    let mut request = Reader::new(request);
    let (key, version, correlation_id) = (request.i16()?, request.i16()?, request.i32()?);
    // The name of the client is never in the flexible form.
    let client_id = request.nullable_string()?.unwrap_or_default();
    let facts = ApiFacts::find(key).ok_or(Unanswerable::UnknownApi(key))?;
    meters::count(facts.name);
    let call = Call {
        session: Arc::clone(session),
        facts,
        version,
        correlation_id,
        client_id,
    };
    let versions = facts.served();
    if !(versions.0..=versions.1).contains(&version) {
        if facts.api == Api::ApiVersions {
            return Ok(futures::future::ready(api_versions::refuse(correlation_id)).boxed());
        }
        return Err(Unanswerable::UnknownVersion {
            api: facts.name,
            version,
            versions,
        });
    }
    request.set_flexible(facts.is_flexible(version));
    request.end()?;
    if facts.api == Api::Produce {
        let sent = produce::send(&call, &mut request).boxed().await?;
        return Ok(async move { sent.outcome(&call).await }.boxed());
    }
    Ok(async move { call.carry_out(request).await }.boxed())
}

impl Call {
    /// A response with its header.
    fn answer(&self) -> Writer {
        let mut answer = Writer::default();
        answer.i32(self.correlation_id);
        answer.set_flexible(self.facts.is_flexible(self.version));
        // A client reads this response before it knows the versions of the node.
        if self.facts.api != Api::ApiVersions {
            answer.end();
        }
        answer
    }

    async fn client(&self) -> Result<Client, ClientError> {
        self.session.client().await
    }

    /// `None` if the node stops before the wait is over.
    async fn unless_closing<T>(&self, wait: impl Future<Output = T>) -> Option<T> {
        self.session.closing().run_until_cancelled(wait).await
    }

    async fn carry_out(self, mut request: Reader) -> Outcome {
        let mut answer = self.answer();
        let parts = (&mut request, &mut answer);
        let handled = match self.facts.api {
            Api::ApiVersions => api_versions::answer(&self, parts.1),
            Api::SaslHandshake => sasl::handshake(&self, parts),
            Api::SaslAuthenticate => sasl::authenticate(&self, parts).await,
            _ => self.carry_out_for_caller(parts).await,
        };
        match handled {
            Ok(()) => Outcome::Answer(answer.finish()),
            Err(error) => {
                let (client, request) = (self.session.address, self.facts.name);
                tracing::warn!(%client, request, version = self.version, %error, "closed the connection of a Kafka client");
                Outcome::Close
            }
        }
    }

    async fn carry_out_for_caller(&self, parts: Exchange<'_>) -> Handled {
        let client = &self.client().await?;
        match self.facts.api {
            Api::Metadata => metadata::answer(self, client, parts).await,
            Api::FindCoordinator => groups::coordinator::find(self, client, parts).await,
            Api::ListGroups => groups::coordinator::list(self, client, parts).await,
            Api::JoinGroup => groups::classic::join(self, client, parts).await,
            Api::SyncGroup => groups::classic::sync(self, client, parts).await,
            Api::Heartbeat => groups::classic::heartbeat(self, client, parts).await,
            Api::LeaveGroup => groups::classic::leave(self, client, parts).await,
            Api::ConsumerGroupHeartbeat => groups::consumer::heartbeat(self, client, parts).await,
            Api::DescribeGroups => groups::describe::as_classic(self, client, parts).await,
            Api::ConsumerGroupDescribe => groups::describe::as_consumer(self, client, parts).await,
            Api::DeleteGroups => groups::describe::delete(self, client, parts).await,
            Api::OffsetCommit => groups::offsets::commit(self, client, parts).await,
            Api::OffsetFetch => groups::offsets::fetch(self, client, parts).await,
            Api::OffsetDelete => groups::offsets::delete(self, client, parts).await,
            Api::DescribeTopicPartitions => {
                metadata::describe_partitions(self, client, parts).await
            }
            Api::ListTransactions => transactions::list(parts.1),
            Api::DescribeAcls => access::describe(client, parts).await,
            Api::CreateAcls => access::create(client, parts).await,
            Api::DeleteAcls => access::delete(client, parts).await,
            Api::Fetch => fetch::answer(self, client, parts).await,
            Api::ListOffsets => offsets::list(self, client, parts).await,
            Api::OffsetForLeaderEpoch => offsets::of_epochs(self, client, parts).await,
            Api::InitProducerId => producer_id::answer(self, client, parts).await,
            Api::CreateTopics => topics::create(self, client, parts).await,
            Api::DeleteTopics => topics::delete(self, client, parts).await,
            Api::CreatePartitions => partitions::create(client, parts).await,
            Api::DeleteRecords => records::delete(client, parts).await,
            Api::DescribeConfigs => configs::describe(self, client, parts).await,
            Api::AlterConfigs => configs::replace(client, parts).await,
            Api::IncrementalAlterConfigs => configs::alter(client, parts).await,
            Api::DescribeLogDirs => log_dirs::describe(self, client, parts).await,
            Api::ListPartitionReassignments => cluster::list_reassignments(parts),
            Api::DescribeCluster => cluster::describe(self, client, parts).await,
            Api::Produce | Api::ApiVersions | Api::SaslHandshake | Api::SaslAuthenticate => {
                Err(Malformed.into())
            }
        }
    }
}
