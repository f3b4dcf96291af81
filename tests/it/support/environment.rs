//! Sizes of tests that a target of `make` can raise.

use std::fmt::Debug;
use std::str::FromStr;

/// The number in an environment variable, or the default if it is not set.
pub(crate) fn number_from<T: FromStr<Err: Debug>>(variable: &str, default: T) -> T {
    std::env::var(variable).map_or(default, |text| text.parse().unwrap())
}
