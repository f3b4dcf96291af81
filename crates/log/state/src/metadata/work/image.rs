//! The encoding of work in the metadata image.

use std::collections::BTreeMap;

use flotilla_types::Timestamp;
use minicbor::{Decode, Encode};

use super::command::IdBody;
use super::owner::OwnerBody;
use super::{Work, WorkId, WorkTable};
use crate::DecodeError;
use crate::metadata::image::{WHAT, ensure};

#[derive(Encode, Decode)]
pub(in crate::metadata) struct WorkImage {
    #[n(0)]
    version: u64,
    #[n(1)]
    work: Vec<PieceImage>,
}

#[derive(Encode, Decode)]
struct PieceImage {
    #[n(0)]
    id: IdBody,
    #[n(1)]
    config: BTreeMap<String, String>,
    #[n(2)]
    version: u64,
    #[n(3)]
    creator: String,
    #[n(4)]
    created_at_ms: i64,
    #[n(5)]
    requests: BTreeMap<u64, String>,
    #[n(6)]
    owner: Option<OwnerBody>,
}

impl WorkImage {
    /// `None` if there has never been any work. The image is then the same as in releases without work.
    pub(in crate::metadata) fn unless_untouched(table: &WorkTable) -> Option<Self> {
        (table.version > 0).then(|| Self {
            version: table.version,
            work: table
                .iter()
                .map(|(id, work)| piece_image(id, work))
                .collect(),
        })
    }

    pub(in crate::metadata) fn restore(self) -> Result<WorkTable, DecodeError> {
        let mut table = WorkTable {
            version: self.version,
            work: BTreeMap::new(),
        };
        for piece in self.work {
            let id = piece.id.read(WHAT)?;
            let latest = piece.requests.keys().last().copied();
            ensure(
                latest.max(Some(piece.version)) <= Some(self.version),
                "work has a version or a request of the future",
            )?;
            let requests = piece.requests.into_iter();
            let work = Work {
                config: piece.config.into(),
                version: piece.version,
                creator: piece.creator,
                owner: piece.owner.map(|owner| owner.read(WHAT)).transpose()?,
                created_at: Timestamp::from_millis(piece.created_at_ms),
                requests: requests
                    .map(|(number, text)| (number, text.into()))
                    .collect(),
            };
            ensure(table.work.insert(id, work).is_none(), "work occurs twice")?;
        }
        Ok(table)
    }
}

fn piece_image(id: &WorkId, work: &Work) -> PieceImage {
    let requests = work.requests.iter();
    PieceImage {
        id: IdBody::of(id),
        config: work.config.as_ref().clone(),
        version: work.version,
        creator: work.creator.clone(),
        owner: work.owner.as_ref().map(OwnerBody::of),
        created_at_ms: work.created_at.as_millis(),
        requests: requests
            .map(|(number, text)| (*number, text.to_string()))
            .collect(),
    }
}
