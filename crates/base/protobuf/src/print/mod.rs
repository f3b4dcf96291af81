//! From descriptors to the text of a `.proto` file, in the layout of Confluent's registry.
//!
//! The text depends only on the descriptors. So a file that a person wrote and the descriptor that a serializer
//! sends for it give the same text. Comments are lost.
//!
//! There are two exceptions: options without a definition, and maps before a nested message. See `Compiled`.

mod member;
mod names;
mod options;
mod page;
mod scope;
mod undefined;

use std::collections::HashSet;

use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, Kind, MessageDescriptor,
    ServiceDescriptor, Syntax,
};
use prost_types::field_descriptor_proto::Label;

use self::member::{Block, Field, Member};
use self::names::Names;
use self::options::{bracketed, literal, quoted};
use self::page::Page;
use self::scope::{Scope, explicit_entries};
use crate::compile::{Compiled, ImportKind};
use crate::full_name::join;

const FIELD_NUMBER_MAX: i32 = (1 << 29) - 1;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// Declarations keep their order, and type names are short.
    Canonical,
    /// Everything is sorted whose order has no meaning, and type names are fully qualified.
    Normalized,
}

pub(crate) fn print(compiled: &Compiled, form: Form) -> String {
    let mut printer = Printer {
        compiled,
        page: Page::default(),
        names: Names::new(&compiled.file),
        form,
        syntax: compiled.file.syntax(),
    };
    printer.file();
    printer.page.into_text()
}

struct Printer<'a> {
    compiled: &'a Compiled,
    page: Page,
    names: Names,
    form: Form,
    syntax: Syntax,
}

