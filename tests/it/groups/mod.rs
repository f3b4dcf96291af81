//! Consumer groups and jobs.

mod abandoned;
mod consumer_groups;
mod fenced_owners;
mod fencing;
mod initial_offsets;
mod jobs;
