//! From the text or the descriptor of a schema to resolved descriptors.
//!
//! An import is one of the references or a built-in file. Nothing here opens a file.

mod built_in;
mod declarations;
mod imports;
mod map_entries;
mod options;
mod scan;
mod source;

use std::collections::{BTreeSet, HashMap, HashSet};

use prost::Message;
use prost_reflect::{DescriptorError, DescriptorPool, FileDescriptor};
use prost_types::FileDescriptorProto;

use self::declarations::{Declarations, Origin, check_limit};
use self::imports::with_imports;
pub(crate) use self::imports::{Import, ImportKind};
use self::options::UndefinedOptions;
use self::source::Source;
use crate::error::{ParseError, Position};
use crate::limits::{
    PROTOBUF_IMPORT_DEPTH_MAX, PROTOBUF_IMPORTED_BYTES_MAX, PROTOBUF_IMPORTS_MAX,
    PROTOBUF_NAME_BYTES_MAX,
};

/// The name of the schema itself among its imports.
const OWN_NAME: &str = "<schema>";
/// The name that Confluent's registry gives to the descriptor of a schema.
const SERIALIZED_NAME: &str = "default";

/// A file whose names and options are resolved.
pub(crate) struct Compiled {
    pub(crate) file: FileDescriptor,
    /// As they are written. `file` has other imports: see `Compiler::add`.
    pub(crate) imports: Vec<Import>,
    /// `file` lacks them, and so does the serialized descriptor.
    pub(crate) undefined_options: UndefinedOptions,
    /// The full names of the messages that `map<…>` and groups declare in a text, also in the imports.
    pub(crate) implicit_messages: HashSet<String>,
    /// The imports for which there is no file, also those of other files. They count as empty.
    pub(crate) missing_imports: Vec<String>,
}

impl Compiled {
    /// Like Confluent's registry, this accepts a built-in type without its import, and adds the import.
    pub(crate) fn new(text: &str, references: &[(&str, &str)]) -> Result<Self, ParseError> {
        let mut declarations = Declarations::default();
        let mut source = Source::read(text, &mut declarations)?;
        let error = match Self::resolve(&source, text.len(), references, declarations.clone()) {
            Ok(compiled) => return Ok(compiled),
            Err(error) => error,
        };
        let file = FileDescriptorProto::decode(source.encoded.as_slice());
        let mut lacking = built_in::files_used_by(&file.map_err(|_| ParseError::NotADescriptor)?);
        for import in &source.imports {
            lacking.remove(&import.name);
        }
        if lacking.is_empty() {
            return Err(error);
        }
        let kind = ImportKind::Plain;
        let lacking = lacking.into_iter().map(|name| Import { kind, name });
        source.imports.extend(lacking);
        Self::resolve(&source, text.len(), references, declarations)
    }

    fn resolve(
        source: &Source,
        text_bytes: usize,
        references: &[(&str, &str)],
        declarations: Declarations,
    ) -> Result<Self, ParseError> {
        let mut compiler = Compiler {
            references,
            pool: built_in::base_pool(),
            declarations,
            exports: HashMap::from([(built_in::DESCRIPTOR.to_owned(), BTreeSet::new())]),
            open_files: Vec::new(),
            total_bytes: text_bytes,
            implicit_messages: HashSet::new(),
            own_imports: &source.imports,
            unmatched_references: None,
            missing_imports: Vec::new(),
        };
        let added = compiler.add(OWN_NAME, source);
        // The probable cause of a name that cannot be resolved.
        let undefined_options =
            added.map_err(|error| match (error, compiler.missing_imports.first()) {
                (ParseError::Invalid { .. }, Some(name)) => {
                    ParseError::UnknownImport { name: name.clone() }
                }
                (error, _) => error,
            })?;
        let file = compiler.pool.get_file_by_name(OWN_NAME);
        Ok(Self {
            file: file.expect("the file has been added"),
            implicit_messages: compiler.implicit_messages,
            missing_imports: compiler.missing_imports,
            imports: source.imports.clone(),
            undefined_options,
        })
    }

    /// The encoded `FileDescriptorProto`.
    pub(crate) fn serialize(&self) -> Result<Vec<u8>, ParseError> {
        with_imports(&self.file.encode_to_vec(), SERIALIZED_NAME, &self.imports)
    }

    /// The file whose messages the message indexes count. A file that consists of one public import stands for
    /// the imported file.
    pub(crate) fn indexed_file(&self) -> FileDescriptor {
        let has_types = self.file.messages().len() + self.file.enums().len() > 0;
        let imported = match self.imports.as_slice() {
            [import] if import.kind == ImportKind::Public && !has_types => {
                self.file.parent_pool().get_file_by_name(&import.name)
            }
            _ => None,
        };
        imported.unwrap_or_else(|| self.file.clone())
    }
}

struct Compiler<'a> {
    references: &'a [(&'a str, &'a str)],
    pool: DescriptorPool,
    declarations: Declarations,
    /// For each file in the pool, the files that it passes on through any number of public imports.
    exports: HashMap<String, BTreeSet<String>>,
    open_files: Vec<String>,
    total_bytes: usize,
    implicit_messages: HashSet<String>,
    own_imports: &'a [Import],
    /// The references that no file imports by name, as public imports. Only an unknown import needs them.
    unmatched_references: Option<Vec<Import>>,
    missing_imports: Vec<String>,
}

