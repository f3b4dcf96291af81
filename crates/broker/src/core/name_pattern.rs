//! Regular expressions with which callers select topics and transactional ids.

use flotilla_regex_cost::{Case, Estimate};
use regex::{Regex, RegexBuilder};

use crate::limits::SUBSCRIPTION_PATTERN_PROGRAM_BYTES_MAX;

/// Memory that a compiled pattern may take. Bytes.
const PATTERN_SIZE_MAX: usize = 1 << 20;

/// Compiles a pattern that must match a whole name.
pub(crate) fn matcher(pattern: &str) -> Result<Regex, String> {
    // First parsed on its own: an unbalanced closing parenthesis would otherwise end the group that is added
    // below.
    let estimate = Estimate::of(pattern, Case::Sensitive)?;
    if estimate.bytes() > SUBSCRIPTION_PATTERN_PROGRAM_BYTES_MAX {
        return Err(format!(
            "it would compile to more than {SUBSCRIPTION_PATTERN_PROGRAM_BYTES_MAX} bytes, which is the limit: use smaller counts in {{}} and fewer classes"
        ));
    }
    RegexBuilder::new(&format!("^(?:{})$", estimate.without_groups()))
        .size_limit(PATTERN_SIZE_MAX)
        .build()
        .map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names() {
        let matcher = matcher("orders|refunds").unwrap();
        assert!(matcher.is_match("orders") && matcher.is_match("refunds"));
        assert!(!matcher.is_match("orders.eu") && !matcher.is_match("old-refunds"));
    }

    #[test]
    fn invalid_or_oversized_patterns_are_refused() {
        for wrong in ["(", "a)(?:b", "[z-a]", "(?<=a)b", "((a{100}){100}){100}"] {
            assert!(matcher(wrong).is_err(), "{wrong}");
        }
    }
}
