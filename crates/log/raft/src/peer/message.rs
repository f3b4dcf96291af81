//! Encodes Raft requests and responses as frame bodies.

use bytes::{BufMut, Bytes, BytesMut};
use flotilla_batch::RecordBatch;
use flotilla_protocol::Pieces;
use flotilla_state::partition::{batch_bytes, rewritten_batches};
use flotilla_storage::{EntryKind, LogEntry};
use flotilla_types::RaftGroupId;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};

use crate::codec::{DecodeError, FORMAT, Reader, Writer, from_stored, to_log_id, to_stored};
use crate::group::{QuietClaim, RemovalProgress};
use crate::type_config::{RaftLogId, SnapshotMeta, TypeConfig, Vote};

/// Copying a payload up to this size costs less than a piece of its own.
const COPIED_BYTES_MAX: usize = 768;

type AppendRequest = AppendEntriesRequest<TypeConfig>;

/// Why a node did not process a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum RequestError {
    /// The node has no replica of the group, or not yet.
    NoReplica = 1,
    /// The run of appends to which the request belongs has ended.
    StreamEnded = 2,
    /// The group has stopped.
    Stopped = 3,
    /// An entry's bytes do not match their checksum.
    Corrupt = 4,
    /// The snapshot is larger than the node accepts.
    TooLarge = 5,
}

/// A response.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Reply {
    Matched(Option<RaftLogId>),
    Conflict(RaftLogId),
    HigherVote(Vote),
    Vote(VoteResponse<TypeConfig>),
    Refused(RequestError),
    RemovalProgress(RemovalProgress),
    /// Response to a ping, and to messages that only need an acknowledgement.
    Here,
    /// Response to a ping from a node whose disk is slow or full, whose clock is wrong, or that has a broken link. Other
    /// nodes should lead instead.
    HereAndStrained,
    /// Response to claims about idle groups: the groups for which this node does not agree.
    NotQuiet(Vec<RaftGroupId>),
}

/// Encodes a request without copying the entries. The other fields are written between them.
pub(crate) fn encode_append(request: &AppendRequest) -> Pieces {
    let mut pieces = Pieces::new();
    let mut out = BytesMut::with_capacity(COPIED_BYTES_MAX + 96 + 32 * request.entries.len());
    out.put_u8(FORMAT);
    out.put_vote(&request.vote);
    out.put_optional_log_id(request.prev_log_id.as_ref());
    out.put_optional_log_id(request.leader_commit.as_ref());
    out.put_u32(request.entries.len() as u32);
    for entry in &request.entries {
        let stored = to_stored(entry);
        out.put_log_id(&entry.log_id);
        out.put_u8(kind_number(stored.kind));
        out.put_u32(stored.payload.len() as u32);
        if stored.payload.len() <= COPIED_BYTES_MAX {
            out.put_slice(&stored.payload);
        } else {
            pieces.push(out.split().freeze());
            pieces.push(stored.payload);
        }
    }
    pieces.push(out.freeze());
    pieces
}

/// Decodes a request. The entries share the memory of the frame.
pub(crate) fn decode_append(body: Bytes) -> Result<AppendRequest, DecodeError> {
    let mut reader = Reader::new(body);
    reader.version()?;
    let vote = reader.vote()?;
    let prev_log_id = reader.optional_log_id()?;
    let leader_commit = reader.optional_log_id()?;
    let count = reader.u32("the number of entries")?;
    let mut entries = Vec::new();
    let mut previous = prev_log_id;
    for _ in 0..count {
        let log_id = reader.log_id()?;
        require_successor(previous, log_id)?;
        previous = Some(log_id);
        let id = to_log_id(&log_id);
        let kind = kind_of(reader.u8("an entry's kind")?)?;
        let length = reader.u32("an entry's length")? as usize;
        let payload = reader.take(length, "an entry's payload")?;
        entries.push(from_stored(LogEntry { id, kind, payload })?);
    }
    reader.finish("a replication request")?;
    Ok(AppendRequest {
        vote,
        prev_log_id,
        entries,
        leader_commit,
    })
}

