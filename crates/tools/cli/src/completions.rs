//! Shell completion scripts and man pages.

use std::io;
use std::path::PathBuf;

use clap::{Args, Command};
use clap_complete::Shell;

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
    mut command: Command,
    out: &mut dyn io::Write,
) -> io::Result<()> {
    if let Some(directory) = &args.man_dir {
        return clap_mangen::generate_to(command, directory);
    }
    let shell = args
        .shell
        .expect("invariant: clap requires a shell without --man-dir");
    let name = command.get_name().to_owned();
    // The generator panics when it cannot write, so it writes to memory.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, name, &mut script);
    out.write_all(&script)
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
    fn every_shell_gets_a_script_that_names_the_commands() {
        for shell in ["bash", "zsh", "fish"] {
            let script = completions(&[shell]).unwrap();
            assert!(script.contains("transfer-leader"), "{shell}");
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
