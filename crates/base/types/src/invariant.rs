//! Run-time checks of the invariants that ARCHITECTURE.md numbers.
//!
//! A failed check is a defect of Flotilla, and the node stops before it can damage acknowledged data. If a client, a
//! peer or a disk can violate a condition, the code that receives the input returns an error first.
//!
//! The checks are off while a [`Defect`] is planted, because planted defects test the checkers outside of the node.

use std::fmt::Arguments;

use crate::Defect;

const MESSAGE_PREFIX: &str = "broken invariant ";

/// Panics unless the condition holds, in all builds.
///
/// The arguments are the number of the invariant, the condition, and a message with the values that violate it.
#[doc(hidden)]
#[macro_export]
macro_rules! invariant {
    ($number:literal, $condition:expr, $($message:tt)+) => {{
        let holds: bool = $condition;
        if !holds {
            $crate::invariant::fail($number, format_args!($($message)+));
        }
    }};
}

/// Like [`invariant!`], but only in builds with debug assertions. It is for conditions that walk data.
#[doc(hidden)]
#[macro_export]
macro_rules! debug_invariant {
    ($($arguments:tt)+) => {
        if cfg!(debug_assertions) {
            $crate::invariant!($($arguments)+);
        }
    };
}

/// Reports a failed check.
///
/// # Panics
///
/// Always, unless a defect is planted.
#[cold]
#[track_caller]
pub fn fail(number: u8, details: Arguments<'_>) {
    if !Defect::ALL.iter().any(|defect| defect.is_planted()) {
        panic!("{MESSAGE_PREFIX}{number}: {details}");
    }
}

/// Whether this is the message of a failed check.
pub fn is_failure(panic_message: &str) -> bool {
    panic_message.starts_with(MESSAGE_PREFIX)
}

#[cfg(test)]
mod tests {
    #[test]
    #[should_panic(expected = "broken invariant 7: index 5 is above 4")]
    fn failed_check_names_the_invariant_and_the_values() {
        let checkpoint = 4;
        for index in 4..=5 {
            invariant!(
                7,
                index <= checkpoint,
                "index {index} is above {checkpoint}"
            );
        }
    }
}
