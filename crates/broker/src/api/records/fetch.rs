//! The `Fetch` service.
//!
//! Any replica can serve records, but only the leader knows the end of the log. A client that was told that a
//! record is stored must find it on every node. Therefore, if a request depends on the end of the log, a
//! follower asks the leader for it, and then serves the records from its own replica as it catches up.
//! Without a majority, the end of this replica takes its place: see [`majority`].

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use flotilla_local::{PartitionReader, ReadTarget};
use flotilla_protocol::limits::GRPC_MESSAGE_BYTES_MAX;
use flotilla_protocol::v1::fetch_client::FetchClient;
use flotilla_protocol::{
    ApiError, Method, OffsetRange, OffsetSpec, Rpc, fetch_response, receive_fetch, v1,
};
use flotilla_raft::{Ends, Isolation, Partition};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{ErrorCode, NodeId, Offset, Principal, TopicName};
use futures::{Stream, StreamExt, TryStreamExt};
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http;

use super::fetch_request::FetchOptions;
use super::list_offsets::{Wanted, list_offsets, offset_at_leader, offset_in};
use super::lost_position;
use super::paced::PacedFetch;
use super::plain_responses::PlainResponses;
use super::reader::{LocalReader, Reader, Span};
use super::relay::relay;
use crate::core::call::{
    Access, ApiService, Audit, Call, Local, LocalCall, StreamingCall, dispatch_stream,
};
use crate::core::copy_note::CopyNote;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::router::{Forwarding, LeaderLocation, Located};
use crate::core::{errors, majority};

/// Maximum time that a fetch waits for a leader, or for this node to open the partition.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct FetchService {
    node: Arc<Node>,
}

pub(crate) type FetchResponses =
    Pin<Box<dyn Stream<Item = Result<v1::FetchResponse, Status>> + Send>>;

