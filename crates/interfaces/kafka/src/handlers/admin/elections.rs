//! ElectLeaders. A preferred election transfers the leadership to the first replica. There are no unclean elections.

use flotilla_client::{Client, ErrorCode};
use futures::future::join_all;

use super::placements::{Outcomes, Placements, write_outcomes};
use super::{Deadline, require_alter_cluster};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;
use crate::handlers::repeats::merged_distinct;
use crate::handlers::response_error::{ResponseError, code_of};
use crate::handlers::{Call, Handled};

/// The types of elections.
const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;
/// The number of transfers that one request has in progress.
const CONCURRENT_TRANSFERS: usize = 32;

/// The elections of one request.
struct Elections<'a> {
    client: &'a Client,
    placements: Placements,
    is_unclean: bool,
    deadline: Deadline,
}

pub(super) async fn elect(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let kind = if call.version >= 1 {
        request.i8()?
    } else {
        PREFERRED
    };
    let named = request.nullable_array(|request| {
        let topic = (request.string()?, request.array(Reader::u32)?);
        request.end()?;
        Ok(topic)
    })?;
    let named = named.map(merged_distinct);
    let deadline = Deadline::after(request.i32()?);
    let outcomes = elect_all(call, client, kind, named.as_deref(), deadline).await;
    response.throttle_time();
    if call.version >= 1 {
        response.i16(code_of(&outcomes));
    }
    // Version 0 has errors only for partitions.
    let outcomes = outcomes.unwrap_or_else(|error| {
        let topics = named.into_iter().flatten().map(|(topic, indexes)| {
            let failed = indexes.into_iter().map(|index| (index, Err(error.clone())));
            (topic, failed.collect())
        });
        topics.collect()
    });
    write_outcomes(response, outcomes);
    response.end();
    Ok(())
}

/// Without names, the outcomes leave out the partitions that need no election.
async fn elect_all(
    call: &Call,
    client: &Client,
    kind: i8,
    named: Option<&[(String, Vec<u32>)]>,
    deadline: Deadline,
) -> Result<Outcomes, ResponseError> {
    require_alter_cluster(client).await?;
    if !matches!(kind, PREFERRED | UNCLEAN) {
        return Err(ResponseError::new(
            KafkaError::INVALID_REQUEST,
            "unknown type of election",
        ));
    }
    let placements = match named {
        // The right to alter the cluster covers every partition that the caller names.
        Some(topics) => Placements::of_topics(call.session.node_client()?, topics).await?,
        None => Placements::of_all(client).await?,
    };
    let topics = named.map_or_else(|| placements.all_indexes(), <[_]>::to_vec);
    let elections = Elections {
        client,
        placements,
        is_unclean: kind == UNCLEAN,
        deadline,
    };
    let mut outcomes = Outcomes::new();
    for (topic, indexes) in topics {
        let mut partitions: Vec<(u32, Result<(), ResponseError>)> = Vec::new();
        for chunk in indexes.chunks(CONCURRENT_TRANSFERS) {
            let mut running = Vec::new();
            for index in chunk {
                running.push(elections.elect(&topic, *index));
            }
            let results = join_all(running).await;
            partitions.extend(chunk.iter().copied().zip(results));
        }
        if named.is_none() {
            partitions.retain(|(_, outcome)| code_of(outcome) != KafkaError::ELECTION_NOT_NEEDED.0);
        }
        outcomes.push((topic, partitions));
    }
    Ok(outcomes)
}

impl Elections<'_> {
    async fn elect(&self, topic: &str, index: u32) -> Result<(), ResponseError> {
        let (name, partition) = self.placements.find(topic, index)?;
        let leader = partition.leader.map(|leader| leader.node);
        let preferred = partition.replicas.first().copied();
        if leader.is_some() && (self.is_unclean || leader == preferred) {
            return Err(ResponseError::new(
                KafkaError::ELECTION_NOT_NEEDED,
                "the partition has such a leader",
            ));
        }
        if self.is_unclean {
            let message = "only a majority of the replicas elects a leader: start their nodes, or recover from a lost majority";
            return Err(ResponseError::new(
                KafkaError::ELIGIBLE_LEADERS_NOT_AVAILABLE,
                message,
            ));
        }
        let unavailable = KafkaError::PREFERRED_LEADER_NOT_AVAILABLE;
        let (Some(_), Some(preferred)) = (leader, preferred) else {
            return Err(ResponseError::new(
                unavailable,
                "the partition has no leader that could hand over",
            ));
        };
        self.deadline.check()?;
        let admin = self.client.admin();
        match admin
            .transfer_leader(&name.topic, name.partition, preferred)
            .await
        {
            Ok(_) => Ok(()),
            Err(error) if error.code().is_retryable() || error.code() == ErrorCode::UnknownNode => {
                Err(ResponseError::new(unavailable, error.to_string()))
            }
            Err(error) => Err(ResponseError::of_cluster(error)),
        }
    }
}
