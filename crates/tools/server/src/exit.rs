//! Exit codes of `server` and `dev`. The exit codes of the client commands are consistent with them.

use std::process::ExitCode;

/// How a server process ended. A code never changes its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServerExit {
    /// It stopped normally after a stop signal.
    Stopped,
    /// It could not start. For example, a port or the data directory is in use, or the directory is not accessible.
    CannotStart,
    /// The settings are invalid.
    Settings,
    /// A failure after which the node must not continue. The last ERROR line of the log has the reason.
    Failed,
    /// A second stop signal arrived, or stopping took too long. Requests in progress were not completed.
    Interrupted,
}

impl ServerExit {
    /// The table as `--help` shows it.
    pub(crate) const HELP: &'static str = "\
Exit codes:
  0    stopped normally after a stop signal
  1    could not start
  2    invalid settings or arguments
  70   stopped after a failure; the last ERROR line of the log has the reason
  130  ended by a second stop signal, or because stopping took too long";

    pub(crate) const fn code(self) -> u8 {
        match self {
            Self::Stopped => 0,
            Self::CannotStart => 1,
            Self::Settings => 2,
            Self::Failed => 70,
            Self::Interrupted => 130,
        }
    }
}

impl From<ServerExit> for ExitCode {
    fn from(exit: ServerExit) -> Self {
        Self::from(exit.code())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_lists_every_code_and_no_other() {
        let listed: Vec<u8> = ServerExit::HELP
            .lines()
            .skip(1)
            .map(|line| line.split_whitespace().next().unwrap().parse().unwrap())
            .collect();
        let all = [
            ServerExit::Stopped,
            ServerExit::CannotStart,
            ServerExit::Settings,
            ServerExit::Failed,
            ServerExit::Interrupted,
        ];
        assert_eq!(listed, all.map(ServerExit::code));
    }
}
