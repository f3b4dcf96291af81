//! Tests of the whole journal, with their rig and their model.

mod crash_test;
mod handle_test;
mod model;
mod past;
mod rig;
