//! Shell completion and man pages.
//!
//! A completion script only calls this program with the words of the command line, so it can offer the names in a cluster.

mod bash;
mod candidates;

use std::io;
use std::path::PathBuf;

use clap::{Args, Command};
use clap_complete::env::{Elvish, Fish, Powershell, Shells, Zsh};
use clap_complete::{CompleteEnv, Shell};

/// The variable with which a script asks for candidates. It is not a setting, so it does not begin with `FLOTILLA_`.
const VARIABLE: &str = "_FLOTILLA_COMPLETE";
/// That of `clap_complete` escapes `~`, and adds a space after `KEY=`.
const ZSH_SCRIPT: &str = include_str!("script.zsh");
const SHELLS: Shells<'static> = Shells(&[&bash::Bash, &Elvish, &Fish, &Powershell, &Zsh]);

/// Print a shell completion script for `flotilla`, or write man pages
#[derive(Args, Clone, Debug)]
pub struct CompletionsArgs {
    /// The shell
    #[arg(
        value_parser = clap::builder::EnumValueParser::<Shell>::new(),
        required_unless_present = "man_dir"
    )]
    pub shell: Option<Shell>,
    /// Write a man page for each command to this directory instead
    #[arg(long, value_name = "DIR", conflicts_with = "shell")]
    pub man_dir: Option<PathBuf>,
}

/// Writes the script, or the man pages, for all of `command`, which must be the whole command line of the binary.
pub fn write_completions(
    args: &CompletionsArgs,
    command: Command,
    out: &mut dyn io::Write,
) -> io::Result<()> {
    if let Some(directory) = &args.man_dir {
        return clap_mangen::generate_to(command, directory);
    }
    let shell = args
        .shell
        .expect("invariant: clap requires a shell without --man-dir");
    let name = command.get_name();
    if shell == Shell::Zsh {
        return out.write_all(ZSH_SCRIPT.replace("PROGRAM", name).as_bytes());
    }
    let completer = SHELLS
        .completer(&shell.to_string())
        .ok_or(io::ErrorKind::Unsupported)?;
    completer.write_registration(VARIABLE, name, name, name, out)
}

/// If a completion script has started this process, prints the candidates and exits. Call it before any thread starts.
pub fn complete_if_asked(command: fn() -> Command) {
    CompleteEnv::with_factory(|| candidates::with_completers(command(), None))
        .var(VARIABLE)
        .shells(SHELLS)
        .complete();
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches;

    use super::*;

    /// What `completions` prints for a binary with one command.
    fn completions(arguments: &[&str]) -> io::Result<String> {
        let command = CompletionsArgs::augment_args(Command::new("completions"));
        let line = ["completions"].iter().chain(arguments);
        let matches = command
            .try_get_matches_from(line)
            .map_err(io::Error::other)?;
        let args = CompletionsArgs::from_arg_matches(&matches).unwrap();
        let transfer = Command::new("transfer-leader").about("Move a leader");
        let mut printed = Vec::new();
        let whole = Command::new("flotilla").subcommand(transfer);
        write_completions(&args, whole, &mut printed)?;
        Ok(String::from_utf8(printed).unwrap())
    }

    #[test]
    fn every_shell_gets_a_script_that_asks_the_program() {
        for shell in ["bash", "elvish", "fish", "powershell", "zsh"] {
            let script = completions(&[shell]).unwrap();
            assert!(script.contains(VARIABLE), "{shell}");
        }
    }

    #[test]
    fn every_command_gets_a_man_page() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().to_str().unwrap();
        assert_eq!(completions(&["--man-dir", path]).unwrap(), "");
        let page = |name| std::fs::read_to_string(directory.path().join(name)).unwrap();
        assert!(page("flotilla.1").contains("transfer"));
        assert!(page("flotilla-transfer-leader.1").contains("Move a leader"));
    }

    #[test]
    fn a_shell_or_a_directory_is_required_and_not_both() {
        assert!(completions(&[]).is_err());
        assert!(completions(&["bash", "--man-dir", "."]).is_err());
    }
}
