//! Finds the named branches of unions whose JSON could be taken for that of another branch. These get a wrapper.
//!
//! Only names and sizes are compared, and not the types of fields, so that a reader of the schema can tell the result.

use std::collections::{HashMap, HashSet};

use crate::json;
use crate::limits::AVRO_SCHEMA_PARTS_MAX;
use crate::types::{Enum, Kind, Record, Type, TypeId, Types};

/// Many unions can have the same large enums. After this many symbols, enums count as having a common one.
const COMPARED_SYMBOLS_MAX: usize = 4 * AVRO_SCHEMA_PARTS_MAX;

struct Finder<'a> {
    types: &'a Types,
    /// Records with the same field names have the same number.
    shapes: HashMap<TypeId, usize>,
    symbols_left: usize,
}

/// What the branches of one union have. The maps count branches.
#[derive(Default)]
struct Branches<'a> {
    names: HashSet<&'a str>,
    shapes: HashMap<usize, usize>,
    sizes: HashMap<usize, usize>,
    enums: Vec<&'a Enum>,
    fixed_count: usize,
    has_fixed_decimal: bool,
    has_string_or_bytes: bool,
    has_float: bool,
    has_map: bool,
}

/// Sets [`Type::wrapped`]. No type may be a placeholder.
pub(super) fn mark(types: &mut Types) {
    let mut finder = Finder {
        types,
        shapes: shapes(types),
        symbols_left: COMPARED_SYMBOLS_MAX,
    };
    let mut unions = Vec::new();
    for id in types.ids() {
        if let Kind::Union(branches) = &types[id].kind {
            unions.push((id, finder.wrapped(branches)));
        }
    }
    for (id, wrapped) in unions {
        if wrapped.contains(&true) {
            types.set_wrapped(id, wrapped);
        }
    }
}

fn shapes(types: &Types) -> HashMap<TypeId, usize> {
    let mut numbers = HashMap::new();
    let mut shapes = HashMap::new();
    for id in types.ids() {
        if let Kind::Record(record) = &types[id].kind {
            let mut names = Vec::from_iter(record.positions.keys());
            names.sort_unstable();
            let next = numbers.len();
            shapes.insert(id, *numbers.entry(names).or_insert(next));
        }
    }
    shapes
}

impl<'a> Finder<'a> {
    fn wrapped(&mut self, ids: &[TypeId]) -> Box<[bool]> {
        let all = self.survey(ids);
        let overlapping = self.overlapping(&all.enums);
        let needs_wrapper = |id: &TypeId| match &self.types[*id].kind {
            Kind::Record(record) => {
                all.has_map || all.shapes[&self.shapes[id]] > 1 || all.resembles_wrapper(record)
            }
            Kind::Enum(enumeration) => {
                all.has_string_or_bytes
                    || overlapping.contains(enumeration.declaration.name.full())
                    || (all.has_float && resembles_float(enumeration))
            }
            Kind::Fixed(fixed) => {
                all.has_string_or_bytes
                    || !all.enums.is_empty()
                    || all.sizes[&fixed.size] > 1
                    || (all.has_fixed_decimal && all.fixed_count > 1)
            }
            _ => false,
        };
        ids.iter().map(needs_wrapper).collect()
    }

    fn survey(&self, ids: &[TypeId]) -> Branches<'a> {
        let mut all = Branches::default();
        for id in ids {
            let branch: &'a Type = &self.types[*id];
            if let Some(declaration) = branch.kind.declaration() {
                all.names.insert(declaration.name.full());
            }
            match &branch.kind {
                Kind::Record(_) => count(&mut all.shapes, self.shapes[id]),
                Kind::Enum(enumeration) => all.enums.push(enumeration),
                Kind::Fixed(fixed) => {
                    count(&mut all.sizes, fixed.size);
                    all.fixed_count += 1;
                    all.has_fixed_decimal |= branch.decimal.is_some();
                }
                Kind::String | Kind::Bytes => all.has_string_or_bytes = true,
                Kind::Float | Kind::Double => all.has_float = true,
                Kind::Map(_) => all.has_map = true,
                _ => {}
            }
        }
        all
    }

    /// The names of the enums that have a symbol of another one.
    fn overlapping(&mut self, enums: &[&'a Enum]) -> HashSet<&'a str> {
        if enums.len() < 2 {
            return HashSet::new();
        }
        let name = |enumeration: &'a Enum| enumeration.declaration.name.full();
        let sizes = enums.iter().map(|enumeration| enumeration.symbols.len());
        let Some(symbols_left) = self.symbols_left.checked_sub(sizes.sum()) else {
            return enums.iter().copied().map(name).collect();
        };
        self.symbols_left = symbols_left;
        let mut owners = HashMap::new();
        let mut overlapping = HashSet::new();
        for &enumeration in enums {
            for symbol in &enumeration.symbols {
                if let Some(other) = owners.insert(symbol, enumeration) {
                    overlapping.extend([name(other), name(enumeration)]);
                }
            }
        }
        overlapping
    }
}

impl Branches<'_> {
    /// Whether its only field has the name of another branch.
    fn resembles_wrapper(&self, record: &Record) -> bool {
        let [field] = record.fields.as_slice() else {
            return false;
        };
        field.name != record.declaration.name.full() && self.names.contains(field.name.as_str())
    }
}

/// Numbers that are not finite are strings. A symbol cannot have a sign.
fn resembles_float(enumeration: &Enum) -> bool {
    let names = [f64::NAN, f64::INFINITY].into_iter();
    names
        .filter_map(json::non_finite_name)
        .any(|name| enumeration.positions.contains_key(name))
}

fn count(counts: &mut HashMap<usize, usize>, key: usize) {
    *counts.entry(key).or_default() += 1;
}
