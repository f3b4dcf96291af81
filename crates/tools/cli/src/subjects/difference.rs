//! Compares two texts by line, and writes the result as a unified diff.

use std::fmt::Write as _;

/// Unchanged lines before and after a change.
const CONTEXT_LINES: usize = 3;
/// The comparison needs a table with a cell for each pair of lines. Beyond this size, the changed part is replaced as a whole.
const CELLS_MAX: usize = 16 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Line<'a> {
    Same(&'a str),
    Removed(&'a str),
    Added(&'a str),
}

/// The hunks, without the names of the files. Empty if the texts have the same lines.
pub(super) fn unified(before: &str, after: &str) -> String {
    let before: Vec<_> = before.lines().collect();
    let after: Vec<_> = after.lines().collect();
    let lines = compare(&before, &after);
    let mut text = String::new();
    // The numbers of the next lines in both texts.
    let mut old = 1;
    let mut new = 1;
    let mut done = 0;
    for (start, end) in hunks(&lines) {
        let hunk = &lines[start..end];
        let old_count = hunk
            .iter()
            .filter(|line| !matches!(line, Line::Added(_)))
            .count();
        let new_count = hunk
            .iter()
            .filter(|line| !matches!(line, Line::Removed(_)))
            .count();
        old += start - done;
        new += start - done;
        let _ = writeln!(text, "@@ -{old},{old_count} +{new},{new_count} @@");
        for line in hunk {
            let _ = match line {
                Line::Same(line) => writeln!(text, " {line}"),
                Line::Removed(line) => writeln!(text, "-{line}"),
                Line::Added(line) => writeln!(text, "+{line}"),
            };
        }
        old += old_count;
        new += new_count;
        done = end;
    }
    text
}

/// The start and the end of each group of changes with its context.
fn hunks(lines: &[Line<'_>]) -> Vec<(usize, usize)> {
    let mut hunks: Vec<(usize, usize)> = Vec::new();
    for index in (0..lines.len()).filter(|index| !matches!(lines[*index], Line::Same(_))) {
        let start = index.saturating_sub(CONTEXT_LINES);
        let end = lines.len().min(index + 1 + CONTEXT_LINES);
        match hunks.last_mut() {
            Some(last) if last.1 >= start => last.1 = end,
            _ => hunks.push((start, end)),
        }
    }
    hunks
}

fn compare<'a>(before: &[&'a str], after: &[&'a str]) -> Vec<Line<'a>> {
    let head = before
        .iter()
        .zip(after)
        .take_while(|(old, new)| old == new)
        .count();
    let ends = before[head..].iter().rev().zip(after[head..].iter().rev());
    let tail = ends.take_while(|(old, new)| old == new).count();
    let mut lines: Vec<_> = before[..head].iter().copied().map(Line::Same).collect();
    compare_middle(
        &before[head..before.len() - tail],
        &after[head..after.len() - tail],
        &mut lines,
    );
    lines.extend(
        before[before.len() - tail..]
            .iter()
            .copied()
            .map(Line::Same),
    );
    lines
}

/// Follows a longest common subsequence.
fn compare_middle<'a>(before: &[&'a str], after: &[&'a str], lines: &mut Vec<Line<'a>>) {
    let width = after.len() + 1;
    let cells = width.saturating_mul(before.len() + 1);
    let mut old = 0;
    let mut new = 0;
    if cells <= CELLS_MAX {
        let mut common = vec![0_u16; cells];
        for row in (0..before.len()).rev() {
            for column in (0..after.len()).rev() {
                let cell = row * width + column;
                common[cell] = if before[row] == after[column] {
                    common[cell + width + 1] + 1
                } else {
                    common[cell + width].max(common[cell + 1])
                };
            }
        }
        while old < before.len() && new < after.len() {
            let cell = old * width + new;
            if before[old] == after[new] {
                lines.push(Line::Same(before[old]));
                old += 1;
                new += 1;
            } else if common[cell + width] >= common[cell + 1] {
                lines.push(Line::Removed(before[old]));
                old += 1;
            } else {
                lines.push(Line::Added(after[new]));
                new += 1;
            }
        }
    }
    lines.extend(before[old..].iter().copied().map(Line::Removed));
    lines.extend(after[new..].iter().copied().map(Line::Added));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distant_changes_get_hunks_of_their_own() {
        let lines = |letters: &str| letters.replace(' ', "\n");
        assert_eq!(
            unified(
                &lines("a b c d e f g h i j k"),
                &lines("a X Y c d e f g h i j")
            ),
            "@@ -1,5 +1,6 @@\n a\n-b\n+X\n+Y\n c\n d\n e\n@@ -8,4 +9,3 @@\n h\n i\n j\n-k\n"
        );
        assert_eq!(unified("a\nb", "a\nb\n"), "");
    }

    #[test]
    fn texts_beyond_the_table_are_replaced_as_a_whole() {
        let text = unified(&"a\n".repeat(5_000), &"b\n".repeat(5_000));
        assert!(text.starts_with("@@ -1,5000 +1,5000 @@\n-a\n-a\n"));
    }
}
