//! The log file of a node, across all its starts.

/// Text in the first line of a panic.
const PANIC: &str = "panicked at";

pub fn tail(log: &str, line_count: usize) -> String {
    let lines: Vec<_> = log.lines().collect();
    lines[lines.len().saturating_sub(line_count)..].join("\n")
}

/// The panics in a log: for each one, the line with its location, and the next line, which contains its message.
pub fn panics(log: &str) -> Vec<String> {
    let mut lines = log.lines().peekable();
    let mut panics = Vec::new();
    while let Some(line) = lines.next() {
        if line.contains(PANIC) {
            let reason = lines.peek().copied().unwrap_or_default();
            panics.push(format!("{line} {reason}").trim_end().to_owned());
        }
    }
    panics
}

/// Fails the current test if the log has a panic. A test that is already failing only prints it.
#[track_caller]
pub fn assert_no_panic(program: &str, log: &str) {
    let panics = panics(log);
    if panics.is_empty() {
        return;
    }
    let message = format!("{program} has panicked:\n{}", panics.join("\n"));
    if std::thread::panicking() {
        eprintln!("{message}");
    } else {
        panic!("{message}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_found_with_its_reason() {
        let log = "fine\nthread 'main' panicked at src/a.rs:1:2:\nno way out\nnote: ...\n";
        let found = ["thread 'main' panicked at src/a.rs:1:2: no way out"];
        assert_eq!(panics(log), found);
        assert!(panics("fine\n").is_empty());
    }

    #[test]
    #[should_panic(expected = "node 2 has panicked")]
    fn a_panic_in_the_log_fails_the_test() {
        assert_no_panic("node 1", "fine\n");
        assert_no_panic("node 2", "thread 'main' panicked at src/a.rs:1:2:\n");
    }

    #[test]
    fn tail_of_a_short_log_is_the_whole_log() {
        assert_eq!(tail("a\nb\nc\n", 2), "b\nc");
        assert_eq!(tail("a\n", 2), "a");
    }
}