/// openraft relies on entries whose indexes have no gaps and whose terms do not fall.
fn require_successor(previous: Option<RaftLogId>, next: RaftLogId) -> Result<(), DecodeError> {
    let previous_index = previous.map(|id| id.index);
    if next.index.checked_sub(1) == previous_index && Some(next) > previous {
        return Ok(());
    }
    Err(DecodeError::Unknown {
        what: "the index of an entry that must continue the log",
        value: next.index,
    })
}

/// Verifies the checksums of the record batches in a request, so that data damaged by the network or by faulty
/// memory is not stored.
pub(crate) fn verify_batches(
    group: RaftGroupId,
    request: &AppendRequest,
) -> Result<(), RequestError> {
    if group == RaftGroupId::METADATA {
        return Ok(());
    }
    for entry in &request.entries {
        let crate::type_config::Payload::Normal(command) = &entry.payload else {
            continue;
        };
        if let Some(batch) = batch_bytes(&command.0) {
            RecordBatch::parse(batch).map_err(|_| RequestError::Corrupt)?;
        }
        let rewritten = rewritten_batches(&command.0).map_err(|_| RequestError::Corrupt)?;
        for stored in rewritten.into_iter().flatten() {
            RecordBatch::parse(stored.batch.into_bytes()).map_err(|_| RequestError::Corrupt)?;
        }
    }
    Ok(())
}

fn kind_number(kind: EntryKind) -> u8 {
    match kind {
        EntryKind::Blank => 0,
        EntryKind::Membership => 1,
        EntryKind::Command => 2,
    }
}

fn kind_of(number: u8) -> Result<EntryKind, DecodeError> {
    match number {
        0 => Ok(EntryKind::Blank),
        1 => Ok(EntryKind::Membership),
        2 => Ok(EntryKind::Command),
        _ => Err(DecodeError::Unknown {
            what: "the kind of an entry",
            value: number.into(),
        }),
    }
}

pub(crate) fn encode_vote_request(request: &VoteRequest<TypeConfig>) -> Bytes {
    let mut out = BytesMut::with_capacity(40);
    out.put_u8(FORMAT);
    out.put_vote(&request.vote);
    out.put_optional_log_id(request.last_log_id.as_ref());
    out.put_u8(request.leadership_transfer_from.is_some().into());
    out.freeze()
}

pub(crate) fn decode_vote_request(body: Bytes) -> Result<VoteRequest<TypeConfig>, DecodeError> {
    let mut reader = Reader::new(body);
    reader.version()?;
    let vote = reader.vote()?;
    let last_log_id = reader.optional_log_id()?;
    // Only earlier releases apply a lease to votes, unless they are part of a transfer.
    reader.bool("the transfer flag")?;
    reader.finish("a vote request")?;
    Ok(VoteRequest::new(vote, last_log_id))
}

pub(crate) fn encode_transfer(request: &TransferLeaderRequest<TypeConfig>) -> Bytes {
    let mut out = BytesMut::with_capacity(48);
    out.put_u8(FORMAT);
    out.put_vote(request.from_leader());
    out.put_u64(*request.to_node_id());
    out.put_optional_log_id(request.last_log_id());
    out.freeze()
}

pub(crate) fn decode_transfer(
    body: Bytes,
) -> Result<TransferLeaderRequest<TypeConfig>, DecodeError> {
    let mut reader = Reader::new(body);
    reader.version()?;
    let from = reader.vote()?;
    let to = reader.u64("the next leader")?;
    let last_log_id = reader.optional_log_id()?;
    reader.finish("a leadership transfer")?;
    Ok(TransferLeaderRequest::new(from, to, last_log_id))
}

pub(crate) fn encode_snapshot_head(vote: &Vote, meta: &SnapshotMeta) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(FORMAT);
    out.put_vote(vote);
    out.put_optional_log_id(meta.last_log_id.as_ref());
    out.put_stored_membership(&meta.last_membership);
    out.freeze()
}

pub(crate) fn decode_snapshot_head(body: Bytes) -> Result<(Vote, SnapshotMeta), DecodeError> {
    let mut reader = Reader::new(body);
    reader.version()?;
    let vote = reader.vote()?;
    let meta = SnapshotMeta {
        last_log_id: reader.optional_log_id()?,
        last_membership: reader.stored_membership()?,
    };
    reader.finish("a snapshot's description")?;
    if let Some(last) = meta.last_log_id
        && last.leader_id.term > vote.leader_id.term
    {
        return Err(DecodeError::Unknown {
            what: "the term of a snapshot, which cannot exceed that of its leader",
            value: last.leader_id.term,
        });
    }
    Ok((vote, meta))
}

