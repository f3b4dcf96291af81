//! The branches of a union that could take a value, and the order in which they are tried.

use flotilla_json::{Node, NodeKind};

use super::{Notation, integer};
use crate::json;
use crate::types::{Kind, Type, TypeId, Types};

#[derive(Clone, Copy)]
pub(super) struct Candidate {
    pub(super) index: usize,
    pub(super) type_id: TypeId,
    /// The decoder writes a wrapper for this branch.
    pub(super) needs_wrapper: bool,
    /// The value is the only member of the JSON.
    pub(super) is_in_wrapper: bool,
    is_named: bool,
    rank: Rank,
}

/// What the decoder would write for the JSON comes first, and then what loses the least.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// At most one named branch fits with this rank.
    Exact,
    General,
    RecordWithoutWrapper,
    Converted,
    Binary,
    SymbolWithoutWrapper,
    FixedWithoutWrapper,
    OptionalWrapper,
    ConvertedInteger,
}

impl Candidate {
    /// Whether nothing decides between the two if both fit.
    pub(super) fn has_rival(self, other: Self) -> bool {
        self.is_named && other.is_named && self.rank == other.rank && self.rank != Rank::Exact
    }
}

pub(super) fn candidates(
    types: &Types,
    union: TypeId,
    branches: &[TypeId],
    node: &Node<'_>,
    notation: Notation,
) -> Vec<Candidate> {
    let only_key = match &node.kind {
        NodeKind::Object(members) if members.len() == 1 && notation == Notation::Message => {
            Some(json::content(members[0].0))
        }
        _ => None,
    };
    let candidate = |index: usize, rank, is_in_wrapper| Candidate {
        index,
        type_id: branches[index],
        needs_wrapper: types[union].wraps(index),
        is_in_wrapper,
        is_named: types[branches[index]].kind.declaration().is_some(),
        rank,
    };
    let key = only_key.as_deref();
    let named = key.map_or_else(Vec::new, |key| branches_named(types, branches, key));
    let mut candidates = Vec::new();
    for (index, &id) in branches.iter().enumerate() {
        // Such a record cannot fit, and its error would hide the one inside the wrapper.
        if let (Kind::Record(record), Some(key)) = (&types[id].kind, key)
            && !named.is_empty()
            && !record.positions.contains_key(key)
        {
            continue;
        }
        if let Some(rank) = rank(&types[id], types[union].wraps(index), node) {
            candidates.push(candidate(index, rank, false));
        }
    }
    for index in named {
        let is_full_name = key == Some(types[branches[index]].kind.label());
        let rank = if is_full_name && types[union].wraps(index) {
            Rank::Exact
        } else {
            Rank::OptionalWrapper
        };
        candidates.push(candidate(index, rank, true));
    }
    if notation == Notation::Message {
        candidates.sort_by_key(|candidate| candidate.rank);
    }
    candidates
}

/// The branch with this full name or keyword, or else those with this short name.
fn branches_named(types: &Types, branches: &[TypeId], key: &str) -> Vec<usize> {
    let mut found = Vec::new();
    for (index, &id) in branches.iter().enumerate() {
        let kind = &types[id].kind;
        if kind.label() == key {
            return vec![index];
        }
        if kind
            .declaration()
            .is_some_and(|declaration| declaration.name.simple() == key)
        {
            found.push(index);
        }
    }
    found
}

/// For a value without a wrapper. `None` if the branch cannot take it.
fn rank(branch: &Type, needs_wrapper: bool, node: &Node<'_>) -> Option<Rank> {
    let is_number = matches!(
        node.kind,
        NodeKind::Int32 | NodeKind::Int64 | NodeKind::Double
    );
    let is_decimal = branch.decimal.is_some();
    Some(match (&branch.kind, &node.kind) {
        (Kind::Record(record), NodeKind::Object(members))
            if record.fields.len() != members.len() =>
        {
            Rank::Converted
        }
        (Kind::Record(_), NodeKind::Object(_)) if needs_wrapper => Rank::RecordWithoutWrapper,
        (Kind::Enum(_), NodeKind::Text) if needs_wrapper => Rank::SymbolWithoutWrapper,
        (Kind::Fixed(_), NodeKind::Text) if needs_wrapper => Rank::FixedWithoutWrapper,
        (Kind::Fixed(_), _) if needs_wrapper && is_number && is_decimal => {
            Rank::FixedWithoutWrapper
        }
        (Kind::Null, NodeKind::Null)
        | (Kind::Boolean, NodeKind::Boolean)
        | (Kind::Int, NodeKind::Int32)
        | (Kind::Long, NodeKind::Int32 | NodeKind::Int64)
        | (Kind::Enum(_), NodeKind::Text)
        | (Kind::Record(_), NodeKind::Object(_))
        | (Kind::Array(_), NodeKind::Array(_)) => Rank::Exact,
        (Kind::String, NodeKind::Text) | (Kind::Map(_), NodeKind::Object(_)) => Rank::General,
        (Kind::Bytes | Kind::Fixed(_), NodeKind::Text) if is_decimal => Rank::Converted,
        (Kind::Bytes | Kind::Fixed(_), NodeKind::Text) => Rank::Binary,
        (Kind::Double | Kind::Float, NodeKind::Text) => {
            return json::non_finite(&json::content(node.text)).map(|_| Rank::Converted);
        }
        (Kind::Double, _) if is_number => Rank::General,
        (Kind::Float, _) if is_number => Rank::Converted,
        (Kind::Int | Kind::Long, NodeKind::Double) => Rank::ConvertedInteger,
        (Kind::Int | Kind::Long, NodeKind::Text) if integer::text_example(branch).is_some() => {
            Rank::ConvertedInteger
        }
        _ if is_number && is_decimal => Rank::Binary,
        _ => return None,
    })
}
