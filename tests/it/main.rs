//! The integration tests, in one binary.
//!
//! Except for `tidy` and `reference_pages`, each file tests a cluster of real processes through its public
//! interfaces. Tests of a single node with its settings, ports and directory are in the crate of the binary.

#![allow(
    clippy::unwrap_used,
    clippy::too_many_lines,
    reason = "a story that cannot go on says so by failing, and is told in one piece"
)]

mod access;
mod all_nodes_killed_at_once;
mod any_node_serves;
mod audit;
mod backup;
mod bad_batches;
mod broken_requests;
mod capture_starts;
mod change_capture;
mod client_examples;
mod clusters_of_one_name;
mod command_line;
mod compaction;
mod connect_rest;
mod consumer_groups;
mod damaged_replica;
mod disk_full;
mod elastic_cluster;
mod fenced_owners;
mod follower_away;
mod graceful_stop;
mod group_fencing;
mod group_starts;
mod grpc_clients;
mod http_2;
mod http_broken_bodies;
mod http_cluster;
mod http_connectors;
mod http_failover;
mod http_habits;
mod http_manage;
mod http_publish;
mod http_read;
mod http_schemas;
mod http_search;
mod http_subscriptions;
mod interfaces;
mod jobs;
mod kafka;
mod kafka_bad_input;
mod kafka_groups;
mod kafka_requests;
mod kafka_security;
mod leader_killed;
mod majority_lost;
mod manifests;
mod message_ids;
mod monitoring;
mod offsets_out_of_range;
mod push;
mod push_control;
mod push_faults;
mod push_policies;
mod push_recovery;
mod push_redrive;
mod push_secrets;
mod push_surplus;
mod raw_api;
mod real_files;
mod receiver;
mod records_deleted;
mod records_past_their_age;
mod reference_pages;
mod restart_with_many;
mod rolling_upgrade;
mod scheduled;
mod schemas;
mod second_decoder;
mod service_calls;
mod service_lifecycle;
mod service_messages;
mod service_registry;
mod services;
mod single_node;
mod slow_readers;
mod small_volume;
mod spans;
mod stored_by_releases;
mod text_failover;
mod text_port;
mod tls;
mod tokens;
mod topics;
mod topics_admin;
mod topics_as_code;
mod trace;
mod trace_sources;
mod wiped_node;
mod wrong_clock;
