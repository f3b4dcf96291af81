//! Adds up the cost of the parts of an expression.

use std::ops::Range;

use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{
    Ast, ClassPerl, ClassPerlKind, ClassSet, ClassSetItem, Flag, Flags, RepetitionKind,
    RepetitionRange,
};

/// Compiled sizes of the parts, in bytes: an ASCII character or an operator, a class with few ranges such as `.` or `\d`, and
/// one with hundreds of them such as `\w` or `\p{L}`.
const SIMPLE_BYTES: u64 = 128;
const NARROW_CLASS_BYTES: u64 = 1 << 10;
const DIGIT_CLASS_BYTES: u64 = 6 << 10;
const WIDE_CLASS_BYTES: u64 = 64 << 10;
/// Adding the other case to a large class takes as long as compiling this many bytes.
const FOLDING_BYTES: u64 = 512 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Case {
    Sensitive,
    Ignored,
}

/// The cost of compiling one expression.
#[derive(Clone, Debug)]
pub struct Estimate<'a> {
    expression: &'a str,
    program_bytes: u64,
    /// Classes in which each of very many characters is visited if case is ignored.
    large_classes: u64,
    ignores_case: bool,
    /// The beginnings of the groups that capture, such as `(` and `(?<name>`, in their order.
    groups: Vec<Range<usize>>,
}

impl<'a> Estimate<'a> {
    /// The error says what is wrong with the syntax.
    pub fn of(expression: &'a str, case: Case) -> Result<Self, String> {
        let parsed = Parser::new().parse(expression);
        let parsed = parsed.map_err(|error| error.kind().to_string())?;
        let mut estimate = Self {
            expression,
            program_bytes: 0,
            large_classes: 0,
            ignores_case: case == Case::Ignored,
            groups: Vec::new(),
        };
        estimate.program_bytes = estimate.visit(&parsed);
        Ok(estimate)
    }

    /// The cost as a size. Compiling takes about 10 ms for each MiB.
    pub fn bytes(&self) -> u64 {
        self.program_bytes.saturating_add(self.folding_bytes())
    }

    /// The part of the cost that the size limit of the library does not cover.
    pub fn folding_bytes(&self) -> u64 {
        u64::from(self.ignores_case) * self.large_classes * FOLDING_BYTES
    }

    /// The number of groups that capture. A search needs memory for each of them in each state of the program.
    pub fn group_count(&self) -> usize {
        self.groups.len()
    }

    /// An expression that matches the same, and captures nothing.
    pub fn without_groups(&self) -> String {
        let (mut text, mut copied) = (String::new(), 0);
        for group in &self.groups {
            text.extend([&self.expression[copied..group.start], "(?:"]);
            copied = group.end;
        }
        text + &self.expression[copied..]
    }

    /// The parser limits the depth.
    fn visit(&mut self, part: &Ast) -> u64 {
        match part {
            Ast::Empty(_) | Ast::Assertion(_) => SIMPLE_BYTES,
            Ast::Literal(literal) => SIMPLE_BYTES * literal.c.len_utf8() as u64,
            Ast::Dot(_) => NARROW_CLASS_BYTES,
            Ast::Flags(set) => {
                self.note_flags(&set.flags);
                0
            }
            Ast::ClassPerl(class) => perl_class_bytes(class),
            Ast::ClassUnicode(_) => self.large_class(),
            Ast::ClassBracketed(class) => {
                let negation = u64::from(class.negated) * NARROW_CLASS_BYTES;
                negation + self.visit_set(&class.kind)
            }
            Ast::Repetition(repetition) => {
                let bytes = self.visit(&repetition.ast).saturating_add(SIMPLE_BYTES);
                bytes.saturating_mul(copies(&repetition.op.kind))
            }
            Ast::Group(group) => {
                match group.flags() {
                    Some(flags) => self.note_flags(flags),
                    None => self
                        .groups
                        .push(group.span.start.offset..group.ast.span().start.offset),
                }
                self.visit(&group.ast)
            }
            Ast::Alternation(alternation) => self.visit_all(&alternation.asts),
            Ast::Concat(concatenation) => self.visit_all(&concatenation.asts),
        }
    }

    fn visit_all(&mut self, parts: &[Ast]) -> u64 {
        let bytes = parts.iter().map(|part| self.visit(part));
        bytes.fold(0, u64::saturating_add)
    }

    fn visit_set(&mut self, set: &ClassSet) -> u64 {
        match set {
            ClassSet::Item(item) => self.visit_item(item),
            // Case is added to both operands, and to the result.
            ClassSet::BinaryOp(operation) => {
                self.large_class() + self.visit_set(&operation.lhs) + self.visit_set(&operation.rhs)
            }
        }
    }

