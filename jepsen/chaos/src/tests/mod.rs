//! Short runs with three broker processes that are killed and paused while clients work. They need the broker
//! binary, either in `FLOTILLA_BIN` or built in the same directory.

mod figures;
mod runs;