impl Printer<'_> {
    fn file(&mut self) {
        let compiled = self.compiled;
        let file = &compiled.file;
        let mut scope = Scope::of_file(file);
        self.page.line(match self.syntax {
            Syntax::Proto2 => "syntax = \"proto2\";",
            Syntax::Proto3 => "syntax = \"proto3\";",
        });
        if !scope.name.is_empty() {
            self.page.line(&format!("package {};", scope.name));
        }
        self.page.section();
        let mut imports = compiled.imports.clone();
        self.normalize(&mut imports, |import| import.name.clone());
        imports.sort_by_key(|import| import.kind);
        for import in imports {
            let keyword = match import.kind {
                ImportKind::Plain => "import",
                ImportKind::Public => "import public",
                ImportKind::Weak => "import weak",
            };
            self.page
                .line(&format!("{keyword} {};", quoted(&import.name)));
        }
        self.page.section();
        self.option_statements("", &scope.name, &file.options());
        self.page.section();
        let extensions = self.extend_blocks(file.extensions().collect());
        let (groups, extensions) = extensions
            .into_iter()
            .partition(|member| !member.message_indexes(&scope).is_empty());
        self.members_by_index(&mut scope, groups);
        self.messages(scope.take_rest());
        file.enums()
            .for_each(|enumeration| self.enumeration(&scope.name, &enumeration));
        self.page.section();
        self.members(&mut scope, extensions);
        self.page.section();
        file.services().for_each(|service| self.service(&service));
    }

    fn messages(&mut self, messages: Vec<MessageDescriptor>) {
        for message in messages {
            self.message(&format!("message {}", message.name()), &message);
        }
    }

    fn message(&mut self, header: &str, message: &MessageDescriptor) {
        let proto = message.descriptor_proto();
        let explicit_entries = match self.form {
            Form::Canonical => explicit_entries(message, &self.compiled.implicit_messages),
            // A serializer for Java that normalizes schemas counts no entries.
            Form::Normalized => HashSet::new(),
        };
        let mut scope = Scope::of_message(message, &explicit_entries);
        self.page.open(header);
        let reserved = proto.reserved_range.iter();
        let reserved = reserved.map(|range| (range.start(), range.end() - 1));
        self.ranges("reserved", reserved.collect(), FIELD_NUMBER_MAX);
        self.reserved_names(&proto.reserved_name);
        self.page.section();
        self.option_statements(&scope.name, &scope.name, &message.options());
        self.page.section();
        let mut fields = Member::plain_fields(message);
        for field in fields.iter_mut().flat_map(|member| &mut member.fields) {
            field
                .map_entry
                .take_if(|entry| explicit_entries.contains(entry.full_name()));
        }
        let mut oneofs = Member::oneofs(message);
        let mut extensions = self.extend_blocks(message.child_extensions().collect());
        self.normalize(&mut fields, Member::lowest_number);
        self.normalize(&mut oneofs, Member::lowest_number);
        // Groups can be in all three lists. So all that declares a message then has its own section.
        let mut declaring = Vec::new();
        if scope.has_groups {
            for members in [&mut fields, &mut oneofs, &mut extensions] {
                declaring.extend(
                    members.extract_if(.., |member| !member.message_indexes(&scope).is_empty()),
                );
            }
        }
        self.members(&mut scope, fields);
        self.page.section();
        self.members(&mut scope, oneofs);
        self.page.section();
        self.members_by_index(&mut scope, declaring);
        self.page.section();
        let extensible = proto.extension_range.iter();
        let extensible = extensible.map(|range| (range.start(), range.end() - 1));
        self.ranges("extensions", extensible.collect(), FIELD_NUMBER_MAX);
        self.page.section();
        self.members(&mut scope, extensions);
        self.page.section();
        self.messages(scope.take_rest());
        for enumeration in message.child_enums() {
            self.enumeration(&scope.name, &enumeration);
        }
        self.page.close();
    }

    fn extend_blocks(&self, mut extensions: Vec<ExtensionDescriptor>) -> Vec<Member> {
        self.normalize(&mut extensions, |extension| {
            let extended = extension.containing_message();
            (extended.full_name().to_owned(), extension.number())
        });
        Member::extend_blocks(extensions)
    }

    fn members_by_index(&mut self, scope: &mut Scope, mut members: Vec<Member>) {
        members.sort_by_cached_key(|member| member.message_indexes(scope));
        self.members(scope, members);
    }

    fn members(&mut self, scope: &mut Scope, members: Vec<Member>) {
        for mut member in members {
            let indexes = member.message_indexes(scope);
            for _ in &indexes {
                self.messages(scope.take_until_field());
            }
            if indexes.is_empty() {
                self.normalize(&mut member.fields, |field| field.proto.number());
            }
            match &member.block {
                Some(Block::Oneof(oneof)) => {
                    self.page.open(&format!("oneof {}", oneof.name()));
                    self.option_statements(oneof.full_name(), &scope.name, &oneof.options());
                    self.page.section();
                }
                Some(Block::Extend(extended)) => {
                    let name = self.type_name(&scope.name, extended.full_name());
                    self.page.open(&format!("extend {name}"));
                }
                None => {}
            }
            for field in &member.fields {
                self.field(scope, field);
            }
            if member.block.is_some() {
                self.page.close();
            }
        }
    }

    fn field(&mut self, scope: &Scope, field: &Field) {
        let proto = &field.proto;
        let label = match proto.label() {
            _ if field.map_entry.is_some() || field.is_in_oneof() => "",
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if self.syntax == Syntax::Proto2 || proto.proto3_optional() => {
                "optional "
            }
            Label::Optional => "",
        };
        let full_name = join(&scope.name, proto.name());
        let mut assignments = self.assignments(&full_name, &scope.name, &field.options);
        if proto.default_value.is_some() {
            assignments.push(format!(
                "default = {}",
                literal(&field.kind, &field.default)
            ));
        }
        if proto.json_name() != names::json_name(proto.name()) {
            assignments.push(format!("json_name = {}", quoted(proto.json_name())));
        }
        let rest = format!("= {}{}", proto.number(), bracketed(&assignments));
        if let Some(group) = scope.group(proto) {
            self.message(&format!("{label}group {} {rest}", group.name()), &group);
            return;
        }
        let kind = if let Some(entry) = &field.map_entry {
            let key = self.kind_name(&scope.name, &entry.map_entry_key_field().kind());
            let value = self.kind_name(entry.full_name(), &entry.map_entry_value_field().kind());
            format!("map<{key}, {value}>")
        } else {
            self.kind_name(&scope.name, &field.kind)
        };
        self.page
            .line(&format!("{label}{kind} {} {rest};", proto.name()));
    }

    fn enumeration(&mut self, scope: &str, enumeration: &EnumDescriptor) {
        let proto = enumeration.enum_descriptor_proto();
        self.page.open(&format!("enum {}", enumeration.name()));
        let reserved = proto.reserved_range.iter();
        let reserved = reserved.map(|range| (range.start(), range.end()));
        self.ranges("reserved", reserved.collect(), i32::MAX);
        self.reserved_names(&proto.reserved_name);
        let full_name = enumeration.full_name();
        self.option_statements(full_name, full_name, &enumeration.options());
        let declared = proto.value.iter();
        let mut values: Vec<_> = declared
            .filter_map(|value| enumeration.get_value_by_name(value.name()))
            .collect();
        // The first value is the default.
        if let [_, others @ ..] = values.as_mut_slice() {
            self.normalize(others, |value| value.number());
        }
        for value in values {
            let options =
                bracketed(&self.assignments(&join(scope, value.name()), scope, &value.options()));
            self.page
                .line(&format!("{} = {}{options};", value.name(), value.number()));
        }
        self.page.close();
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        let scope = service.full_name();
        self.page.open(&format!("service {}", service.name()));
        self.option_statements(scope, scope, &service.options());
        self.page.section();
        for method in service.methods() {
            let stream = |is_stream| if is_stream { "stream " } else { "" };
            let header = format!(
                "rpc {} ({}{}) returns ({}{})",
                method.name(),
                stream(method.is_client_streaming()),
                self.type_name(scope, method.input().full_name()),
                stream(method.is_server_streaming()),
                self.type_name(scope, method.output().full_name()),
            );
            if self
                .assignments(method.full_name(), scope, &method.options())
                .is_empty()
            {
                self.page.line(&format!("{header};"));
            } else {
                self.page.open(&header);
                self.option_statements(method.full_name(), scope, &method.options());
                self.page.close_with("};");
            }
        }
        self.page.close();
    }

    fn option_statements(&mut self, full_name: &str, scope: &str, options: &DynamicMessage) {
        for assignment in self.assignments(full_name, scope, options) {
            self.page.line(&format!("option {assignment};"));
        }
    }

    /// All options of the declaration with this full name.
    fn assignments(&self, full_name: &str, scope: &str, options: &DynamicMessage) -> Vec<String> {
        let mut assignments = options::assignments(options, &self.names, scope);
        if let Some(undefined) = self.compiled.undefined_options.get(full_name) {
            assignments.extend(undefined.iter().map(undefined::assignment));
        }
        // By name alone: the values of a repeated option keep their order.
        self.normalize(&mut assignments, |assignment| {
            let name = assignment.split([' ', ')']).next().unwrap_or_default();
            name.trim_start_matches('(').to_owned()
        });
        assignments
    }

    /// Each range is its first and its last number.
    fn ranges(&mut self, keyword: &str, mut ranges: Vec<(i32, i32)>, max: i32) {
        self.normalize(&mut ranges, |range| *range);
        for (first, last) in ranges {
            self.page.line(&if first == last {
                format!("{keyword} {first};")
            } else if last >= max {
                format!("{keyword} {first} to max;")
            } else {
                format!("{keyword} {first} to {last};")
            });
        }
    }

    fn reserved_names(&mut self, names: &[String]) {
        let mut names: Vec<_> = names.iter().collect();
        self.normalize(&mut names, |name| *name);
        for name in names {
            self.page.line(&format!("reserved {};", quoted(name)));
        }
    }

    fn kind_name(&self, scope: &str, kind: &Kind) -> String {
        match kind {
            Kind::Message(message) => self.type_name(scope, message.full_name()),
            Kind::Enum(enumeration) => self.type_name(scope, enumeration.full_name()),
            // A scalar is shown with its keyword.
            scalar => format!("{scalar:?}"),
        }
    }

    fn type_name(&self, scope: &str, full_name: &str) -> String {
        match self.form {
            Form::Canonical => self.names.relative(scope, full_name),
            Form::Normalized => format!(".{full_name}"),
        }
    }

    fn normalize<T, K: Ord>(&self, items: &mut [T], key: impl FnMut(&T) -> K) {
        if self.form == Form::Normalized {
            items.sort_by_cached_key(key);
        }
    }
}
