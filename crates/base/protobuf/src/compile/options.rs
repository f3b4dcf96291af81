//! Prepares the options of a text for the resolver.
//!
//! Confluent's registry accepts a custom option that the file neither defines nor imports. The resolver does not,
//! so such options are taken out of the file here, and the printer puts them back.

use std::collections::{HashMap, HashSet};

use prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    UninterpretedOption,
};

use crate::full_name::{join, scopes};

/// The options without a definition, by the full name of their declaration. That of the file is empty.
pub(crate) type UndefinedOptions = HashMap<String, Vec<UninterpretedOption>>;

/// The types of options have the same field, and no trait for it.
macro_rules! options_of {
    ($declaration:expr) => {
        ($declaration.options.as_mut()).map(|options| &mut options.uninterpreted_option)
    };
}

/// `is_imported` tells whether an import of the file has an extension with this full name.
pub(super) fn prepare(
    file: &mut FileDescriptorProto,
    is_imported: &dyn Fn(&str) -> bool,
) -> UndefinedOptions {
    let package = file.package().to_owned();
    let mut walk = Walk {
        is_imported,
        own_extensions: HashSet::new(),
        undefined: HashMap::new(),
    };
    walk.add_extensions(&package, &file.extension, &file.message_type);
    walk.options("", &package, options_of!(file));
    walk.fields(&package, &mut file.extension);
    walk.messages(&package, &mut file.message_type);
    walk.enums(&package, &mut file.enum_type);
    for service in &mut file.service {
        let name = join(&package, service.name());
        walk.options(&name, &name, options_of!(service));
        for method in &mut service.method {
            walk.options(&join(&name, method.name()), &name, options_of!(method));
        }
    }
    walk.undefined
}

struct Walk<'a> {
    is_imported: &'a dyn Fn(&str) -> bool,
    own_extensions: HashSet<String>,
    undefined: UndefinedOptions,
}

impl Walk<'_> {
    fn add_extensions(
        &mut self,
        scope: &str,
        extensions: &[FieldDescriptorProto],
        messages: &[DescriptorProto],
    ) {
        for extension in extensions {
            self.own_extensions.insert(join(scope, extension.name()));
        }
        for message in messages {
            let name = join(scope, message.name());
            self.add_extensions(&name, &message.extension, &message.nested_type);
        }
    }

    fn messages(&mut self, scope: &str, messages: &mut [DescriptorProto]) {
        for message in messages {
            let name = join(scope, message.name());
            self.options(&name, &name, options_of!(message));
            self.fields(&name, &mut message.field);
            self.fields(&name, &mut message.extension);
            for oneof in &mut message.oneof_decl {
                self.options(&join(&name, oneof.name()), &name, options_of!(oneof));
            }
            // A range has no name, and the printer writes none of its options.
            for range in &mut message.extension_range {
                if let Some(options) = options_of!(range) {
                    self.take_undefined(&name, options);
                }
            }
            self.messages(&name, &mut message.nested_type);
            self.enums(&name, &mut message.enum_type);
        }
    }

    fn fields(&mut self, scope: &str, fields: &mut [FieldDescriptorProto]) {
        for field in fields {
            self.options(&join(scope, field.name()), scope, options_of!(field));
        }
    }

    fn enums(&mut self, scope: &str, enums: &mut [EnumDescriptorProto]) {
        for enumeration in enums {
            let name = join(scope, enumeration.name());
            self.options(&name, scope, options_of!(enumeration));
            for value in &mut enumeration.value {
                self.options(&join(scope, value.name()), scope, options_of!(value));
            }
        }
    }

    fn options(
        &mut self,
        declaration: &str,
        scope: &str,
        options: Option<&mut Vec<UninterpretedOption>>,
    ) {
        let Some(options) = options else {
            return;
        };
        let undefined = self.take_undefined(scope, options);
        if !undefined.is_empty() {
            self.undefined.insert(declaration.to_owned(), undefined);
        }
    }

    fn take_undefined(
        &self,
        scope: &str,
        options: &mut Vec<UninterpretedOption>,
    ) -> Vec<UninterpretedOption> {
        options.iter_mut().for_each(add_float_value);
        let is_undefined = |option: &mut UninterpretedOption| {
            let first = option.name.first();
            first.is_some_and(|name| name.is_extension && !self.is_defined(scope, &name.name_part))
        };
        options.extract_if(.., is_undefined).collect()
    }

    fn is_defined(&self, scope: &str, name: &str) -> bool {
        let exists = |name: &str| self.own_extensions.contains(name) || (self.is_imported)(name);
        match name.strip_prefix('.') {
            Some(full_name) => exists(full_name),
            None => scopes(scope).any(|scope| exists(&join(scope, name))),
        }
    }
}

/// These words are numbers or enum values, depending on the type of the option. The resolver picks what it needs.
fn add_float_value(option: &mut UninterpretedOption) {
    match option.identifier_value() {
        "inf" => option.double_value = Some(f64::INFINITY),
        "nan" => option.double_value = Some(f64::NAN),
        _ => {}
    }
}
