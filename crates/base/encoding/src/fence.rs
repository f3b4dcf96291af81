//! Markdown's code fence, which is often copied together with a file.

use std::borrow::Cow;

const FENCE: &str = "```";

/// The text without a code fence around all of it. Lines keep their numbers.
pub fn without_fence(text: &str) -> Cow<'_, str> {
    let fenced = text.trim().strip_prefix(FENCE);
    let Some(fenced) = fenced.and_then(|rest| rest.strip_suffix(FENCE)) else {
        return Cow::Borrowed(text);
    };
    let before = &text[..text.len() - text.trim_start().len()];
    let language = |character: char| character.is_ascii_alphanumeric();
    let content = fenced.trim_matches('`').trim_start_matches(language);
    Cow::Owned(format!("{before}{content}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_fence_around_the_whole_text_is_removed() {
        assert_eq!(without_fence("\n```yaml\na: 1\n```\n"), "\n\na: 1\n");
        assert_eq!(without_fence("```json{}```"), "{}");
        for text in ["```", "a: |\n  ```\n  b\n  ```\n", "```\na: 1\n"] {
            assert_eq!(without_fence(text), text);
        }
    }
}