pub(crate) fn encode_claims(claims: &[QuietClaim]) -> Bytes {
    let mut out = BytesMut::with_capacity(8 + 48 * claims.len());
    out.put_u8(FORMAT);
    out.put_u32(claims.len() as u32);
    for claim in claims {
        out.put_u32(claim.group.get());
        out.put_vote(&claim.vote);
        out.put_log_id(&claim.last);
    }
    out.freeze()
}

pub(crate) fn decode_claims(body: Bytes) -> Result<Vec<QuietClaim>, DecodeError> {
    let mut reader = Reader::new(body);
    reader.version()?;
    let count = reader.u32("the number of claims")?;
    let claims = (0..count)
        .map(|_| {
            Ok(QuietClaim {
                group: RaftGroupId::new(reader.u32("a group")?),
                vote: reader.vote()?,
                last: reader.log_id()?,
            })
        })
        .collect::<Result<_, DecodeError>>()?;
    reader.finish("claims")?;
    Ok(claims)
}

impl Reply {
    /// Whether the replica has accepted the sender of an append or a heartbeat as its leader.
    pub(crate) const fn accepts_leader(&self) -> bool {
        matches!(self, Self::Matched(_) | Self::Conflict(_))
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(48);
        out.put_u8(FORMAT);
        match self {
            Self::Matched(log_id) => {
                out.put_u8(1);
                out.put_optional_log_id(log_id.as_ref());
            }
            Self::Conflict(log_id) => {
                out.put_u8(2);
                out.put_log_id(log_id);
            }
            Self::HigherVote(vote) => {
                out.put_u8(3);
                out.put_vote(vote);
            }
            Self::Vote(response) => {
                out.put_u8(4);
                out.put_vote(&response.vote);
                out.put_optional_log_id(response.last_log_id.as_ref());
                out.put_u8(response.vote_granted.into());
            }
            Self::Refused(refusal) => {
                out.put_u8(6);
                out.put_u8(*refusal as u8);
            }
            Self::RemovalProgress(removal) => {
                out.put_u8(7);
                match removal {
                    RemovalProgress::Settled(membership) => {
                        out.put_u8(1);
                        out.put_log_id(membership);
                    }
                    RemovalProgress::Moving => out.put_u8(2),
                    RemovalProgress::NotLeader => out.put_u8(3),
                    RemovalProgress::Needed => out.put_u8(4),
                }
            }
            Self::Here => out.put_u8(8),
            Self::HereAndStrained => out.put_u8(10),
            Self::NotQuiet(groups) => {
                out.put_u8(9);
                out.put_u32(groups.len() as u32);
                for group in groups {
                    out.put_u32(group.get());
                }
            }
        }
        out.freeze()
    }

    pub(crate) fn decode(body: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(body);
        reader.version()?;
        let reply = match reader.u8("the kind of a reply")? {
            1 => Self::Matched(reader.optional_log_id()?),
            2 => Self::Conflict(reader.log_id()?),
            3 => Self::HigherVote(reader.vote()?),
            4 => {
                let vote = reader.vote()?;
                let last_log_id = reader.optional_log_id()?;
                let granted = reader.bool("a vote's verdict")?;
                Self::Vote(VoteResponse::new(vote, last_log_id, granted))
            }
            6 => Self::Refused(match reader.u8("a refusal")? {
                1 => RequestError::NoReplica,
                2 => RequestError::StreamEnded,
                3 => RequestError::Stopped,
                4 => RequestError::Corrupt,
                5 => RequestError::TooLarge,
                value => {
                    return Err(DecodeError::Unknown {
                        what: "the reason of a refusal",
                        value: value.into(),
                    });
                }
            }),
            7 => Self::RemovalProgress(match reader.u8("a replica's standing")? {
                1 => RemovalProgress::Settled(reader.log_id()?),
                2 => RemovalProgress::Moving,
                3 => RemovalProgress::NotLeader,
                4 => RemovalProgress::Needed,
                value => {
                    return Err(DecodeError::Unknown {
                        what: "a replica's standing",
                        value: value.into(),
                    });
                }
            }),
            8 => Self::Here,
            9 => {
                let count = reader.u32("the number of groups")?;
                let groups = (0..count).map(|_| reader.u32("a group").map(RaftGroupId::new));
                Self::NotQuiet(groups.collect::<Result<_, _>>()?)
            }
            10 => Self::HereAndStrained,
            value => {
                return Err(DecodeError::Unknown {
                    what: "the type of a response",
                    value: value.into(),
                });
            }
        };
        reader.finish("a reply")?;
        Ok(reply)
    }
}

