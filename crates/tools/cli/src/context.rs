//! The environment of a command that ends at the first interruption.

use std::io::Read;

use crate::prompt::Ask;
use crate::{GlobalOptions, Output};

/// The options and the streams of a command. The caller waits for interruptions, and then drops the command.
pub(crate) struct Context<'a> {
    pub(crate) global: &'a GlobalOptions,
    pub(crate) input: &'a mut Box<dyn Read + Send>,
    pub(crate) output: &'a mut Output,
    /// `None` without a terminal, or with `--no-input`.
    pub(crate) user: &'a mut Option<Box<dyn Ask>>,
}
