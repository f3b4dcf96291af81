//! A snapshot that a peer sends in pieces.

use bytes::BytesMut;
use flotilla_types::RaftGroupId;

use super::message::{Reply, RequestError};
use crate::group::Group;
use crate::type_config::{Snapshot, SnapshotData, SnapshotMeta, Vote};

/// A snapshot that has not been received completely yet.
pub(super) struct IncomingSnapshot {
    pub(super) group: RaftGroupId,
    vote: Vote,
    meta: SnapshotMeta,
    pub(super) image: BytesMut,
}

impl IncomingSnapshot {
    pub(super) fn new(group: RaftGroupId, vote: Vote, meta: SnapshotMeta) -> Self {
        Self {
            group,
            vote,
            meta,
            image: BytesMut::new(),
        }
    }

    /// Installs the snapshot in the replica. Called when all pieces were received.
    pub(super) async fn install(self, group: &Group) -> Reply {
        let snapshot = Snapshot {
            meta: self.meta,
            snapshot: SnapshotData::new(self.image.freeze()),
        };
        match group.raft.install_full_snapshot(self.vote, snapshot).await {
            Ok(installed) => Reply::HigherVote(installed.vote),
            Err(_) => Reply::Refused(RequestError::Stopped),
        }
    }
}
