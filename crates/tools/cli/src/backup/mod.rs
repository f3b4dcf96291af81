//! `backup` and `restore`. The format is that of the crate `flotilla-archive`; the command reads and writes it with its own
//! credentials.

mod arguments;
mod format_1;
pub(crate) mod listing;
mod loading;
mod named_schemas;
mod progress;
mod restore;
mod save;
mod selection;

pub(crate) use arguments::{BackupArgs, RestoreArgs};
pub(crate) use restore::run as restore;
pub(crate) use save::run as save;
