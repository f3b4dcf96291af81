//! Reads the header of a request, and calls its handler. Each kind of request has a file, whose functions read the request and
//! write the response field by field, in the order of Kafka's message definitions.

mod access;
mod acl_checks;
mod admin;
mod api_versions;
mod authorized;
mod broker_configs;
mod cluster;
mod concurrent;
mod configs;
mod each_topic;
mod fetch;
mod groups;
mod log_dirs;
mod metadata;
mod offsets;
mod partitions;
mod produce;
mod producer_id;
mod quotas;
mod records;
mod refused_version;
mod repeats;
mod response_error;
mod sasl;
pub(crate) mod share;
mod topic_key;
mod topics;
mod transactions;

use std::sync::Arc;

use bytes::Bytes;
use flotilla_client::{Client, ClientError};
use flotilla_local::Appender;
use futures::FutureExt;
use futures::future::BoxFuture;

use crate::codec::apis::{Api, ApiFacts, VersionRange, VersionedField};
use crate::codec::reader::{ReadError, Reader};
use crate::codec::writer::{Frame, Writer};
use crate::meters;
use crate::session::{Session, throttle};

/// The result of a request.
#[derive(Debug)]
pub(crate) enum Outcome {
    Response(Frame),
    /// The client does not want a response.
    Nothing,
    /// As Kafka does with clients that it cannot serve.
    Close,
}

pub(crate) type PendingResponse = BoxFuture<'static, Outcome>;

/// A request that is being handled.
pub(crate) struct Begun {
    pub(crate) response: PendingResponse,
    /// It is a produce request with `acks=0`, which gets no response.
    pub(crate) is_unacknowledged: bool,
}

impl Begun {
    fn with_response(response: impl Future<Output = Outcome> + Send + 'static) -> Self {
        Self {
            response: response.boxed(),
            is_unacknowledged: false,
        }
    }
}

