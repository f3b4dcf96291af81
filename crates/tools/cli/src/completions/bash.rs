//! Completion for bash. It splits `127.0.0.1:7400` and `--context=live` into three words each, which would count as further arguments.

use std::ffi::OsString;
use std::io;
use std::path::Path;

use clap::Command;
use clap_complete::engine::complete;
use clap_complete::env::EnvCompleter;

const SCRIPT: &str = include_str!("script.bash");
const BREAKS: [char; 2] = [':', '='];

pub(super) struct Bash;

impl EnvCompleter for Bash {
    fn name(&self) -> &'static str {
        "bash"
    }

    fn is(&self, name: &str) -> bool {
        name == self.name()
    }

    fn write_registration(
        &self,
        _: &str,
        name: &str,
        _: &str,
        _: &str,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        out.write_all(SCRIPT.replace("PROGRAM", name).as_bytes())
    }

    /// The last word is the one that bash replaces.
    fn write_complete(
        &self,
        command: &mut Command,
        mut words: Vec<OsString>,
        directory: Option<&Path>,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        let typed = words
            .pop()
            .unwrap_or_default()
            .to_string_lossy()
            .replace('\\', "");
        words.push(typed.clone().into());
        let words: Vec<_> = joined(words).into_iter().map(OsString::from).collect();
        let last = words.len() - 1;
        let kept_bytes = words[last].len() - typed.len();
        for candidate in complete(command, words, last, directory)? {
            if let Some(text) = candidate
                .get_value()
                .to_str()
                .and_then(|text| text.get(kept_bytes..))
            {
                writeln!(out, "{text}")?;
            }
        }
        Ok(())
    }
}

/// The words as the command would get them. The words of other shells stay as they are.
pub(super) fn joined(words: impl IntoIterator<Item = OsString>) -> Vec<String> {
    let mut joined: Vec<String> = Vec::new();
    let mut follows_break = false;
    for word in words {
        let word = word.to_string_lossy();
        let is_break = !word.is_empty() && word.trim_matches(BREAKS).is_empty();
        // `--key-separator :` has the character as its value.
        let is_value = word == ":"
            && joined
                .last()
                .is_some_and(|last| last.starts_with("--") && !last.contains('='));
        match joined.last_mut() {
            Some(last) if (is_break && !is_value) || follows_break => last.push_str(&word),
            _ => joined.push(word.into_owned()),
        }
        follows_break = is_break && !is_value;
    }
    joined
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn split_words_are_joined() {
        for (split, expected) in [
            (
                "--bootstrap = a : 1,b : 2 topic",
                "--bootstrap=a:1,b:2 topic",
            ),
            (
                "--bootstrap [ :: 1] : 7400 topic",
                "--bootstrap [::1]:7400 topic",
            ),
            (
                "produce --key-separator : ord",
                "produce --key-separator : ord",
            ),
        ] {
            assert_eq!(
                joined(split.split(' ').map(OsString::from)).join(" "),
                expected
            );
        }
    }
}