    fn visit_item(&mut self, item: &ClassSetItem) -> u64 {
        match item {
            ClassSetItem::Empty(_) => 0,
            ClassSetItem::Literal(literal) => SIMPLE_BYTES * literal.c.len_utf8() as u64,
            ClassSetItem::Range(range) if range.end.c.is_ascii() => SIMPLE_BYTES,
            ClassSetItem::Range(range) if range.end.c < '\u{800}' => NARROW_CLASS_BYTES,
            ClassSetItem::Ascii(class) if !class.negated => NARROW_CLASS_BYTES,
            ClassSetItem::Perl(class) if !class.negated && class.kind != ClassPerlKind::Word => {
                perl_class_bytes(class)
            }
            ClassSetItem::Bracketed(class) => self.large_class() + self.visit_set(&class.kind),
            ClassSetItem::Union(union) => union.items.iter().map(|one| self.visit_item(one)).sum(),
            ClassSetItem::Range(_)
            | ClassSetItem::Ascii(_)
            | ClassSetItem::Perl(_)
            | ClassSetItem::Unicode(_) => self.large_class(),
        }
    }

    fn large_class(&mut self) -> u64 {
        self.large_classes += 1;
        WIDE_CLASS_BYTES
    }

    /// A flag counts for the whole expression.
    fn note_flags(&mut self, flags: &Flags) {
        self.ignores_case |= flags.flag_state(Flag::CaseInsensitive) == Some(true);
    }
}

fn perl_class_bytes(class: &ClassPerl) -> u64 {
    match class.kind {
        ClassPerlKind::Word => WIDE_CLASS_BYTES,
        ClassPerlKind::Digit if class.negated => 2 * DIGIT_CLASS_BYTES,
        ClassPerlKind::Digit => DIGIT_CLASS_BYTES,
        ClassPerlKind::Space => 2 * NARROW_CLASS_BYTES,
    }
}

/// How often the program contains what is repeated.
fn copies(repetition: &RepetitionKind) -> u64 {
    match repetition {
        RepetitionKind::ZeroOrOne | RepetitionKind::ZeroOrMore | RepetitionKind::OneOrMore => 1,
        RepetitionKind::Range(
            RepetitionRange::Exactly(count)
            | RepetitionRange::AtLeast(count)
            | RepetitionRange::Bounded(_, count),
        ) => u64::from(*count).max(1),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use regex::RegexBuilder;

    use super::*;

    fn bytes(expression: &str) -> u64 {
        Estimate::of(expression, Case::Sensitive).unwrap().bytes()
    }

    #[test]
    fn repetitions_multiply_and_large_classes_cost_more_without_case() {
        assert!(bytes(r"orders\.[a-z]+-\d{4}") < 64 << 10);
        assert!(bytes(r"\w{100}") > 4 << 20);
        assert_eq!(
            bytes(&format!("{}a{}", "(".repeat(9), "){9999}".repeat(9))),
            u64::MAX
        );
        assert!(bytes(r"(?i)\p{Any}") > 8 * bytes(r"\p{Any}"));
    }

    #[test]
    fn groups_are_replaced_and_other_parentheses_stay() {
        let estimate = Estimate::of(r"(a(?<b>[(]))\((?i:c)()", Case::Sensitive).unwrap();
        assert_eq!(estimate.group_count(), 3);
        assert_eq!(estimate.without_groups(), r"(?:a(?:[(]))\((?i:c)(?:)");
    }

    fn expression() -> impl Strategy<Value = String> {
        let atoms = r"a k ß . \d \D \s \w \b [^a] [a-z_] [ä-ü] [[:alpha:]] \p{Greek}";
        let atom = prop::sample::select(Vec::from_iter(atoms.split(' ').map(str::to_owned)));
        atom.prop_recursive(3, 6, 2, |inner| {
            let operator = prop::sample::select(&["*", "+", "?", "{3}", "{0,4}", "{2,}"][..]);
            prop_oneof![
                (inner.clone(), operator).prop_map(|(one, operator)| format!("({one}){operator}")),
                (inner.clone(), inner.clone()).prop_map(|(one, other)| format!("{one}{other}")),
                (inner.clone(), inner).prop_map(|(one, other)| format!("(?:{one}|{other})")),
            ]
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn the_compiled_size_is_at_most_four_times_the_estimate(expression in expression(), ignores_case: bool) {
            let case = if ignores_case { Case::Ignored } else { Case::Sensitive };
            let estimate = Estimate::of(&expression, case).unwrap();
            let compiled = RegexBuilder::new(&estimate.without_groups())
                .case_insensitive(ignores_case)
                .size_limit(4 * estimate.program_bytes as usize + 1_024)
                .build();
            prop_assert_eq!(compiled.map(|compiled| compiled.captures_len()), Ok(1));
        }
    }
}