impl FetchService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }

    async fn open(
        &self,
        request: v1::FetchRequest,
        options: &FetchOptions,
        origin: &Origin,
    ) -> Result<FetchResponses, ApiError> {
        let (located, partition) = self.find_replica(options, origin).await?;
        let Some(partition) = partition else {
            return self.forward(request, &located, options, origin).await;
        };
        let span = self.span(&partition, &located, options, origin).await?;
        let name = options.name.clone();
        let reader = Reader::new(self.node.clone(), partition, located, options, span, origin);
        Ok(self.while_allowed(reader.into_stream(), origin, &name))
    }

    /// Opens a reader of the local interface. Its client must find a node with a replica itself.
    pub(crate) async fn open_local(
        &self,
        caller: Principal,
        target: ReadTarget,
    ) -> Result<Box<dyn PartitionReader>, ApiError> {
        let copy_note = CopyNote::default();
        // The interface applies the quota.
        let origin = Origin::of_interface(caller, None).accepting_copy(copy_note.clone());
        majority::require_registered(&self.node, &origin).await?;
        self.node.require_current_rules(&origin)?;
        let options = FetchOptions::local(target);
        let found = self.find_replica(&options, &origin).await;
        let (located, partition) = found.map_err(|error| copy_note.qualify(error))?;
        let partition = partition.ok_or_else(errors::replica_moved)?;
        let span = self.span(&partition, &located, &options, &origin).await?;
        let node = Arc::clone(&self.node);
        let reader = LocalReader::new(node, partition, located, &options, span, origin);
        Ok(Box::new(reader))
    }

    /// Checks access, and finds the partition. The replica is `None` if only other nodes can serve it.
    async fn find_replica(
        &self,
        options: &FetchOptions,
        origin: &Origin,
    ) -> Result<(Located, Option<Partition>), ApiError> {
        self.node.meters.fetch_requests.increment(1);
        self.node.refuse_when_stopping()?;
        let topic = Resource::Topic(options.name.as_str());
        self.node.allow(origin, AccessAction::Consume, topic)?;
        let located = self.locate(options).await?;
        lost_position::refuse(&self.node.state(), &located, options)?;
        if !self.node.has_replica(&located) {
            return Ok((located, None));
        }
        let opened = self.node.wait_opened(&located);
        let partition = timeout_at(Instant::now() + LEADER_TIMEOUT, opened)
            .await
            .map_err(|_| errors::no_leader(&located.name, located.index))??;
        let is_complete = !partition.lacks_records();
        Ok((located, is_complete.then_some(partition)))
    }

    /// Returns the responses in the format that the client has requested.
    pub(super) async fn respond(
        &self,
        request: v1::FetchRequest,
        origin: &Origin,
    ) -> Result<FetchResponses, ApiError> {
        let mut options = FetchOptions::read(&request)?;
        let paced = origin
            .payer()
            .map(|payer| PacedFetch::new(payer, &mut options));
        let paced = paced.transpose()?;
        let mut responses = self.open(request, &options, origin).await?;
        if let Some(paced) = paced {
            responses = paced.apply(responses, self.node.stop.clone());
        }
        Ok(if options.plain_records {
            Box::pin(PlainResponses::new(responses, &options, origin.share()).into_stream())
        } else {
            responses
        })
    }

    /// Reads plain records for this node at the leader, because a follower can learn some milliseconds later that they are
    /// committed. The stream ends when there is another leader, or none.
    pub(super) async fn respond_at_leader(
        self,
        request: v1::FetchRequest,
    ) -> Result<FetchResponses, ApiError> {
        let options = FetchOptions::read(&request)?;
        let (node, located) = (self.node.clone(), self.locate(&options).await?);
        let leader = leader_of(&node, &located).await?;
        let opened = async move {
            let origin = Origin::default();
            if leader == self.node.id {
                return self.respond(request, &origin).await;
            }
            let responses = self.forward_to(leader, request, &options, &origin).await?;
            Ok::<FetchResponses, _>(
                PlainResponses::new(responses, &options, origin.share())
                    .into_stream()
                    .boxed(),
            )
        };
        let is_replaced = async move {
            while leader_of(&node, &located).await.ok() == Some(leader) {
                sleep(LEADER_CHECK_INTERVAL).await;
            }
        };
        let responses = futures::stream::once(opened)
            .map_err(Status::from)
            .try_flatten();
        Ok(responses.take_until(is_replaced).boxed())
    }

    /// Ends the stream when the caller loses access, because the rules change or its credentials expire.
    fn while_allowed(
        &self,
        responses: impl Stream<Item = Result<v1::FetchResponse, Status>> + Send + 'static,
        origin: &Origin,
        topic: &TopicName,
    ) -> FetchResponses {
        let (node, origin, topic) = (self.node.clone(), origin.clone(), topic.clone());
        let mut is_refused = false;
        let responses = responses.map(move |response| {
            let topic = Resource::Topic(topic.as_str());
            node.allow(&origin, AccessAction::Consume, topic)?;
            response
        });
        Box::pin(responses.take_while(move |response| {
            let goes_on = !is_refused;
            is_refused = response.is_err();
            std::future::ready(goes_on)
        }))
    }

    async fn locate(&self, options: &FetchOptions) -> Result<Located, ApiError> {
        let FetchOptions { name, index, .. } = options;
        let located = self.node.locate(name, *index).await?;
        let wanted = options.topic.unwrap_or(located.topic);
        if located.topic == wanted {
            return Ok(located);
        }
        // This node may not have received the metadata of the newer topic yet.
        self.node.catch_up().await?;
        let located = self.node.locate(name, *index).await?;
        if located.topic == wanted {
            Ok(located)
        } else {
            Err(errors::another_topic(name, wanted, located.topic))
        }
    }

    async fn forward(
        &self,
        request: v1::FetchRequest,
        located: &Located,
        options: &FetchOptions,
        origin: &Origin,
    ) -> Result<FetchResponses, ApiError> {
        let forwarding = Forwarding::of(origin, options.no_forward);
        let peer = self.node.route_to_replica(located, forwarding).await?;
        self.forward_to(peer, request, options, origin).await
    }

    async fn forward_to(
        &self,
        peer: NodeId,
        mut request: v1::FetchRequest,
        options: &FetchOptions,
        origin: &Origin,
    ) -> Result<FetchResponses, ApiError> {
        let channel = self.node.peers.channel_for_fetch(peer).await?;
        request.max_bytes = options.bytes_max as u32;
        request.plain_records = false;
        request.accepts_gaps = options.accepts_gaps;
        request.accepts_transactional = options.accepts_transactional;
        let request = origin.offer_copy(origin.forward_stream(request, self.node.peers.cluster()));
        let client = FetchClient::new(channel.channel.clone());
        let mut client = client.max_decoding_message_size(GRPC_MESSAGE_BYTES_MAX);
        self.node.meters.forwarded.increment(1);
        let response = client.fetch(request).await;
        let responses = response.map_err(|status| self.node.peers.failed_to_read(peer, &status))?;
        let responses = relay(
            self.node.clone(),
            peer,
            channel,
            origin.note_response(responses),
            options.bytes_max,
        );
        Ok(self.while_allowed(responses, origin, &options.name))
    }

    /// Returns the start offset of the fetch and the end of the log.
    async fn span(
        &self,
        partition: &Partition,
        located: &Located,
        options: &FetchOptions,
        origin: &Origin,
    ) -> Result<Span, ApiError> {
        let log_start = self.node.log_start(partition, located.topic).await?;
        let start = match options.start {
            OffsetSpec::Offset(offset) => Some(offset),
            OffsetSpec::Earliest => Some(log_start),
            OffsetSpec::Latest | OffsetSpec::Timestamp(_) => None,
        };
        let (isolation, here) = (options.isolation, Ends::of(partition));
        let here_end = here.at(isolation);
        let end_is_here = options.end_offset.is_some_and(|end| end <= here_end);
        let look_up_at = |spec, isolation| {
            self.look_up(partition, located, Wanted::new(spec, isolation), origin)
        };
        let look_up = |spec| look_up_at(spec, isolation);
        let log_end = match start {
            Some(start) if start <= here.high_watermark && (options.follow || end_is_here) => {
                majority::note_if_missing(&self.node, located.group, origin);
                here_end
            }
            _ => look_up(OffsetSpec::Latest).await?,
        };
        let start = match (start, options.start) {
            (Some(start), _) => start,
            (None, spec @ OffsetSpec::Timestamp(_)) => look_up(spec).await?,
            (None, _) => log_end,
        };
        // The record that matches the timestamp may have been appended in the meantime.
        let log_end = match options.start {
            OffsetSpec::Timestamp(_) => log_end.max(start),
            _ => log_end,
        };
        // A reader may start behind an open transaction. It gets nothing until that has ended.
        let mut last_start = log_end.max(here.high_watermark);
        if start > last_start && isolation == Isolation::Committed {
            last_start = Box::pin(look_up_at(OffsetSpec::Latest, Isolation::Uncommitted)).await?;
        }
        if let Some(missing) = origin.missing_majority().filter(|_| start > last_start) {
            return Err(missing.doubt(format_args!(
                "offset {start} is after the end of the log at offset {last_start}"
            )));
        }
        check_start(start, log_start, last_start)?;
        let from_log_start = matches!(options.start, OffsetSpec::Earliest);
        Ok(Span {
            start,
            log_end,
            from_log_start,
            is_copy: origin.missing_majority().is_some(),
        })
    }

    /// Asks the leader for an offset, or this replica if there is no majority.
    async fn look_up(
        &self,
        partition: &Partition,
        located: &Located,
        wanted: Wanted,
        origin: &Origin,
    ) -> Result<Offset, ApiError> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        match offset_at_leader(&self.node, located, wanted, &Origin::default(), deadline).await {
            Ok(offset) => Ok(offset),
            Err(error) => {
                majority::use_copy(&self.node, located.group, origin, error)?;
                offset_in(&self.node, partition, located.topic, wanted).await
            }
        }
    }
}

