//! The values of the settings of groups, as Kafka's tools write them and as the numbers that the cluster stores.

use super::setting::ValueType;

const BY_DURATION: &str = "by_duration:";
const READ_COMMITTED: &str = "read_committed";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Notation {
    Number,
    Boolean,
    /// Stored as the seconds before the end of the topic. The greatest number means its start.
    OffsetReset,
    Isolation,
}

impl Notation {
    pub(crate) fn parse(self, text: &str) -> Option<u32> {
        match (self, text) {
            (Self::Number, _) => text.parse().ok(),
            (Self::Boolean, _) => text
                .to_ascii_lowercase()
                .parse::<bool>()
                .ok()
                .map(u32::from),
            (Self::OffsetReset, "latest") => Some(0),
            (Self::OffsetReset, "earliest") => Some(u32::MAX),
            (Self::OffsetReset, _) => iso_seconds(text.strip_prefix(BY_DURATION)?),
            (Self::Isolation, _) => (text == READ_COMMITTED).then_some(1),
        }
    }

    pub(crate) fn print(self, value: u32) -> String {
        match (self, value) {
            (Self::Number, _) => value.to_string(),
            (Self::Boolean, _) => (value != 0).to_string(),
            (Self::OffsetReset, 0) => "latest".to_owned(),
            (Self::OffsetReset, u32::MAX) => "earliest".to_owned(),
            (Self::OffsetReset, _) => format!("{BY_DURATION}PT{value}S"),
            (Self::Isolation, _) => READ_COMMITTED.to_owned(),
        }
    }

    pub(crate) const fn expected(self) -> &'static str {
        match self {
            Self::Number => "a number",
            Self::Boolean => "true or false",
            Self::OffsetReset => "latest, earliest, or whole units such as by_duration:P1DT12H",
            Self::Isolation => "read_committed, because a queue never delivers aborted records",
        }
    }

    pub(crate) const fn value_type(self) -> ValueType {
        match self {
            Self::Number => ValueType::Int,
            Self::Boolean => ValueType::Boolean,
            Self::OffsetReset | Self::Isolation => ValueType::String,
        }
    }
}

/// Reads a duration of ISO 8601 with whole days, hours, minutes and seconds.
fn iso_seconds(text: &str) -> Option<u32> {
    let text = text.strip_prefix('P')?;
    let (date, time) = text.split_once('T').unwrap_or((text, ""));
    let mut total = None;
    for (mut rest, units) in [
        (date, &[('D', 86_400)][..]),
        (time, &[('H', 3_600), ('M', 60), ('S', 1)]),
    ] {
        for (unit, seconds) in units {
            if let Some((count, after)) = rest.split_once(*unit) {
                let part = count.parse::<u32>().ok()?.checked_mul(*seconds)?;
                total = Some(part.checked_add(total.unwrap_or(0))?);
                rest = after;
            }
        }
        if !rest.is_empty() {
            return None;
        }
    }
    total
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn durations_follow_iso_8601() {
        let parse = |text| Notation::OffsetReset.parse(&format!("by_duration:{text}"));
        assert_eq!(parse("P1DT2H3M4S"), Some(93_784));
        assert_eq!(parse("PT90M"), Some(5_400));
        for invalid in ["", "P", "PT", "1H", "P1H", "PT1S1H", "PT-1S", "P99999D"] {
            assert_eq!(parse(invalid), None, "{invalid}");
        }
    }

    proptest! {
        #[test]
        fn printed_start_is_read_back(seconds: u32) {
            let notation = Notation::OffsetReset;
            prop_assert_eq!(notation.parse(&notation.print(seconds)), Some(seconds));
        }
    }
}
