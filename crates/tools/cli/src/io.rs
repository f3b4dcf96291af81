//! The input, output and signals of a command.

use std::io::{self, Read};

use crate::prompt::{Ask, Terminal};
use crate::{Interrupt, Output};

/// The environment of a command. Tests pass their own.
pub struct Io {
    /// The input data. It is read on a separate thread.
    pub input: Box<dyn Read + Send>,
    pub output: Output,
    pub interrupt: Interrupt,
    /// The user who can be prompted for missing arguments. `None` without a terminal.
    pub(crate) user: Option<Box<dyn Ask>>,
}

impl Io {
    /// The standard streams and signals of this process. Call it inside a tokio runtime.
    pub fn process() -> io::Result<Self> {
        Ok(Self {
            input: Box::new(io::stdin()),
            output: Output::process(),
            interrupt: Interrupt::signals()?,
            user: Terminal::of_this_process().map(|terminal| Box::new(terminal) as _),
        })
    }
}
