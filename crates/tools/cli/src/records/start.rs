//! Start positions for reading.

use std::ops::Range;

use chrono::DateTime;
use flotilla_client::{Offset, OffsetSpec, Timestamp};

use crate::values::parse_duration;

/// Numbers that are interpreted as seconds since 1970, the format of `date +%s`. They begin in 2001. As milliseconds,
/// they would be times from 1970 to 1973, which no record has.
pub(super) const SECONDS: Range<i64> = 1_000_000_000..100_000_000_000;

/// A position in a partition, as given on the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    Earliest,
    Latest,
    Offset(Offset),
    /// The first record with this timestamp or a later one.
    At(Timestamp),
    /// Like `At`, with a time relative to now.
    Ago {
        millis: u64,
    },
}

impl Start {
    /// For `value_parser`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let expected = || {
            "expected start, end, an offset, an RFC 3339 time, @ followed by seconds or milliseconds since \
             1970, or a time before now such as -10m"
                .to_owned()
        };
        match text {
            "start" => return Ok(Self::Earliest),
            "end" => return Ok(Self::Latest),
            _ => {}
        }
        if let Some(ago) = text.strip_prefix('-') {
            let ago = parse_duration(ago).map_err(|_| expected())?;
            let millis = u64::try_from(ago.as_millis()).map_err(|_| expected())?;
            return Ok(Self::Ago { millis });
        }
        if let Some(since_1970) = text.strip_prefix('@') {
            let since_1970: i64 = since_1970.parse().map_err(|_| expected())?;
            let millis = if SECONDS.contains(&since_1970) {
                since_1970 * 1_000
            } else {
                since_1970
            };
            return Ok(Self::At(Timestamp::from_millis(millis)));
        }
        if let Ok(offset) = text.parse() {
            return Ok(Self::Offset(Offset::new(offset)));
        }
        let time = DateTime::parse_from_rfc3339(text).map_err(|_| expected())?;
        Ok(Self::At(Timestamp::from_millis(time.timestamp_millis())))
    }

    pub(crate) fn to_spec(self, now: Timestamp) -> OffsetSpec {
        match self {
            Self::Earliest => OffsetSpec::Earliest,
            Self::Latest => OffsetSpec::Latest,
            Self::Offset(offset) => OffsetSpec::Offset(offset),
            Self::At(timestamp) => OffsetSpec::Timestamp(timestamp),
            Self::Ago { millis } => OffsetSpec::Timestamp(now.minus_millis(millis)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: i64) -> Result<Start, String> {
        Ok(Start::At(Timestamp::from_millis(millis)))
    }

    #[test]
    fn start_is_a_keyword_an_offset_or_a_time() {
        assert_eq!(Start::parse("start"), Ok(Start::Earliest));
        assert_eq!(Start::parse("end"), Ok(Start::Latest));
        assert_eq!(Start::parse("0"), Ok(Start::Offset(Offset::ZERO)));
        assert_eq!(Start::parse("@-1"), at(-1));
        assert_eq!(Start::parse("@1700000000"), at(1_700_000_000_000));
        assert_eq!(Start::parse("@1700000000000"), at(1_700_000_000_000));
        assert_eq!(Start::parse("@999999999"), at(999_999_999));
        assert_eq!(Start::parse("1970-01-02T00:00:00Z"), at(86_400_000));
        assert_eq!(Start::parse("1970-01-01T01:00:00.5+01:00"), at(500));
        assert_eq!(Start::parse("-10m"), Ok(Start::Ago { millis: 600_000 }));
    }

    #[test]
    fn invalid_start_positions_are_refused() {
        for wrong in [
            "",
            "first",
            "-1",
            "-",
            "@",
            "@x",
            "2024-01-01",
            "1.5",
            "10m",
        ] {
            assert!(Start::parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn relative_time_counts_from_now() {
        let now = Timestamp::from_millis(1_000_000);
        let start = Start::parse("-10m").unwrap();
        let spec = OffsetSpec::Timestamp(Timestamp::from_millis(400_000));
        assert_eq!(start.to_spec(now), spec);
    }
}