/// An error that cannot be sent in a response. The connection is closed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FatalRequestError {
    #[error(transparent)]
    Unreadable(#[from] ReadError),
    #[error("it sends requests of kind {0}, which this node does not know")]
    UnknownApi(i16),
    #[error("it sends version {version} of {api}, and this node knows {} to {}", versions.min, versions.max)]
    UnknownVersion {
        api: &'static str,
        version: i16,
        versions: VersionRange,
    },
    #[error(
        "its {0} may be a delayed request that it has given up; otherwise the client repeats it"
    )]
    PossiblyDelayed(&'static str),
    #[error("it has not authenticated again within kafka.reauthenticate_ms")]
    LoginEnded,
    /// The response has no place for this error. After the connection is closed, clients ask another node.
    #[error(transparent)]
    Refused(#[from] ClientError),
}

/// The result of a function that reads a request and writes its response.
type Handled = Result<(), FatalRequestError>;

/// Header of a request, and the state for its response.
struct Call {
    session: Arc<Session>,
    facts: &'static ApiFacts,
    version: i16,
    correlation_id: i32,
    client_id: String,
}

/// Starts to handle a request. Batches are sent in the order of these calls.
pub(crate) async fn begin(
    session: &Arc<Session>,
    appender: &mut dyn Appender,
    request: Bytes,
) -> Result<Begun, FatalRequestError> {
    if sasl::expects_bare_token(session) {
        return Ok(Begun::with_response(sasl::take_bare_token(
            Arc::clone(session),
            request,
        )));
    }
    let mut request = Reader::new(request);
    let (key, version, correlation_id) = (request.i16()?, request.i16()?, request.i32()?);
    // The name of the client is never in the flexible form.
    let client_id = request.nullable_string()?.unwrap_or_default();
    let facts = ApiFacts::find(key).ok_or(FatalRequestError::UnknownApi(key))?;
    meters::count(key, facts.name);
    let call = Call {
        session: Arc::clone(session),
        facts,
        version,
        correlation_id,
        client_id,
    };
    let versions = facts.served();
    if !(versions.min..=versions.max).contains(&version) {
        if facts.api == Api::ApiVersions {
            let refusal = api_versions::refuse(correlation_id);
            return Ok(Begun::with_response(futures::future::ready(refusal)));
        }
        let refusal = FatalRequestError::UnknownVersion {
            api: facts.name,
            version,
            versions,
        };
        refused_version::report(&call, &refusal).boxed().await;
        return Err(refusal);
    }
    let is_login = matches!(
        facts.api,
        Api::ApiVersions | Api::SaslHandshake | Api::SaslAuthenticate
    );
    if !is_login && session.has_login_ended() {
        return Err(FatalRequestError::LoginEnded);
    }
    request.set_flexible(facts.is_flexible(version));
    request.end()?;
    if facts.api == Api::Produce {
        let sent = produce::send(&call, appender, &mut request).boxed().await?;
        return Ok(Begun {
            is_unacknowledged: sent.acks == 0,
            response: async move { sent.outcome(&call).await }.boxed(),
        });
    }
    Ok(Begun::with_response(
        async move { call.handle(request).await },
    ))
}

impl Call {
    /// A response with its header.
    fn start_response(&self) -> Writer {
        let mut response = Writer::default();
        response.i32(self.correlation_id);
        response.set_flexible(self.facts.is_flexible(self.version));
        // A client reads this response before it knows the versions of the node.
        if self.facts.api != Api::ApiVersions {
            response.end();
        }
        response
    }

    /// A field that this kind of request has from the version `since` on.
    const fn field_since(&self, since: i16) -> VersionedField {
        VersionedField {
            version: self.version,
            since,
        }
    }

    async fn client(&self) -> Result<Client, ClientError> {
        self.session
            .client(acl_checks::purpose_of(self.facts.api))
            .await
    }

    /// `None` if the node stops before the wait is over.
    async fn unless_closing<T>(&self, wait: impl Future<Output = T>) -> Option<T> {
        self.session.closing().run_until_cancelled(wait).await
    }

    async fn handle(self, mut request: Reader) -> Outcome {
        let mut writer = self.start_response();
        let (request, response) = (&mut request, &mut writer);
        let handled = match self.facts.api {
            Api::ApiVersions => api_versions::handle(&self, request, response).await,
            Api::SaslHandshake => sasl::handshake(&self, request, response),
            Api::SaslAuthenticate => sasl::authenticate(&self, request, response).await,
            _ => self.handle_for_caller(request, response).await,
        };
        match handled {
            Ok(()) => Outcome::Response(writer.finish()),
            Err(error) => {
                let (client, request) = (self.session.address, self.facts.name);
                tracing::warn!(%client, request, version = self.version, %error, "closed the connection of a Kafka client");
                Outcome::Close
            }
        }
    }

    async fn handle_for_caller(&self, request: &mut Reader, response: &mut Writer) -> Handled {
        let client = &self.client().await?;
        let allowance = self.session.allowance()?;
        response.throttle_for(throttle::admit_request(&allowance, self.facts.api).await);
        match self.facts.api {
            Api::Metadata => metadata::handle(self, client, request, response).await,
            Api::FindCoordinator => {
                groups::coordinator::find(self, client, request, response).await
            }
            Api::ListGroups => groups::coordinator::list(self, client, request, response).await,
            Api::JoinGroup => groups::classic::join(self, client, request, response).await,
            Api::SyncGroup => groups::classic::sync(self, client, request, response).await,
            Api::Heartbeat => groups::classic::heartbeat(self, client, request, response).await,
            Api::LeaveGroup => groups::classic::leave(self, client, request, response).await,
            Api::ConsumerGroupHeartbeat => {
                groups::consumer::heartbeat(self, client, request, response).await
            }
            Api::DescribeGroups => {
                groups::describe::as_classic(self, client, request, response).await
            }
            Api::ConsumerGroupDescribe => {
                groups::describe::as_consumer(self, client, request, response).await
            }
            Api::DeleteGroups => groups::describe::delete(self, client, request, response).await,
            Api::OffsetCommit => groups::offsets::commit(self, client, request, response).await,
            Api::OffsetFetch => groups::offsets::fetch(self, client, request, response).await,
            Api::OffsetDelete => groups::offsets::delete(self, client, request, response).await,
            Api::DescribeTopicPartitions => {
                metadata::describe_partitions(self, client, request, response).await
            }
            Api::AddPartitionsToTxn
            | Api::AddOffsetsToTxn
            | Api::TxnOffsetCommit
            | Api::EndTxn
            | Api::DescribeTransactions
            | Api::ListTransactions
            | Api::DescribeProducers
            | Api::WriteTxnMarkers => transactions::handle(self, client, request, response).await,
            Api::ShareGroupHeartbeat
            | Api::ShareGroupDescribe
            | Api::ShareFetch
            | Api::ShareAcknowledge
            | Api::DescribeShareGroupOffsets
            | Api::AlterShareGroupOffsets
            | Api::DeleteShareGroupOffsets => {
                share::handle(self, client, request, response).boxed().await
            }
            Api::DescribeAcls => access::describe(self, client, request, response).await,
            Api::CreateAcls => access::create(self, client, request, response).await,
            Api::DeleteAcls => access::delete(self, client, request, response).await,
            Api::DescribeClientQuotas => quotas::describe(self, client, request, response).await,
            Api::AlterClientQuotas => quotas::alter(client, request, response).await,
            Api::Fetch => fetch::handle(self, client, request, response).await,
            Api::ListOffsets => offsets::list(self, client, request, response).await,
            Api::OffsetForLeaderEpoch => offsets::of_epochs(self, client, request, response).await,
            Api::InitProducerId => producer_id::handle(self, client, request, response).await,
            Api::CreateTopics => topics::create(self, client, request, response).await,
            Api::DeleteTopics => topics::delete(self, client, request, response).await,
            Api::CreatePartitions => partitions::create(client, request, response).await,
            Api::DeleteRecords => records::delete(client, request, response).await,
            Api::DescribeConfigs => configs::describe(self, client, request, response).await,
            Api::AlterConfigs => configs::replace(self, client, request, response).await,
            Api::IncrementalAlterConfigs => configs::alter(self, client, request, response).await,
            Api::DescribeLogDirs => log_dirs::describe(self, client, request, response).await,
            Api::AlterReplicaLogDirs => log_dirs::alter(self, client, request, response).await,
            Api::DescribeCluster => cluster::describe(self, client, request, response).await,
            _ => admin::handle(self, client, request, response).boxed().await,
        }
    }
}
