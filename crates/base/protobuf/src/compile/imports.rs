//! The imports of a file, and how to replace them in its descriptor.

use std::collections::HashSet;

use prost::Message;
use prost_types::FileDescriptorProto;

use crate::error::ParseError;
use crate::wire::{Reader, write_field};

/// The fields of `FileDescriptorProto` with the name, the imports and the positions in the text.
const REPLACED_FIELDS: [u32; 5] = [1, 3, 9, 10, 11];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Import {
    pub(crate) kind: ImportKind,
    pub(crate) name: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ImportKind {
    Plain,
    Public,
    Weak,
}

impl Import {
    /// The imports of a file, each one once.
    pub(super) fn all_of(file: &FileDescriptorProto) -> Vec<Self> {
        let public: HashSet<_> = file.public_dependency.iter().collect();
        let weak: HashSet<_> = file.weak_dependency.iter().collect();
        let mut names = HashSet::new();
        let mut imports = Vec::new();
        for (index, name) in (0..).zip(&file.dependency) {
            let kind = if public.contains(&index) {
                ImportKind::Public
            } else if weak.contains(&index) {
                ImportKind::Weak
            } else {
                ImportKind::Plain
            };
            if names.insert(name) {
                let name = name.clone();
                imports.push(Self { kind, name });
            }
        }
        imports
    }
}

/// Gives an encoded `FileDescriptorProto` another name and other imports, and removes its positions.
pub(super) fn with_imports(
    encoded: &[u8],
    name: &str,
    imports: &[Import],
) -> Result<Vec<u8>, ParseError> {
    let mut header = FileDescriptorProto {
        name: Some(name.to_owned()),
        ..FileDescriptorProto::default()
    };
    for (index, import) in (0..).zip(imports) {
        header.dependency.push(import.name.clone());
        match import.kind {
            ImportKind::Plain => {}
            ImportKind::Public => header.public_dependency.push(index),
            ImportKind::Weak => header.weak_dependency.push(index),
        }
    }
    let mut out = header.encode_to_vec();
    let mut reader = Reader::new(encoded);
    while !reader.is_empty() {
        let field = reader.field().map_err(|_| ParseError::NotADescriptor)?;
        if !REPLACED_FIELDS.contains(&field.number) {
            write_field(&mut out, field.number, field.wire_type, field.value);
        }
    }
    Ok(out)
}