impl From<AppendResult<TypeConfig>> for Reply {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(matched) => Self::Matched(matched),
            Err(AppendError::Conflict { log_id, .. }) => Self::Conflict(log_id),
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::type_config::{Command, CommittedLeaderId, Entry, Payload};

    fn log_id(term: u64, index: u64) -> RaftLogId {
        RaftLogId::new(CommittedLeaderId::new(term), index)
    }

    #[test]
    fn entries_that_do_not_continue_the_log_are_refused() {
        for ids in [[(3, 11), (3, 12)], [(3, 10), (3, 12)], [(4, 10), (3, 11)]] {
            let entries = ids.map(|(term, index)| Entry {
                log_id: log_id(term, index),
                payload: Payload::Blank,
            });
            let request = AppendRequest {
                vote: Vote::new_committed(4, 2),
                prev_log_id: Some(log_id(3, 9)),
                entries: entries.into(),
                leader_commit: None,
            };
            let body = encode_append(&request).into_bytes();
            assert!(decode_append(body).is_err(), "{ids:?}");
        }
    }

    #[test]
    fn snapshot_of_a_later_term_than_its_leader_is_refused() {
        let meta = SnapshotMeta {
            last_log_id: Some(log_id(5, 9)),
            ..SnapshotMeta::default()
        };
        let head = |term| encode_snapshot_head(&Vote::new_committed(term, 2), &meta);
        assert!(decode_snapshot_head(head(5)).is_ok());
        assert!(decode_snapshot_head(head(4)).is_err());
    }

    #[test]
    fn replication_requests_round_trip() {
        let request = AppendRequest {
            vote: Vote::new_committed(4, 2),
            prev_log_id: Some(log_id(3, 9)),
            entries: vec![
                Entry {
                    log_id: log_id(4, 10),
                    payload: Payload::Blank,
                },
                Entry {
                    log_id: log_id(4, 11),
                    payload: Payload::Normal(Command(Bytes::from_static(b"records"))),
                },
            ],
            leader_commit: None,
        };
        let body = encode_append(&request).into_bytes();
        let read = decode_append(body.clone()).unwrap();
        assert_eq!(read.vote, request.vote);
        assert_eq!(read.prev_log_id, request.prev_log_id);
        assert_eq!(read.entries, request.entries);
        for length in 0..body.len() {
            assert!(decode_append(body.slice(..length)).is_err());
        }
    }

    #[test]
    fn claims_round_trip() {
        let claims = [1, 90_000].map(|group| QuietClaim {
            group: RaftGroupId::new(group),
            vote: Vote::new_committed(4, 2),
            last: log_id(4, 10),
        });
        let body = encode_claims(&claims);
        assert_eq!(decode_claims(body.clone()), Ok(claims.to_vec()));
        for length in 0..body.len() {
            assert!(decode_claims(body.slice(..length)).is_err());
        }
    }

    #[test]
    fn replies_round_trip() {
        let vote = Vote::new(7, 1);
        let replies = [
            Reply::Matched(None),
            Reply::Matched(Some(log_id(1, 2))),
            Reply::Conflict(log_id(1, 2)),
            Reply::HigherVote(vote),
            Reply::Vote(VoteResponse::new(vote, Some(log_id(1, 2)), true)),
            Reply::Refused(RequestError::StreamEnded),
            Reply::RemovalProgress(RemovalProgress::Needed),
            Reply::RemovalProgress(RemovalProgress::Settled(log_id(3, 77))),
            Reply::Here,
            Reply::HereAndStrained,
            Reply::NotQuiet(vec![RaftGroupId::new(7), RaftGroupId::new(900)]),
        ];
        for reply in replies {
            assert_eq!(Reply::decode(reply.encode()), Ok(reply));
        }
    }
}
