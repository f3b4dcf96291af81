//! The record that a data directory has taken the place of a lost or outdated one.

use bytes::{BufMut, Bytes};
use flotilla_types::{FoundingId, RaftGroupId};

use crate::codec::{DecodeError, FORMAT, Reader};

const WHAT: &str = "the replacement of a data directory";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Replacement {
    /// The cluster that admitted this directory. The metadata, which also names it, arrives later.
    pub(super) founding: Option<FoundingId>,
    /// The groups below this ID existed before the node registered again, so the earlier directory may have voted in
    /// them. `None` until the node has registered.
    pub(super) first_new_group: Option<RaftGroupId>,
}

impl Replacement {
    /// Whether the earlier directory may have had a replica of the group.
    pub(super) fn concerns(self, group: RaftGroupId) -> bool {
        self.first_new_group.is_none_or(|first| group < first)
    }

    pub(super) fn encode(self) -> Bytes {
        let mut out = vec![FORMAT, self.founding.is_some().into()];
        out.put_u64(self.founding.map_or(0, FoundingId::get));
        out.put_u8(self.first_new_group.is_some().into());
        out.put_u32(self.first_new_group.map_or(0, RaftGroupId::get));
        out.into()
    }

    pub(super) fn decode(row: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(row);
        reader.version()?;
        let (has_founding, founding) = (reader.bool(WHAT)?, reader.u64(WHAT)?);
        let (has_group, group) = (reader.bool(WHAT)?, reader.u32(WHAT)?);
        reader.finish(WHAT)?;
        Ok(Self {
            founding: has_founding.then(|| FoundingId::new(founding)),
            first_new_group: has_group.then(|| RaftGroupId::new(group)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacements_round_trip() {
        for founding in [None, Some(FoundingId::new(0))] {
            for first_new_group in [None, Some(RaftGroupId::new(17))] {
                let replacement = Replacement {
                    founding,
                    first_new_group,
                };
                assert_eq!(Replacement::decode(replacement.encode()), Ok(replacement));
            }
        }
        assert!(Replacement::decode(Bytes::from_static(&[FORMAT, 1])).is_err());
    }
}
