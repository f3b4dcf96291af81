//! What all services and controllers need: the node, its metadata, routing, authentication, access, audit and the trait for
//! calls. Nothing here imports from `api` or `controllers`.

pub(crate) mod access;
pub(crate) mod archive;
pub(crate) mod audit;
pub(crate) mod auth;
pub(crate) mod call;
pub(crate) mod cluster_identity;
pub(crate) mod compute;
pub(crate) mod config;
pub(crate) mod coordinators;
pub(crate) mod copies;
pub(crate) mod copy_note;
pub(crate) mod errors;
pub(crate) mod internal_access;
pub(crate) mod leaders_elsewhere;
pub(crate) mod lost;
pub(crate) mod majority;
pub(crate) mod memory;
pub(crate) mod metadata;
pub(crate) mod meters;
pub(crate) mod name_pattern;
pub(crate) mod node;
pub(crate) mod origin;
pub(crate) mod parts;
pub(crate) mod peer_clocks;
pub(crate) mod peers;
pub(crate) mod quotas;
pub(crate) mod replication;
pub(crate) mod router;
pub(crate) mod standing;
pub(crate) mod status_layer;
pub(crate) mod takeover;
pub(crate) mod time;
pub(crate) mod topic_searches;
pub(crate) mod unreadable;
pub(crate) mod usage;
