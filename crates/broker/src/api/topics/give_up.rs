//! Gives up records that are damaged and have no intact copy.

use std::ops::Range;
use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_raft::Partition;
use flotilla_state::access::Resource;
use flotilla_state::metadata::{
    ArchiveInfoCommand, GivenUpRecords, MetadataCommand, RepairCommand, Repairs,
};
use flotilla_types::{ErrorCode, Offset, PartitionId, PartitionIndex, TopicName};
use tokio::time::{Instant, timeout};

use super::TopicService;
use crate::core::audit::Change;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;
use crate::core::router::{Forwarding, LeaderLocation};

const TIMEOUT: Duration = Duration::from_secs(25);
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// One call joins this many adjacent ranges. That is more than an object of the archive has.
const RANGES_MAX: usize = 32;

impl Call for v1::GiveUpRecordsRequest {
    type Service = TopicService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Administrator
    }

    fn audit(&self) -> Audit {
        if self.dry_run {
            return Audit::NotAudited;
        }
        Audit::Entry(
            Change::new("GiveUpRecords", Resource::Topic(&self.topic))
                .with("partition", self.partition)
                .with("offset", self.offset),
        )
    }

    fn amend_audit(change: Change, response: &Self::Response) -> Option<Change> {
        let change = change.with("start_offset", response.start_offset);
        Some(change.with("end_offset", response.end_offset))
    }
}

impl LocalCall for v1::GiveUpRecordsRequest {
    async fn handle(
        self,
        service: &TopicService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let late = |_| ApiError::new(ErrorCode::Timeout, "the records were not examined in time");
        let handling = Box::pin(give_up(service.node(), self, &origin));
        timeout(TIMEOUT, handling).await.map_err(late)?
    }
}

async fn give_up(
    node: &Node,
    request: v1::GiveUpRecordsRequest,
    origin: &Origin,
) -> Result<v1::GiveUpRecordsResponse, ApiError> {
    let name = TopicName::parse(&request.topic)?;
    node.require_level(Repairs::LEVEL, "this command").await?;
    let located = node
        .locate(&name, PartitionIndex::new(request.partition))
        .await?;
    let deadline = Instant::now() + LEADER_TIMEOUT;
    let partition = match node
        .route_to_leader(&located, Forwarding::of(origin, false), deadline)
        .await?
    {
        LeaderLocation::Here(partition) => partition,
        LeaderLocation::At(leader) => {
            let channel = node.peers.channel(leader).await?;
            let request = origin.forward(request, node.peers.cluster(), 2 * TIMEOUT);
            return match call_peer(channel, request).await {
                Ok(response) => Ok(response.into_inner()),
                Err(status) => Err(node.peers.failed_to_read(leader, &status)),
            };
        }
    };
    let id = PartitionId {
        topic: located.topic,
        index: located.index,
    };
    let offset = Offset::new(request.offset);
    let lost = match given_up_before(node, id, offset) {
        Some(offsets) => offsets,
        None => lost_from(&partition, offset).await?,
    };
    if !request.dry_run {
        let command = RepairCommand::GiveUp(GivenUpRecords::new(id, lost.clone()));
        let command = MetadataCommand::ArchiveInfo(ArchiveInfoCommand::Repair(command));
        node.propose_and_apply(&command, LEADER_TIMEOUT).await?;
        tracing::warn!(topic = %name, partition = %id.index, start = %lost.start, end = %lost.end, "damaged records were given up");
    }
    Ok(v1::GiveUpRecordsResponse {
        start_offset: lost.start.get(),
        end_offset: lost.end.get(),
    })
}

/// The result of an earlier call, so that it can be repeated.
fn given_up_before(node: &Node, id: PartitionId, offset: Offset) -> Option<Range<Offset>> {
    let state = node.state();
    let given_up = state.archive_info().repairs.as_ref()?.given_up().iter();
    given_up
        .filter(|records| records.id() == id)
        .map(|records| records.offsets())
        .find(|offsets| offsets.contains(&offset))
}

/// The lost records around this offset, and those that follow directly.
async fn lost_from(partition: &Partition, offset: Offset) -> Result<Range<Offset>, ApiError> {
    let Some(mut lost) = lost_at(partition, offset).await? else {
        return Err(errors::invalid(format!(
            "no record is lost at offset {offset}: take the offset from the error of a consumer, or from `flotilla doctor`"
        )));
    };
    for _ in 1..RANGES_MAX {
        match lost_at(partition, lost.end).await? {
            Some(next) => lost.end = next.end,
            None => break,
        }
    }
    Ok(lost)
}

/// Fails if a copy may exist, but is out of reach.
async fn lost_at(partition: &Partition, offset: Offset) -> Result<Option<Range<Offset>>, ApiError> {
    if offset >= partition.high_watermark() {
        return Ok(None);
    }
    match partition
        .read_committed_batches(offset..offset.advance(1))
        .await
    {
        Ok(_) => Ok(None),
        Err(error) => match error.lost() {
            Some(lost) => Ok(Some(lost)),
            None => Err(errors::from_read(error)),
        },
    }
}
