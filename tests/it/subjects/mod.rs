//! The schema registry, and the features that use it.

mod capture;
mod commands;
mod decoding;
mod equality;
mod filters;
mod http;
mod record_names;
mod registry;
mod rest;
mod validation;