impl ApiService for FetchService {
    fn node(&self) -> &Node {
        &self.node
    }
}

/// The call `Fetch`.
pub(crate) struct FetchStream(v1::FetchRequest);

impl Rpc for FetchStream {
    type Response = FetchResponses;

    const METHOD: Method = Method::FETCH;
}

impl StreamingCall for FetchStream {
    /// The responses are large, and are sent in the pieces in which they were read, without copying.
    async fn serve(
        service: Arc<FetchService>,
        request: http::Request<Body>,
    ) -> http::Response<Body> {
        let responses = match receive_fetch(request).await {
            Ok(request) => dispatch_stream(service, request.map(Self)).await,
            Err(status) => Err(status),
        };
        responses.map_or_else(Status::into_http, fetch_response)
    }
}

impl Call for FetchStream {
    type Service = FetchService;
    type Route = Local;

    /// `Consume` on the topic, at the start and again for each response of the stream.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for FetchStream {
    async fn handle(
        self,
        service: &FetchService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.respond(self.0, &origin).await
    }
}

impl Call for v1::ListOffsetsRequest {
    type Service = FetchService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Topic(&self.topic))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }

    fn validate(&self, node: &Node) -> Result<(), ApiError> {
        node.refuse_when_stopping()?;
        TopicName::parse(&self.topic)?;
        Ok(())
    }
}

impl LocalCall for v1::ListOffsetsRequest {
    async fn handle(
        self,
        service: &FetchService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let offsets = list_offsets(&service.node, self, &origin).await?;
        Ok(v1::ListOffsetsResponse { offsets })
    }
}

async fn leader_of(node: &Node, located: &Located) -> Result<NodeId, ApiError> {
    let deadline = Instant::now() + LEADER_TIMEOUT;
    Ok(
        match node
            .route_to_leader(located, Forwarding::Allowed, deadline)
            .await?
        {
            LeaderLocation::Here(_) => node.id,
            LeaderLocation::At(leader) => leader,
        },
    )
}

pub(super) fn check_start(
    start: Offset,
    log_start: Offset,
    log_end: Offset,
) -> Result<(), ApiError> {
    if (log_start..=log_end).contains(&start) {
        return Ok(());
    }
    let message = format!(
        "offset {start} is out of range: the log contains the offsets from {log_start} (inclusive) to \
         {log_end} (exclusive)"
    );
    let range = OffsetRange {
        log_start,
        high_watermark: log_end,
    };
    Err(ApiError::new(ErrorCode::OffsetOutOfRange, message).with_offsets(range))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fetch_starts_inside_the_log_or_at_its_end() {
        let check = |start| check_start(Offset::new(start), Offset::new(5), Offset::new(9));
        for inside in [5, 7, 9] {
            assert_eq!(check(inside), Ok(()));
        }
        for outside in [4, 10] {
            let error = check(outside).unwrap_err();
            assert_eq!(error.code, ErrorCode::OffsetOutOfRange);
            let range = error.offsets().unwrap();
            assert_eq!((range.log_start.get(), range.high_watermark.get()), (5, 9));
        }
    }
}
