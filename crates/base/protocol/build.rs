//! Generates Rust from `/proto`, without a `protoc` on the machine.

use std::error::Error;
use std::path::{Path, PathBuf};

/// A link to `/proto`, which `cargo package` replaces with the files.
const PACKAGED_ROOT: &str = "proto";
/// For clones without symbolic links.
const REPOSITORY_ROOT: &str = "../../../proto";
const FILES: [&str; 35] = [
    "flotilla/v1/errors.proto",
    "flotilla/v1/metadata.proto",
    "flotilla/v1/records.proto",
    "flotilla/v1/topics.proto",
    "flotilla/v1/cluster.proto",
    "flotilla/v1/recoveries.proto",
    "flotilla/v1/replicas.proto",
    "flotilla/v1/groups.proto",
    "flotilla/v1/jobs.proto",
    "flotilla/v1/schemas.proto",
    "flotilla/v1/quotas.proto",
    "flotilla/v1/manifests.proto",
    "flotilla/v1/access.proto",
    "flotilla/v1/owners.proto",
    "flotilla/v1/subscriptions.proto",
    "flotilla/v1/scheduled.proto",
    "flotilla/v1/verifications.proto",
    "flotilla/v1/connectors.proto",
    "flotilla/v1/services.proto",
    "flotilla/v1/service_messages.proto",
    "flotilla/v1/transactions.proto",
    "flotilla/v1/archive.proto",
    "flotilla/v1/backups.proto",
    "flotilla/internal/v1/archive.proto",
    "flotilla/internal/v1/archive_link.proto",
    "flotilla/internal/v1/caller.proto",
    "flotilla/internal/v1/history.proto",
    "flotilla/internal/v1/kafka_admin.proto",
    "flotilla/internal/v1/kafka_groups.proto",
    "flotilla/internal/v1/markers.proto",
    "flotilla/internal/v1/metadata_link.proto",
    "flotilla/internal/v1/peer.proto",
    "flotilla/internal/v1/quota_link.proto",
    "flotilla/internal/v1/schedule.proto",
    "flotilla/internal/v1/transactions.proto",
];
const PUBLIC_FILES: usize = 23;

fn main() -> Result<(), Box<dyn Error>> {
    let out_dir = PathBuf::from(std::env::var("OUT_DIR")?);
    let root = if Path::new(PACKAGED_ROOT).is_dir() {
        PACKAGED_ROOT
    } else {
        REPOSITORY_ROOT
    };
    println!("cargo::rerun-if-changed={root}");

    tonic_prost_build::configure()
        .bytes(".")
        .btree_map(".")
        .build_transport(false)
        .codec_path("crate::codec::RoomyCodec")
        .extern_path(".flotilla.v1.FetchResponse", "crate::bulk::FetchResponse")
        .compile_fds(protox::compile(FILES, [root])?)?;

    let public_api = protox::compile(&FILES[..PUBLIC_FILES], [root])?;
    let descriptors = prost::Message::encode_to_vec(&public_api);
    std::fs::write(out_dir.join("flotilla_v1_descriptors.bin"), descriptors)?;
    Ok(())
}
