//! The account to which work is charged.

use flotilla_types::Principal;

/// Work of the same share competes for the same places. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Share(Holder);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Holder {
    Principal(Principal),
    Purpose(&'static str),
}

impl Share {
    /// All tokens of a principal have the same share, whatever their scopes and claims are.
    pub fn of(principal: &Principal) -> Self {
        Self(Holder::Principal(principal.with_facts([], [])))
    }

    /// For work that no principal can be charged for, such as the check of a token.
    pub const fn for_purpose(purpose: &'static str) -> Self {
        Self(Holder::Purpose(purpose))
    }
}
