//! Random ids of members and job owners.

use flotilla_types::MemberId;

/// Creates a unique id. It is used for all retries of a request, so that a lost response does not leave an
/// unused member or owner behind.
pub(crate) fn new_identity() -> MemberId {
    let name = format!("{:032x}", rand::random::<u128>());
    MemberId::parse(&name).expect("invariant: hexadecimal digits make a member id")
}
