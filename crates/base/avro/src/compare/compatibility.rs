//! Whether a reader's schema can read all that a writer's schema can write.
//!
//! The verdict is that of Java's `SchemaCompatibility`. There, a pair of types that is still being compared counts as
//! compatible, and results that rest on this assumption are kept. So the order of the comparisons matters for recursive
//! types, and it is Java's. A second pass follows the pairs that have failed, and explains them.

use std::collections::{HashMap, HashSet};

use super::incompatibility::{Incompatibility, IncompatibilityKind};
use crate::json::excerpt;
use crate::limits::{AVRO_COMPARISON_DEPTH_MAX, AVRO_COMPARISON_STEPS_MAX, AVRO_FINDINGS_MAX};
use crate::path::{Path, Segment};
use crate::types::{Enum, Kind, Record, TypeId, Types};

/// Whether a pair is compatible. An error ends the whole comparison.
type Verdict = Result<bool, IncompatibilityKind>;

struct Checker<'a> {
    reader: &'a Types,
    writer: &'a Types,
    search: BranchSearch,
    verdicts: HashMap<(TypeId, TypeId), bool>,
    is_explaining: bool,
    explained: HashSet<(TypeId, TypeId)>,
    /// The names of fields; `None` for the items of an array or a map.
    path: Vec<Option<&'a str>>,
    findings: Vec<Incompatibility>,
    steps_left: usize,
    depth: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BranchSearch {
    /// As Java: compares the fields of records even if their names differ, which is quadratic for two unions.
    Exhaustive,
    /// For unions of hundreds of records.
    ByName,
}

pub(crate) fn incompatibilities(
    reader: (&Types, TypeId),
    writer: (&Types, TypeId),
) -> Vec<Incompatibility> {
    let run = |search| Checker::new(reader.0, writer.0, search).run(reader.1, writer.1);
    let findings = match run(BranchSearch::Exhaustive) {
        Err(IncompatibilityKind::TooComplex) => run(BranchSearch::ByName),
        other => other,
    };
    findings.unwrap_or_else(|kind| {
        let path = Path::default();
        vec![Incompatibility { path, kind }]
    })
}

impl<'a> Checker<'a> {
    fn new(reader: &'a Types, writer: &'a Types, search: BranchSearch) -> Self {
        Self {
            reader,
            writer,
            search,
            verdicts: HashMap::new(),
            is_explaining: false,
            explained: HashSet::new(),
            path: Vec::new(),
            findings: Vec::new(),
            steps_left: AVRO_COMPARISON_STEPS_MAX,
            depth: 0,
        }
    }

    fn run(
        mut self,
        reader: TypeId,
        writer: TypeId,
    ) -> Result<Vec<Incompatibility>, IncompatibilityKind> {
        if self.check(reader, writer)? {
            return Ok(Vec::new());
        }
        self.is_explaining = true;
        self.steps_left = AVRO_COMPARISON_STEPS_MAX;
        self.check(reader, writer)?;
        // An empty list would mean that the schemas are compatible.
        if self.findings.is_empty() {
            self.mismatch(reader, writer);
        }
        Ok(self.findings)
    }

    fn spend(&mut self, steps: usize) -> Result<(), IncompatibilityKind> {
        self.steps_left = self
            .steps_left
            .checked_sub(steps)
            .ok_or(IncompatibilityKind::TooComplex)?;
        Ok(())
    }

    /// Records a finding in the second pass. Returns the verdict.
    fn fail(&mut self, kind: impl FnOnce() -> IncompatibilityKind) -> bool {
        if self.is_explaining && self.findings.len() < AVRO_FINDINGS_MAX {
            let mut path = Path::default();
            for name in self.path.iter().rev() {
                path.prepend(name.map_or(Segment::Items, Segment::field));
            }
            self.findings.push(Incompatibility { path, kind: kind() });
        }
        false
    }

    fn mismatch(&mut self, reader: TypeId, writer: TypeId) -> bool {
        let reader = &self.reader[reader].kind;
        let writer = &self.writer[writer].kind;
        self.fail(|| IncompatibilityKind::TypeMismatch {
            reader: describe(reader),
            writer: describe(writer),
        })
    }

    fn check(&mut self, reader: TypeId, writer: TypeId) -> Verdict {
        self.spend(1)?;
        let pair = (reader, writer);
        // Primitive types share their ids, and each place of a mismatch is reported.
        let is_primitive = |kind: &Kind| Kind::primitive(kind.keyword()).is_some();
        if is_primitive(&self.reader[reader].kind) && is_primitive(&self.writer[writer].kind) {
            return self.compare(reader, writer);
        }
        if let Some(&verdict) = self.verdicts.get(&pair) {
            if verdict || !self.is_explaining || !self.explained.insert(pair) {
                return Ok(verdict);
            }
        } else {
            self.verdicts.insert(pair, true);
        }
        if self.depth == AVRO_COMPARISON_DEPTH_MAX {
            return Err(IncompatibilityKind::TooComplex);
        }
        self.depth += 1;
        let verdict = self.compare(reader, writer)?;
        self.depth -= 1;
        self.verdicts.insert(pair, verdict);
        Ok(verdict)
    }