impl Compiler<'_> {
    /// The pool gets every visible file as a plain import. Its own search misses chains of public imports, and
    /// takes exponential time if they meet again.
    fn add(&mut self, name: &str, source: &Source) -> Result<UndefinedOptions, ParseError> {
        let mut visible = BTreeSet::new();
        let mut exports = BTreeSet::new();
        self.open_files.push(name.to_owned());
        for import in &source.imports {
            self.import(&import.name)?;
            let passed_on = self.exports.get(&import.name).into_iter().flatten();
            let files = passed_on.chain([&import.name]).cloned();
            if import.kind == ImportKind::Public {
                exports.extend(files.clone());
            }
            visible.extend(files);
        }
        self.open_files.pop();
        self.exports.insert(name.to_owned(), exports);
        self.implicit_messages
            .extend(source.implicit_messages.iter().cloned());
        let (encoded, undefined) = self.prepare_options(source, &visible)?;

        let kind = ImportKind::Plain;
        let imports: Vec<_> = visible
            .into_iter()
            .map(|name| Import { kind, name })
            .collect();
        let mut encoded = with_imports(&encoded, name, &imports)?;
        // Positions slow down the resolver, so they are only added to locate an error.
        let Err(error) = self.pool.decode_file_descriptor_proto(encoded.as_slice()) else {
            return Ok(undefined);
        };
        encoded.extend(&source.positions);
        let located = self.pool.decode_file_descriptor_proto(encoded.as_slice());
        Err(invalid(&located.err().unwrap_or(error)))
    }

    /// The encoded file without its undefined options, and these options.
    fn prepare_options(
        &self,
        source: &Source,
        visible: &BTreeSet<String>,
    ) -> Result<(Vec<u8>, UndefinedOptions), ParseError> {
        if source.origin == Origin::Descriptor {
            return Ok((source.encoded.clone(), UndefinedOptions::new()));
        }
        let file = FileDescriptorProto::decode(source.encoded.as_slice());
        let mut file = file.map_err(|_| ParseError::NotADescriptor)?;
        let is_imported = |name: &str| {
            let extension = self.pool.get_extension_by_name(name);
            extension.is_some_and(|extension| visible.contains(extension.parent_file().name()))
        };
        let undefined = options::prepare(&mut file, &is_imported);
        Ok((file.encode_to_vec(), undefined))
    }

    fn import(&mut self, name: &str) -> Result<(), ParseError> {
        if self.exports.contains_key(name) {
            return Ok(());
        }
        if self.open_files.iter().any(|open| open == name) {
            let name = name.to_owned();
            return Err(ParseError::CircularImport { name });
        }
        let depth = self.open_files.len();
        check_limit(depth, PROTOBUF_IMPORT_DEPTH_MAX, "levels of imports")?;
        check_limit(self.exports.len(), PROTOBUF_IMPORTS_MAX, "imported files")?;
        check_limit(
            name.len(),
            PROTOBUF_NAME_BYTES_MAX,
            "bytes in the name of an import",
        )?;
        let reference = self.references.iter().find(|(path, _)| *path == name);
        let source = if let Some((_, text)) = reference {
            self.total_bytes += text.len();
            let unit = "bytes together with its imports";
            check_limit(self.total_bytes, PROTOBUF_IMPORTED_BYTES_MAX, unit)?;
            Source::read(text, &mut self.declarations)
        } else if let Some(text) = built_in::text(name) {
            Source::read(&text, &mut self.declarations)
        } else if let Some(encoded) = built_in::descriptor(name) {
            Source::from_descriptor(encoded, &mut self.declarations)
        } else {
            Ok(self.stand_in(name)?)
        };
        let added = source.and_then(|source| self.add(name, &source));
        added.map(drop).map_err(|error| in_reference(name, error))
    }

    /// Confluent's registry finds types in all references, whatever their names. So an unknown import stands for
    /// the references that no file imports by name. There may be none, if the import is only needed for options.
    fn stand_in(&mut self, name: &str) -> Result<Source, ParseError> {
        let unmatched = match &self.unmatched_references {
            Some(unmatched) => unmatched,
            None => {
                let unmatched = self.find_unmatched_references()?;
                self.unmatched_references.insert(unmatched)
            }
        };
        let mut imports = unmatched.clone();
        imports.retain(|import| !self.open_files.contains(&import.name));
        if imports.is_empty() {
            self.missing_imports.push(name.to_owned());
        }
        Ok(Source::of_imports(imports))
    }

    fn find_unmatched_references(&self) -> Result<Vec<Import>, ParseError> {
        check_limit(
            self.references.len(),
            PROTOBUF_IMPORTS_MAX,
            "imported files",
        )?;
        let bytes = self.references.iter().map(|(_, text)| text.len()).sum();
        check_limit(
            bytes,
            PROTOBUF_IMPORTED_BYTES_MAX,
            "bytes in its references",
        )?;
        let mut declarations = Declarations::default();
        let mut imported: HashSet<_> = self
            .own_imports
            .iter()
            .map(|import| import.name.clone())
            .collect();
        for (name, text) in self.references {
            let source =
                Source::read(text, &mut declarations).map_err(|error| in_reference(name, error))?;
            imported.extend(source.imports.into_iter().map(|import| import.name));
        }
        let names = self.references.iter().map(|(name, _)| *name);
        let unmatched = names.filter(|name| !imported.contains(*name));
        let public = |name: &str| Import {
            kind: ImportKind::Public,
            name: name.to_owned(),
        };
        Ok(unmatched.map(public).collect())
    }
}

fn in_reference(name: &str, error: ParseError) -> ParseError {
    match error {
        ParseError::Reference { .. } => error,
        _ => ParseError::Reference {
            name: name.to_owned(),
            error: Box::new(error),
        },
    }
}

fn invalid(error: &DescriptorError) -> ParseError {
    let position = error.line().zip(error.column());
    ParseError::Invalid {
        position: position.map(|(line, column)| Position {
            line: line + 1,
            column: column + 1,
        }),
        reason: error.to_string(),
    }
}
