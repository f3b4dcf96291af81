//! Generates Rust from `/proto`, without a `protoc` on the machine.

use std::collections::BTreeSet;
use std::error::Error;
use std::path::{Path, PathBuf};

use prost_build::{Method, Service, ServiceGenerator};

/// A link to `/proto`, which `cargo package` replaces with the files.
const PACKAGED_ROOT: &str = "proto";
/// For clones without symbolic links.
const REPOSITORY_ROOT: &str = "../../../proto";
const FILES: [&str; 38] = [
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
    "flotilla/v1/subjects.proto",
    "flotilla/v1/quotas.proto",
    "flotilla/v1/manifests.proto",
    "flotilla/v1/access.proto",
    "flotilla/v1/owners.proto",
    "flotilla/v1/subscriptions.proto",
    "flotilla/v1/queues.proto",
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
    "flotilla/internal/v1/queues.proto",
    "flotilla/internal/v1/quota_link.proto",
    "flotilla/internal/v1/schedule.proto",
    "flotilla/internal/v1/transactions.proto",
];
const PUBLIC_FILES: usize = 25;

fn main() -> Result<(), Box<dyn Error>> {
    let out_dir = PathBuf::from(std::env::var("OUT_DIR")?);
    let root = if Path::new(PACKAGED_ROOT).is_dir() {
        PACKAGED_ROOT
    } else {
        REPOSITORY_ROOT
    };
    println!("cargo::rerun-if-changed={root}");

    prost_build::Config::new()
        .bytes(["."])
        .btree_map(["."])
        .service_generator(Box::new(Generator::new()))
        .extern_path(".flotilla.v1.FetchResponse", "crate::bulk::FetchResponse")
        .compile_fds(protox::compile(FILES, [root])?)?;

    let public_api = protox::compile(&FILES[..PUBLIC_FILES], [root])?;
    let descriptors = prost::Message::encode_to_vec(&public_api);
    std::fs::write(out_dir.join("flotilla_v1_descriptors.bin"), descriptors)?;
    Ok(())
}

/// Generates what `unary.rs` and `wire_message.rs` describe, and tonic's clients and servers.
///
/// Tonic's code is generic, so it becomes machine code only in the programs that use it: tests, and services of users.
struct Generator {
    tonic: Box<dyn ServiceGenerator>,
    /// The requests and responses that already implement `WireMessage`. Several calls can have the same response.
    messages: BTreeSet<String>,
}

impl Generator {
    fn new() -> Self {
        let tonic = tonic_prost_build::configure()
            .build_transport(false)
            .codec_path("crate::codec::RoomyCodec");
        Self {
            tonic: tonic.service_generator(),
            messages: BTreeSet::new(),
        }
    }
}

impl ServiceGenerator for Generator {
    fn generate(&mut self, service: Service, code: &mut String) {
        let name = format!("{}.{}", service.package, service.proto_name);
        let is_unary = |method: &&Method| !method.client_streaming && !method.server_streaming;
        let methods: Vec<_> = service.methods.iter().filter(is_unary).collect();
        for method in &methods {
            *code += &rpc_impl(&name, method);
            for (proto_name, message) in [
                (&method.input_proto_type, &method.input_type),
                (&method.output_proto_type, &method.output_type),
            ] {
                if self.messages.insert(proto_name.clone()) {
                    *code += &format!("crate::wire_message::implement!({message});");
                }
            }
        }
        *code += &calls_module(&service.name, &name, &methods);
        self.tonic.generate(service, code);
    }
}

fn rpc_impl(service: &str, method: &Method) -> String {
    let Method {
        proto_name,
        input_type,
        output_type,
        ..
    } = method;
    format!(
        r#"impl crate::Rpc for {input_type} {{
            type Response = {output_type};
            const METHOD: crate::Method = crate::Method::new("{service}", "/{service}/{proto_name}");
        }}"#
    )
}

fn calls_module(rust_name: &str, service: &str, methods: &[&Method]) -> String {
    let mut bounds = String::new();
    let mut visits = String::new();
    for method in methods {
        let visitor = format!("crate::CallVisitor<super::{}>", method.input_type);
        bounds += &format!("V: {visitor},");
        visits += &format!("<V as {visitor}>::visit(visitor);");
    }
    let module = snake_case(rust_name);
    format!(
        r#"/// The calls of `{service}`.
        pub mod {module}_calls {{
            pub const SERVICE: &str = "{service}";

            /// Passes each unary call to the visitor.
            pub fn visit_all<V>(visitor: &mut V) where {bounds} {{ {visits} }}
        }}"#
    )
}

fn snake_case(name: &str) -> String {
    let mut converted = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !converted.is_empty() {
            converted.push('_');
        }
        converted.push(letter.to_ascii_lowercase());
    }
    converted
}
