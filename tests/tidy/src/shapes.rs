//! Checks for functions and types that hide their size: tuple patterns as parameters, and types whose methods are spread
//! over many files.

use std::collections::{BTreeMap, BTreeSet};

use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{FnArg, Item, Pat, Type};

use crate::{Finding, RustFile};

/// Checks that no function takes a tuple pattern as a parameter. Closures may.
pub fn check_parameters(files: &[RustFile]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in files {
        let findings = &mut findings;
        TuplePatterns { file, findings }.visit_file(&file.syntax);
    }
    findings
}

struct TuplePatterns<'a> {
    file: &'a RustFile,
    findings: &'a mut Vec<Finding>,
}

impl Visit<'_> for TuplePatterns<'_> {
    fn visit_fn_arg(&mut self, parameter: &FnArg) {
        if let FnArg::Typed(typed) = parameter
            && is_tuple(&typed.pat)
        {
            let message = "a tuple pattern as a parameter: use plain parameters or a struct";
            self.findings.push(self.file.finding(typed.span(), message));
        }
        visit::visit_fn_arg(self, parameter);
    }
}

fn is_tuple(pattern: &Pat) -> bool {
    match pattern {
        Pat::Tuple(tuple) => !tuple.elems.is_empty(),
        Pat::Reference(reference) => is_tuple(&reference.pat),
        _ => false,
    }
}

/// Checks that the inherent methods of each type in the crate at `directory` are in at most `files_max` files, except
/// for the `exempt` types. A name that the crate declares several times stands for several types.
pub fn check_impl_spread(
    files: &[RustFile],
    directory: &str,
    files_max: usize,
    exempt: &[&str],
) -> Vec<Finding> {
    let prefix = format!("{directory}/");
    let mut declarations = BTreeMap::<String, usize>::new();
    let mut implementations = BTreeMap::<String, BTreeSet<&str>>::new();
    for file in files.iter().filter(|file| file.path.starts_with(&prefix)) {
        for item in file.production_items() {
            match item {
                Item::Struct(syn::ItemStruct { ident, .. })
                | Item::Enum(syn::ItemEnum { ident, .. }) => {
                    *declarations.entry(ident.to_string()).or_default() += 1;
                }
                Item::Impl(block) if block.trait_.is_none() => {
                    let name = type_name(&block.self_ty).unwrap_or_default();
                    implementations.entry(name).or_default().insert(&file.path);
                }
                _ => {}
            }
        }
    }
    let mut findings = Vec::new();
    for (name, files) in implementations {
        let homonyms = declarations.get(&name).map_or(0, |count| count - 1);
        let count = files.len().saturating_sub(homonyms);
        if count > files_max && !exempt.contains(&name.as_str()) {
            let message = format!(
                "the methods of {name} are in {count} files, and the budget is {files_max}: split the type"
            );
            findings.push(Finding::new(directory, message));
        }
    }
    findings
}

pub(crate) fn type_name(of: &Type) -> Option<String> {
    let Type::Path(path) = of else { return None };
    Some(path.path.segments.last()?.ident.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tuple_patterns_are_found_in_functions_but_not_in_closures() {
        let findings = |text| check_parameters(&[RustFile::sample("a.rs", text)]).len();
        assert_eq!(findings("fn f((a, b): (u8, u8)) {}"), 1);
        assert_eq!(findings("impl T { fn f(&self, &(a, _): &P) {} }"), 1);
        assert_eq!(findings("fn f(Path((a, b)): P) { g(|(a, b)| a) }"), 0);
    }

    #[test]
    fn types_with_methods_in_many_files_are_found() {
        let files = [
            RustFile::sample("c/src/a.rs", "struct Node; impl Node {}"),
            RustFile::sample("c/src/b.rs", "impl Node {}"),
            RustFile::sample("c/src/c.rs", "impl Clone for Node {}"),
            RustFile::sample("c/src/d.rs", "struct Node; impl Node {}"),
        ];
        assert_eq!(check_impl_spread(&files, "c", 2, &[]), []);
        assert_eq!(check_impl_spread(&files, "c", 1, &[]).len(), 1);
        assert_eq!(check_impl_spread(&files, "c", 1, &["Node"]), []);
    }
}
