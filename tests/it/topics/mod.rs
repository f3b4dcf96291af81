//! Topics and schemas, by calls and from files.

mod admin;
mod files;
mod manifests;
mod many_topics;
mod schemas;
