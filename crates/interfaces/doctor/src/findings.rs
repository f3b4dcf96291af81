//! Problems with their remedies.

use std::collections::BTreeMap;

/// The codes of findings that cause many others, such as `archive-behind`.
const CAUSES: [&str; 7] = [
    "peer-refused",
    "peer-not-trusted",
    "link-broken",
    "no-majority",
    "node-down",
    "disk-full",
    "leaderless",
];

/// From the most severe to the least severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Records or requests are refused or lost now, or one more failure would cause that.
    Critical,
    Warning,
    /// It may be intended.
    Note,
}

#[derive(Clone, Debug)]
pub struct Finding {
    pub severity: Severity,
    /// Never changes its meaning.
    pub code: &'static str,
    pub problem: String,
    /// `None` if the problem concerns several things.
    pub subject: Option<Subject>,
    pub remedies: Vec<Remedy>,
}

/// The resource that has the problem.
#[derive(Clone, Debug)]
pub struct Subject {
    /// `node`, `topic`, `group`, `subscription`, `connector`, `service` or `transaction`.
    pub kind: &'static str,
    pub name: String,
}

#[derive(Clone, Debug)]
pub struct Remedy {
    pub advice: String,
    /// Empty if no command can do it.
    pub command: String,
}

#[derive(Debug, Default)]
pub(crate) struct Findings {
    all: Vec<Finding>,
    /// Of the findings that are added now.
    subject: Option<Subject>,
}

impl Severity {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Note => "note",
        }
    }
}

impl Finding {
    /// Keeps the first `repeats_max` findings of each code and severity. One further finding counts the others.
    pub fn abridge(findings: &[Self], repeats_max: usize) -> Vec<Self> {
        let mut totals: BTreeMap<_, usize> = BTreeMap::new();
        for finding in findings {
            *totals.entry((finding.severity, finding.code)).or_default() += 1;
        }
        let mut counts: BTreeMap<_, usize> = BTreeMap::new();
        let mut abridged = Vec::new();
        for finding in findings {
            let kind = (finding.severity, finding.code);
            let excess = totals[&kind].saturating_sub(repeats_max);
            let count = counts.entry(kind).or_default();
            if *count < repeats_max || excess == 1 {
                abridged.push(finding.clone());
            } else if *count == repeats_max {
                let summary = abridged.push_mut(Self {
                    problem: format!("{excess} more findings of the kind {}", finding.code),
                    subject: None,
                    remedies: Vec::new(),
                    ..*finding
                });
                summary.remedy("list all of them", "flotilla doctor -o json");
            }
            *count += 1;
        }
        abridged
    }

    pub(crate) fn remedy(
        &mut self,
        advice: impl Into<String>,
        command: impl Into<String>,
    ) -> &mut Self {
        self.remedies.push(Remedy {
            advice: advice.into(),
            command: command.into(),
        });
        self
    }
}

impl Findings {
    pub(crate) fn add(
        &mut self,
        severity: Severity,
        code: &'static str,
        problem: String,
    ) -> &mut Finding {
        self.all.push_mut(Finding {
            severity,
            code,
            problem,
            subject: self.subject.clone(),
            remedies: Vec::new(),
        })
    }

    /// The findings that `examine` adds get this subject.
    pub(crate) fn about(
        &mut self,
        kind: &'static str,
        name: impl ToString,
        examine: impl FnOnce(&mut Self),
    ) {
        let name = name.to_string();
        self.subject = Some(Subject { kind, name });
        examine(self);
        self.subject = None;
    }

    /// Within one severity, causes come before their effects: first `CAUSES`, then the rest in the order of their addition.
    pub(crate) fn sorted(mut self) -> Vec<Finding> {
        self.all.sort_by_key(|finding| {
            let rank = CAUSES.iter().position(|code| *code == finding.code);
            (finding.severity, rank.unwrap_or(CAUSES.len()))
        });
        self.all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_findings_are_counted_and_hide_no_others() {
        let mut findings = Findings::default();
        for (code, count) in [("group-stopped", 5_000), ("dead-letters", 3)] {
            for number in 0..count {
                findings.add(Severity::Warning, code, number.to_string());
            }
        }
        let abridged = Finding::abridge(&findings.sorted(), 2);
        let problems: Vec<_> = abridged.iter().map(|finding| &finding.problem).collect();
        let more = "4998 more findings of the kind group-stopped";
        assert_eq!(problems, ["0", "1", more, "0", "1", "2"]);
    }

    #[test]
    fn causes_come_before_their_effects() {
        let mut findings = Findings::default();
        for (severity, code) in [
            (Severity::Warning, "tiering-stopped"),
            (Severity::Critical, "archive-behind"),
            (Severity::Critical, "peer-not-trusted"),
            (Severity::Critical, "no-majority"),
            (Severity::Critical, "node-down"),
            (Severity::Critical, "leaderless"),
            (Severity::Critical, "service-down"),
        ] {
            findings.add(severity, code, String::new());
        }
        let sorted = findings.sorted();
        let codes: Vec<_> = sorted.iter().map(|finding| finding.code).collect();
        let expected = [
            "peer-not-trusted",
            "no-majority",
            "node-down",
            "leaderless",
            "archive-behind",
            "service-down",
            "tiering-stopped",
        ];
        assert_eq!(codes, expected);
    }
}
