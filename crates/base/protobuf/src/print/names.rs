//! How to write the name of a type or an option so that it resolves to the same declaration again.

use std::collections::HashSet;

use prost_reflect::FileDescriptor;

use crate::full_name::{join, scopes};

/// The words that the parser does not take for the start of a type name.
const KEYWORDS: &str = "bool bytes double enum extend extensions fixed32 fixed64 float group int32 int64 map message \
    oneof option optional repeated required reserved sfixed32 sfixed64 sint32 sint64 stream string uint32 uint64";

pub(super) struct Names {
    /// The package of the file, with a final dot.
    package_prefix: String,
    /// The full name of everything that can hide another name.
    declared: HashSet<String>,
}

impl Names {
    pub(super) fn new(file: &FileDescriptor) -> Self {
        let pool = file.parent_pool();
        let mut declared = HashSet::new();
        for file in pool.files() {
            declared.extend(scopes(file.package_name()).map(str::to_owned));
        }
        for message in pool.all_messages() {
            declared.insert(message.full_name().to_owned());
            declared.extend(message.fields().map(|field| field.full_name().to_owned()));
        }
        for service in pool.services() {
            declared.insert(service.full_name().to_owned());
            declared.extend(
                service
                    .methods()
                    .map(|method| method.full_name().to_owned()),
            );
        }
        declared.extend(
            pool.all_enums()
                .map(|enumeration| enumeration.full_name().to_owned()),
        );
        declared.extend(
            pool.all_extensions()
                .map(|extension| extension.full_name().to_owned()),
        );
        Self {
            package_prefix: join(file.package_name(), ""),
            declared,
        }
    }

    /// The shortest name within the file's own package, and otherwise the full name.
    pub(super) fn relative(&self, scope: &str, full_name: &str) -> String {
        if full_name.starts_with(&self.package_prefix) {
            for (dot, _) in full_name.rmatch_indices('.') {
                let name = &full_name[dot + 1..];
                if self.resolve(scope, name).as_deref() == Some(full_name) {
                    return name.to_owned();
                }
            }
        }
        self.qualified(scope, full_name)
    }

    /// The full name, with a leading dot only if it needs one.
    pub(super) fn qualified(&self, scope: &str, full_name: &str) -> String {
        if self.resolve(scope, full_name).as_deref() == Some(full_name) {
            full_name.to_owned()
        } else {
            format!(".{full_name}")
        }
    }

    /// The innermost scope that declares the first part of a name decides.
    fn resolve(&self, scope: &str, name: &str) -> Option<String> {
        let first = name.split('.').next()?;
        if KEYWORDS.split(' ').any(|keyword| keyword == first) {
            return None;
        }
        let found = scopes(scope).find(|scope| self.declared.contains(&join(scope, first)))?;
        Some(join(found, name))
    }
}

/// The name of a field in JSON, unless `json_name` sets another.
pub(super) fn json_name(field: &str) -> String {
    let mut words = field.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| name + &capitalized(word))
}

/// The name of the message that a map field declares.
pub(super) fn map_entry_name(field: &str) -> String {
    field.split('_').map(capitalized).collect::<String>() + "Entry"
}

fn capitalized(word: &str) -> String {
    let mut word = word.to_owned();
    if let Some(first) = word.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    word
}
