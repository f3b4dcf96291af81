//! Compares a schema with the versions of a subject.

use flotilla_formats::Schema;
use flotilla_protocol::ApiError;
use flotilla_state::metadata::{Subject, SubjectVersion};
use flotilla_types::CompatibilityLevel;

use super::service::Registry;
use crate::core::compute::refuse_when_abandoned;
use crate::core::errors;

/// Maximum number of incompatibilities, and of warnings, in a response.
const FINDINGS_MAX: usize = 20;

#[derive(Default)]
pub(super) struct Comparison {
    pub(super) incompatibilities: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// The versions with which a new one is compared, newest first.
pub(super) fn compared_versions(
    subject: Option<&Subject>,
    level: CompatibilityLevel,
) -> Vec<SubjectVersion> {
    let count = if level.is_transitive() { usize::MAX } else { 1 };
    let live = subject.into_iter().flat_map(Subject::live_versions);
    live.rev().take(count).copied().collect()
}

/// Ends at the first version that is incompatible. This can take long.
pub(super) fn compare(
    registry: &Registry,
    new: &Schema,
    versions: &[SubjectVersion],
    level: CompatibilityLevel,
) -> Result<Comparison, ApiError> {
    let mut comparison = Comparison::default();
    if level == CompatibilityLevel::None {
        return Ok(comparison);
    }
    for version in versions {
        refuse_when_abandoned()?;
        let old = registry.compiled.compile(&registry.table, version.id)?;
        let number = version.number;
        if let Some(reason) = new.incomparability().or_else(|| old.incomparability())
            && comparison.warnings.len() < FINDINGS_MAX
        {
            comparison.warnings.push(errors::shortened(&format!(
                "the compatibility with version {number} is not checked, because nodes cannot parse one of the schemas: {reason}"
            )));
        }
        if level.is_backward() {
            comparison.add(new, &old, &format!("the new schema reads version {number}"));
        }
        if level.is_forward() {
            comparison.add(&old, new, &format!("version {number} reads the new schema"));
        }
        if !comparison.incompatibilities.is_empty() {
            break;
        }
    }
    Ok(comparison)
}

impl Comparison {
    fn add(&mut self, reader: &Schema, writer: &Schema, direction: &str) {
        for (list, found) in [
            (
                &mut self.incompatibilities,
                reader.incompatibilities(writer),
            ),
            (&mut self.warnings, reader.warnings(writer)),
        ] {
            let found = found.iter().take(FINDINGS_MAX - list.len());
            list.extend(found.map(|text| errors::shortened(&format!("when {direction}: {text}"))));
        }
    }
}
