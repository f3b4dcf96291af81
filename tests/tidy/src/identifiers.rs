//! Checks that names in Rust code use the usual terms, and that tests are named for their subject.

use syn::visit::{self, Visit};
use syn::{Attribute, Ident, Type};

use crate::shapes::type_name;
use crate::{Finding, RustFile};

/// Words that no name contains, each with the usual term.
const BANNED_WORDS: [(&str, &str); 11] = [
    ("answer", "response or respond"),
    ("answered", "responded"),
    ("answering", "responding"),
    ("answers", "responses or responds"),
    ("carry_out", "handle"),
    ("pass_on", "forward"),
    ("patience", "timeout"),
    ("unanswerable", "fatal"),
    ("unanswered", "pending"),
    ("whatever", "the subject"),
    ("whoever", "the subject"),
];

/// Last words that the name of a type does not have.
const BANNED_TYPE_ENDINGS: [(&str, &str); 5] = [
    ("failure", "Error"),
    ("fault", "Error"),
    ("problem", "Error"),
    ("refusal", "Error"),
    ("tools", "Context"),
];

/// Words that the name of a constant of type `Duration` does not contain.
const BANNED_DURATION_WORDS: [(&str, &str); 2] = [
    ("limit", "TIMEOUT"),
    ("pause", "RETRY_DELAY or POLL_INTERVAL"),
];

/// First words of test names that name no subject.
const VAGUE_SUBJECTS: [&str; 5] = ["everybody", "nobody", "somebody", "what", "who"];

/// Checks the names that the files declare. Each line of `exempt` has the start of a path, and the names that may
/// stay there.
pub fn check_identifiers(files: &[RustFile], exempt: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in files {
        let rows = exempt.lines().filter_map(|line| line.split_once(' '));
        let rows = rows.filter(|(path, _)| file.path.starts_with(path));
        let mut names = Names {
            file,
            exempt: rows.flat_map(|(_, names)| names.split(' ')).collect(),
            findings: &mut findings,
        };
        names.visit_file(&file.syntax);
    }
    findings
}

struct Names<'a> {
    file: &'a RustFile,
    exempt: Vec<&'a str>,
    findings: &'a mut Vec<Finding>,
}

impl Names<'_> {
    fn report(&mut self, name: &Ident, better: &str) {
        if !self.exempt.iter().any(|exempt| name == exempt) {
            let message = format!("{name}: say {better}");
            self.findings.push(self.file.finding(name.span(), message));
        }
    }

    fn check_words(&mut self, name: &Ident, banned: &[(&str, &str)]) {
        let words = words_of(name);
        for (word, better) in banned {
            if words.contains(&format!("_{word}_")) {
                self.report(name, better);
            }
        }
    }

    fn check_name(&mut self, name: &Ident) {
        self.check_words(name, &BANNED_WORDS);
    }

    fn check_type(&mut self, name: &Ident) {
        self.check_name(name);
        let words = words_of(name);
        for (ending, better) in BANNED_TYPE_ENDINGS {
            if words.ends_with(&format!("_{ending}_")) {
                self.report(name, better);
            }
        }
    }

    fn check_constant(&mut self, name: &Ident, of: &Type) {
        self.check_name(name);
        if type_name(of).is_some_and(|name| name == "Duration") {
            self.check_words(name, &BANNED_DURATION_WORDS);
        }
    }
}

impl Visit<'_> for Names<'_> {
    fn visit_item(&mut self, item: &syn::Item) {
        match item {
            syn::Item::Const(item) => self.check_constant(&item.ident, &item.ty),
            syn::Item::Enum(item) => self.check_type(&item.ident),
            syn::Item::Mod(item) => self.check_name(&item.ident),
            syn::Item::Static(item) => self.check_name(&item.ident),
            syn::Item::Struct(item) => self.check_type(&item.ident),
            syn::Item::Trait(item) => self.check_type(&item.ident),
            syn::Item::Type(item) => self.check_type(&item.ident),
            syn::Item::Fn(item) if item.attrs.iter().any(is_test) => {
                let words = words_of(&item.sig.ident);
                let first = words.split('_').nth(1).unwrap_or_default();
                if VAGUE_SUBJECTS.contains(&first) {
                    self.report(&item.sig.ident, "the subject and the result");
                }
            }
            _ => {}
        }
        visit::visit_item(self, item);
    }

    fn visit_impl_item_const(&mut self, item: &syn::ImplItemConst) {
        self.check_constant(&item.ident, &item.ty);
    }

    fn visit_signature(&mut self, signature: &syn::Signature) {
        self.check_name(&signature.ident);
        visit::visit_signature(self, signature);
    }

    fn visit_variant(&mut self, variant: &syn::Variant) {
        self.check_name(&variant.ident);
        visit::visit_variant(self, variant);
    }

    fn visit_field(&mut self, field: &syn::Field) {
        field.ident.iter().for_each(|name| self.check_name(name));
    }

    fn visit_pat_ident(&mut self, binding: &syn::PatIdent) {
        self.check_name(&binding.ident);
    }
}

fn is_test(attribute: &Attribute) -> bool {
    let last = attribute.path().segments.last();
    last.is_some_and(|segment| segment.ident == "test")
}

/// The words of a name in lower case, each between underscores: `_text_record_` for `TextRecord`.
fn words_of(name: &Ident) -> String {
    let mut words = String::from("_");
    let mut after_lower_case = false;
    for letter in name.to_string().chars() {
        if letter.is_uppercase() && after_lower_case {
            words.push('_');
        }
        after_lower_case = letter.is_lowercase();
        words.push(letter.to_ascii_lowercase());
    }
    words + "_"
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(text: &str) -> usize {
        let exempt = "# a comment\nsdk/ Other AccessAnswer\nlog/ Answer";
        check_identifiers(&[RustFile::sample("sdk/a.rs", text)], exempt).len()
    }

    #[test]
    fn banned_words_are_found_in_all_declarations() {
        for text in [
            "struct Answer;",
            "struct S { last_answer: u8 }",
            "enum E { NoAnswer }",
            "enum ParseFault {}",
            "impl S { fn pass_on_all(&self) {} }",
            "fn f() { let answers = 1; }",
            "const READ_LIMIT: Duration = D;",
            "#[tokio::test] async fn what_cannot_be_read_is_skipped() {}",
        ] {
            assert_eq!(findings(text), 1, "{text}");
        }
    }

    #[test]
    fn exempt_names_and_other_uses_of_the_words_pass() {
        for text in [
            "struct AccessAnswer;",
            "struct Default;",
            "const RATE_LIMIT: u32 = 1;",
            "fn f() { released.answer(); bypass_once(); }",
            "fn what_to_do() {}",
        ] {
            assert_eq!(findings(text), 0, "{text}");
        }
    }
}
