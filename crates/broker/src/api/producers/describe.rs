//! Lists the producers that a partition remembers, with their open transactions.

use flotilla_protocol::v1;
use flotilla_raft::{AppendError, Ends, Partition};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::partition::ProducerSummary;
use flotilla_types::{PartitionIndex, ProducerId, Sequence};

use super::ProducerService;
use crate::core::call::{Access, Audit, Call, LeaderCall, ToPartitionLeader};
use crate::core::node::Node;

impl Call for v1::DescribeProducersRequest {
    type Service = ProducerService;
    type Route = ToPartitionLeader;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Consume, Resource::Topic(&self.topic))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LeaderCall for v1::DescribeProducersRequest {
    fn topic(&self) -> &str {
        &self.topic
    }

    fn partition(&self) -> PartitionIndex {
        PartitionIndex::new(self.partition)
    }

    fn no_forward(&self) -> bool {
        self.no_forward
    }

    async fn handle(self, _: &Node, partition: &Partition) -> Result<Self::Response, AppendError> {
        partition.confirm_leading().await?;
        let ends = Ends::of(partition);
        let producers = partition.producers().into_iter();
        let producers = producers.filter(|(_, one)| !self.open_only || one.transaction.is_some());
        Ok(v1::DescribeProducersResponse {
            producers: producers.map(|(id, one)| message(id, &one)).collect(),
            last_stable_offset: ends.stable.get(),
            high_watermark: ends.high_watermark.get(),
        })
    }
}

fn message(id: ProducerId, producer: &ProducerSummary) -> v1::PartitionProducer {
    v1::PartitionProducer {
        producer_id: id.get(),
        producer_epoch: producer.epoch.get().into(),
        last_sequence: producer.last_sequence.map(Sequence::get),
        last_active_ms: producer.active_at.as_millis(),
        open_transaction: producer.transaction.map(|open| v1::PartitionTransaction {
            number: open.number.get(),
            first_offset: open.first_offset.get(),
            opened_ms: open.opened_at.as_millis(),
        }),
    }
}