    fn check_inside(&mut self, name: Option<&'a str>, reader: TypeId, writer: TypeId) -> Verdict {
        self.path.push(name);
        let verdict = self.check(reader, writer);
        self.path.pop();
        verdict
    }

    fn compare(&mut self, reader_id: TypeId, writer_id: TypeId) -> Verdict {
        let reader = &self.reader[reader_id].kind;
        let writer = &self.writer[writer_id].kind;
        if let Kind::Union(branches) = writer {
            let mut verdict = true;
            for &branch in branches {
                verdict &= self.check(reader_id, branch)?;
            }
            return Ok(verdict);
        }
        if let Kind::Union(branches) = reader {
            return self.compare_branches(branches, writer_id);
        }
        if !reader.is_same_kind(writer) {
            return Ok(is_promotion(reader, writer) || self.mismatch(reader_id, writer_id));
        }
        let has_name = self.accepts_name(reader, writer)?
            || self.fail(|| IncompatibilityKind::NameMismatch {
                reader: reader.label().to_owned(),
                writer: writer.label().to_owned(),
            });
        let has_content = match (reader, writer) {
            (Kind::Array(reader), Kind::Array(writer)) | (Kind::Map(reader), Kind::Map(writer)) => {
                self.check_inside(None, *reader, *writer)?
            }
            (Kind::Record(reader), Kind::Record(writer)) => self.compare_fields(reader, writer)?,
            (Kind::Enum(reader), Kind::Enum(writer)) => self.compare_symbols(reader, writer)?,
            (Kind::Fixed(reader), Kind::Fixed(writer)) if reader.size != writer.size => {
                self.fail(|| IncompatibilityKind::SizeMismatch {
                    reader: reader.size,
                    writer: writer.size,
                })
            }
            _ => true,
        };
        Ok(has_name && has_content)
    }

    fn accepts_name(&mut self, reader: &Kind, writer: &Kind) -> Verdict {
        let (Some(reader), Some(writer)) = (reader.declaration(), writer.declaration()) else {
            return Ok(true);
        };
        self.spend(reader.aliases.len())?;
        Ok(reader.accepts(&writer.name))
    }

    fn compare_branches(&mut self, branches: &[TypeId], writer_id: TypeId) -> Verdict {
        let writer = &self.writer[writer_id].kind;
        let mut counterpart = None;
        for &branch in branches {
            self.spend(1)?;
            let reader = &self.reader[branch].kind;
            let has_name = self.accepts_name(reader, writer)?;
            if !has_name && self.search == BranchSearch::ByName {
                continue;
            }
            let was_explaining = std::mem::replace(&mut self.is_explaining, false);
            let verdict = self.check(branch, writer_id)?;
            self.is_explaining = was_explaining;
            if verdict {
                return Ok(true);
            }
            if has_name && reader.is_same_kind(writer) {
                counterpart = counterpart.or(Some(branch));
            }
        }
        // What is wrong inside the branch of the same name says more than that no branch fits.
        match counterpart {
            Some(branch) => self.check(branch, writer_id),
            None => Ok(self.fail(|| IncompatibilityKind::MissingBranch {
                writer: describe(writer),
            })),
        }
    }

    fn compare_fields(&mut self, reader: &'a Record, writer: &Record) -> Verdict {
        let mut verdict = true;
        for field in &reader.fields {
            self.spend(1 + field.aliases.len())?;
            let mut sources = writer.sources(field);
            match (sources.next(), sources.next()) {
                (Some(source), None) => {
                    verdict &=
                        self.check_inside(Some(&field.name), field.type_id, source.type_id)?;
                }
                (Some(_), Some(_)) => {
                    let field = format!("{}.{}", reader.declaration.name.full(), field.name);
                    return Err(IncompatibilityKind::AmbiguousAlias { field });
                }
                (None, _) if field.default.is_some() => {}
                (None, _) => {
                    self.path.push(Some(&field.name));
                    verdict = self.fail(|| IncompatibilityKind::MissingDefault);
                    self.path.pop();
                }
            }
        }
        Ok(verdict)
    }

    fn compare_symbols(&mut self, reader: &Enum, writer: &Enum) -> Verdict {
        if reader.default.is_some() {
            return Ok(true);
        }
        self.spend(writer.symbols.len())?;
        let symbols = writer.symbols.iter().map(String::as_str);
        let missing: Vec<_> = symbols
            .filter(|symbol| !reader.positions.contains_key(*symbol))
            .collect();
        Ok(missing.is_empty()
            || self.fail(|| IncompatibilityKind::MissingSymbols {
                name: reader.declaration.name.full().to_owned(),
                symbols: excerpt(&missing.join(", ")),
            }))
    }
}

fn is_promotion(reader: &Kind, writer: &Kind) -> bool {
    matches!(
        (reader, writer),
        (Kind::Long, Kind::Int)
            | (Kind::Float, Kind::Int | Kind::Long)
            | (Kind::Double, Kind::Int | Kind::Long | Kind::Float)
            | (Kind::Bytes, Kind::String)
            | (Kind::String, Kind::Bytes)
    )
}

fn describe(kind: &Kind) -> String {
    match kind.declaration() {
        Some(declaration) => format!("{} {}", kind.keyword(), declaration.name.full()),
        None => kind.keyword().to_owned(),
    }
}
