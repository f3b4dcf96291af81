//! The row that says which recovery a directory takes part in, and how far it has come.

use std::collections::BTreeSet;

use bytes::{BufMut, Bytes};
use flotilla_types::{FoundingId, NodeId};

use super::Request;
use crate::codec::{DecodeError, FORMAT, Reader, Writer};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Marker {
    pub(super) step: Step,
    /// The founding ID of the cluster that has lost its majority, if it had one.
    pub(super) former: Option<FoundingId>,
    /// The founding ID of the cluster that the survivors form.
    pub(super) founding: FoundingId,
    pub(super) survivors: BTreeSet<NodeId>,
}

/// The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The inventory of this node is stored. Its Raft groups are unchanged, so the list of survivors can still change.
    Prepared = 1,
    /// All inventories are stored, and the Raft groups are being changed.
    Rewriting = 2,
    Done = 3,
}

impl Marker {
    /// Survivors of one cluster with the same list get the same founding ID, without a message between them. A single
    /// survivor gets a random one, so that copies of its directory become different clusters.
    pub(super) fn new(former: Option<FoundingId>, request: &Request) -> Self {
        let survivors = request.survivors.clone();
        let entropy = (survivors.len() == 1).then_some(request.entropy);
        let parts = survivors.iter().map(|node| node.get()).chain(entropy);
        Self {
            step: Step::Prepared,
            former,
            founding: FoundingId::new(parts.fold(former.map_or(0, FoundingId::get), mix)),
            survivors,
        }
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut out = vec![FORMAT, self.step as u8, self.former.is_some().into()];
        out.put_u64(self.former.map_or(0, FoundingId::get));
        out.put_u64(self.founding.get());
        out.put_node_ids(&self.survivors.iter().map(|node| node.get()).collect());
        out.into()
    }

    pub(super) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        const WHAT: &str = "the state of a recovery";
        let mut reader = Reader::new(bytes);
        reader.version()?;
        let step = match reader.u8(WHAT)? {
            1 => Step::Prepared,
            2 => Step::Rewriting,
            3 => Step::Done,
            value => {
                let value = value.into();
                return Err(DecodeError::Unknown { what: WHAT, value });
            }
        };
        let (has_former, former) = (reader.bool(WHAT)?, reader.u64(WHAT)?);
        Ok(Self {
            step,
            former: has_former.then_some(FoundingId::new(former)),
            founding: FoundingId::new(reader.u64(WHAT)?),
            survivors: reader
                .node_ids(WHAT)?
                .into_iter()
                .map(NodeId::new)
                .collect(),
        })
    }
}

/// One step of the generator SplitMix64. Unlike the hashers of the standard library, it is the same in every build.
const fn mix(state: u64, value: u64) -> u64 {
    let mixed = (state ^ value).wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
