//! Finds cycles between the modules of a directory.
//!
//! A module uses another one if its production code names a path into it, directly or through a re-export of their
//! parent. Paths inside macro calls are not seen.

use std::collections::{BTreeMap, BTreeSet};

use syn::visit::{self, Visit};
use syn::{Item, UseTree};

use crate::{Finding, RustFile};

type ModulePath = Vec<String>;

/// For each module, the modules that it uses, each with one file that does.
type Graph<'a> = BTreeMap<String, BTreeMap<String, &'a str>>;

/// Checks that the child modules of `directory` form no cycle. It is the `src` of a crate, or a directory below that.
pub fn check_cycles(files: &[RustFile], directory: &str) -> Vec<Finding> {
    let graph = graph(files, directory);
    let mut findings = Vec::new();
    for (module, used) in &graph {
        for (other, file) in used {
            if reaches(&graph, other, module) {
                let message = format!("{module} uses {other}, which leads back to {module}");
                findings.push(Finding::new(*file, message));
            }
        }
    }
    findings
}

fn graph<'a>(files: &'a [RustFile], directory: &str) -> Graph<'a> {
    let parent = module_of(&format!("{directory}/mod.rs"));
    let prefix = format!("{directory}/");
    let files = files.iter().filter(|file| file.path.starts_with(&prefix));
    let (roots, children): (Vec<_>, Vec<_>) =
        files.partition(|file| module_of(&file.path) == parent);

    // The module behind each name that the parent declares or imports.
    let mut homes = BTreeMap::new();
    for item in roots.iter().flat_map(|root| root.production_items()) {
        if let Item::Mod(module) = item {
            homes.insert(module.ident.to_string(), module.ident.to_string());
        } else if let Item::Use(import) = item {
            for (path, name) in imports(&import.tree) {
                let absolute = resolve(&path, &parent);
                let relative = absolute.as_ref().map_or(Some(&path[..]), |absolute| {
                    absolute.strip_prefix(&parent[..])
                });
                if let Some(home) = relative.and_then(<[String]>::first) {
                    homes.entry(name).or_insert_with(|| home.clone());
                }
            }
        }
    }

    let mut graph = Graph::new();
    for file in children {
        let module = module_of(&file.path);
        let mut paths = UsedPaths {
            module: module.clone(),
            paths: Vec::new(),
        };
        file.production_items()
            .for_each(|item| paths.visit_item(item));
        let child = &module[parent.len()];
        for path in &paths.paths {
            let name = path.strip_prefix(&parent[..]).and_then(<[String]>::first);
            let home = name.and_then(|name| homes.get(name));
            if let Some(home) = home.filter(|home| *home != child) {
                let used = graph.entry(child.clone()).or_default();
                used.entry(home.clone()).or_insert(&file.path);
            }
        }
    }
    graph
}

fn reaches(graph: &Graph<'_>, from: &str, to: &str) -> bool {
    let mut seen = BTreeSet::new();
    let mut pending = vec![from];
    while let Some(next) = pending.pop() {
        if seen.insert(next) {
            let used = graph.get(next).into_iter().flat_map(BTreeMap::keys);
            pending.extend(used.map(String::as_str));
        }
    }
    seen.contains(to)
}

/// The path of the module in a file, from the root of its crate.
fn module_of(file: &str) -> ModulePath {
    let (_, below) = file.split_once("/src/").unwrap_or_default();
    let parts = below.trim_end_matches(".rs").split('/');
    parts
        .filter(|part| !matches!(*part, "lib" | "main" | "mod"))
        .map(str::to_owned)
        .collect()
}

/// Turns a path that begins with `crate`, `self` or `super` into one from the root of the crate.
fn resolve(path: &[String], module: &[String]) -> Option<ModulePath> {
    let supers = path.iter().take_while(|part| *part == "super").count();
    let (base, rest) = match path.first()?.as_str() {
        "crate" => (&[][..], &path[1..]),
        "self" => (module, &path[1..]),
        "super" => (
            &module[..module.len().checked_sub(supers)?],
            &path[supers..],
        ),
        _ => return None,
    };
    Some([base, rest].concat())
}

/// Each path of a `use` declaration, with the name under which it is imported.
fn imports(tree: &UseTree) -> Vec<(ModulePath, String)> {
    match tree {
        UseTree::Path(path) => {
            let mut imports = imports(&path.tree);
            for (rest, _) in &mut imports {
                rest.insert(0, path.ident.to_string());
            }
            imports
        }
        UseTree::Name(name) => vec![(vec![name.ident.to_string()], name.ident.to_string())],
        UseTree::Rename(name) => vec![(vec![name.ident.to_string()], name.rename.to_string())],
        UseTree::Glob(_) => vec![(Vec::new(), "*".to_owned())],
        UseTree::Group(group) => group.items.iter().flat_map(imports).collect(),
    }
}

/// Collects the paths into the own crate that a module names.
struct UsedPaths {
    module: ModulePath,
    paths: Vec<ModulePath>,
}

impl Visit<'_> for UsedPaths {
    fn visit_item_mod(&mut self, module: &syn::ItemMod) {
        self.module.push(module.ident.to_string());
        visit::visit_item_mod(self, module);
        self.module.pop();
    }

    fn visit_item_use(&mut self, import: &syn::ItemUse) {
        for (path, _) in imports(&import.tree) {
            self.paths.extend(resolve(&path, &self.module));
        }
    }

    fn visit_path(&mut self, path: &syn::Path) {
        let parts = path.segments.iter().map(|part| part.ident.to_string());
        let parts: ModulePath = parts.collect();
        self.paths.extend(resolve(&parts, &self.module));
        visit::visit_path(self, path);
    }

    fn visit_visibility(&mut self, _: &syn::Visibility) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(directory: &str, files: &[(&str, &str)]) -> usize {
        let parse = |(path, text): &(&str, &str)| RustFile::sample(&format!("c/src/{path}"), text);
        let files: Vec<_> = files.iter().map(parse).collect();
        check_cycles(&files, directory).len()
    }

    fn findings_if_b_has(text: &str) -> usize {
        let files = [
            ("lib.rs", "mod a; mod b; pub use a::{A, Other as Alias};"),
            ("a.rs", "use crate::b::B;"),
            ("b/inner.rs", text),
        ];
        findings("c/src", &files)
    }

    #[test]
    fn cycles_are_found_through_every_form_of_path() {
        for text in [
            "use crate::a::A;",
            "use crate::{a::A, b::B};",
            "use crate::A;",
            "use crate::Alias;",
            "use super::super::a::*;",
            "fn f() { crate::a::g() }",
            "fn f(_: Vec<crate::A>) {}",
        ] {
            assert_eq!(findings_if_b_has(text), 2, "{text}");
        }
    }

    #[test]
    fn tests_and_paths_within_a_module_close_no_cycle() {
        for text in [
            "use super::a::A;",
            "use other::a::A;",
            "#[cfg(test)] mod tests { use crate::A; }",
        ] {
            assert_eq!(findings_if_b_has(text), 0, "{text}");
        }
    }

    #[test]
    fn cycles_below_the_top_level_are_found_in_their_directory() {
        let files = [
            ("lib.rs", "mod api;"),
            ("api/mod.rs", "mod a; mod b; mod c; use self::c::C;"),
            ("api/a.rs", "use super::b::B;"),
            ("api/b.rs", "use crate::api::C;"),
            ("api/c.rs", "use super::a::A;"),
        ];
        assert_eq!(findings("c/src", &files), 0);
        assert_eq!(findings("c/src/api", &files), 3);
    }
}
