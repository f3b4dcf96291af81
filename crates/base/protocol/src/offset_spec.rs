//! Positions in a log, as clients specify them.

use flotilla_types::{ErrorCode, Offset, Timestamp};

use crate::ApiError;
use crate::v1::{self, offset_spec::Spec};

/// A position in a partition's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    /// An offset from the log start offset to the high watermark.
    Offset(Offset),
    /// The log start offset.
    Earliest,
    /// The high watermark: the offset of the next record to be produced.
    Latest,
    /// The first record with this timestamp or a later one. If there is none, the high watermark.
    Timestamp(Timestamp),
}

impl From<OffsetSpec> for v1::OffsetSpec {
    fn from(spec: OffsetSpec) -> Self {
        let spec = match spec {
            OffsetSpec::Offset(offset) => Spec::Offset(offset.get()),
            OffsetSpec::Earliest => Spec::Earliest(v1::Earliest {}),
            OffsetSpec::Latest => Spec::Latest(v1::Latest {}),
            OffsetSpec::Timestamp(timestamp) => Spec::TimestampMs(timestamp.as_millis()),
        };
        Self { spec: Some(spec) }
    }
}

impl OffsetSpec {
    /// Parses a required field of a request.
    pub fn parse(spec: Option<v1::OffsetSpec>) -> Result<Self, ApiError> {
        match spec.and_then(|spec| spec.spec) {
            Some(Spec::Offset(offset)) => Ok(Self::Offset(Offset::new(offset))),
            Some(Spec::Earliest(_)) => Ok(Self::Earliest),
            Some(Spec::Latest(_)) => Ok(Self::Latest),
            Some(Spec::TimestampMs(millis)) => Ok(Self::Timestamp(Timestamp::from_millis(millis))),
            None => Err(ApiError::new(
                ErrorCode::InvalidArgument,
                "the request has no start position: specify an offset, earliest, latest or a timestamp",
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offset_specs_round_trip() {
        for spec in [
            OffsetSpec::Offset(Offset::new(7)),
            OffsetSpec::Earliest,
            OffsetSpec::Latest,
            OffsetSpec::Timestamp(Timestamp::from_millis(-1)),
        ] {
            assert_eq!(OffsetSpec::parse(Some(spec.into())), Ok(spec));
        }
    }

    #[test]
    fn a_missing_spec_is_refused() {
        for missing in [None, Some(v1::OffsetSpec { spec: None })] {
            let error = OffsetSpec::parse(missing).unwrap_err();
            assert_eq!(error.code, ErrorCode::InvalidArgument);
        }
    }
}
