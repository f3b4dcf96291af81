//! Limits the memory that the allocator keeps.
//!
//! glibc gives threads separate arenas, up to eight for each core, and memory that is freed in one is not available in the
//! others. With many threads that read from disk, the process then keeps several times what it ever used at once. glibc
//! reads its limit of arenas when a process starts, and `mallopt` needs unsafe code, so the server executes itself again.

use std::env;
use std::num::NonZeroUsize;
use std::os::unix::fs::FileTypeExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use crate::config::{Loaded, to_texts};

const ARENAS: &str = "MALLOC_ARENA_MAX";
/// glibc can remove its own variables from the environment of a program with capabilities. This one prevents a loop.
const IS_REPEATED: &str = "_FLOTILLA_ARENAS_ARE_LIMITED";
const BYTES_PER_ARENA: u64 = 512 << 20;
const ARENAS_PER_CORE: u64 = 8;

/// Replaces the process with one that has fewer arenas, with the same process ID. Returns if that is not necessary or fails.
pub(crate) fn limit_arenas(loaded: &Loaded) {
    let arenas = (loaded.config.memory.limit_bytes / BYTES_PER_ARENA).max(1);
    // glibc counts the cores of the machine, which can be many more than those of a container.
    let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let is_ample = arenas >= ARENAS_PER_CORE * cores as u64;
    let is_set = [ARENAS, IS_REPEATED]
        .iter()
        .any(|name| env::var_os(name).is_some());
    if !cfg!(target_env = "gnu") || is_ample || is_set || has_read_a_pipe(loaded) {
        return;
    }
    let mut arguments = env::args_os();
    let error = match (env::current_exe(), arguments.next()) {
        (Ok(program), Some(name)) => {
            let mut command = Command::new(program);
            command.arg0(name).args(arguments);
            command
                .env(ARENAS, arenas.to_string())
                .env(IS_REPEATED, "1")
                .exec()
        }
        (Err(error), _) => error,
        (_, None) => return,
    };
    tracing::warn!(%error, "cannot limit the memory that the allocator keeps: set {ARENAS}={arenas} for the node");
}

/// A pipe cannot be read a second time.
fn has_read_a_pipe(loaded: &Loaded) -> bool {
    let values = to_texts(&loaded.config).into_values();
    let paths = values.map(PathBuf::from);
    let mut paths = paths.chain(loaded.files.iter().cloned());
    paths.any(|path| path.metadata().is_ok_and(|file| file.file_type().is_fifo()))
}
