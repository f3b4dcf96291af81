//! Problems with their remedies.

/// From the most severe to the least severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Records or requests are refused or lost now, or one more failure would cause that.
    Critical,
    Warning,
    /// It may be intended.
    Note,
}

#[derive(Debug)]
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

#[derive(Debug)]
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

    /// Findings of one severity keep their order, in which causes come before their effects.
    pub(crate) fn sorted(mut self) -> Vec<Finding> {
        self.all.sort_by_key(|finding| finding.severity);
        self.all
    }
}
