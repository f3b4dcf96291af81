//! Reads the last log messages of a node that has ended.

/// Words that occur in error messages about damaged files.
const REASONS: [&str; 6] = [
    "damaged",
    "missing",
    "orrupt",
    "checksum",
    "No such file",
    "cut short",
];

/// The last errors in a log, on one line.
pub(crate) fn last_errors(log: &str) -> String {
    const LINES: usize = 3;
    const CHARACTERS_MAX: usize = 500;
    let is_error = |line: &&str| line.contains("ERROR") || line.starts_with("flotilla:");
    let errors: Vec<_> = log.lines().filter(is_error).collect();
    let lines = if errors.is_empty() {
        log.lines().collect()
    } else {
        errors
    };
    let lines = lines[lines.len().saturating_sub(LINES)..].iter();
    let shortened: Vec<String> = lines
        .map(|line| line.chars().take(CHARACTERS_MAX).collect())
        .collect();
    shortened.join(" / ")
}

/// Whether the messages name damaged files as the reason for the exit.
pub(crate) fn names_damage(said: &str) -> bool {
    REASONS.iter().any(|reason| said.contains(reason))
}

/// Whether the messages name the removal of the node from the cluster as the reason for the exit.
pub(crate) fn names_removal(said: &str) -> bool {
    said.contains("permanently removed from the cluster")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_errors_prefers_error_lines() {
        let log = "INFO a\nERROR b is damaged\nINFO c\n";
        assert_eq!(last_errors(log), "ERROR b is damaged");
        assert!(names_damage(&last_errors(log)));
        assert_eq!(last_errors("a\nb\nc\nd\n"), "b / c / d");
        assert_eq!(last_errors(""), "");
    }
}
