//! Writes the files of a new cluster, and those of further nodes.

use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_identity::ApiKey;
use flotilla_types::NodeId;

use super::arguments::PrepareArgs;
use super::authority::Authority;
use super::files::{self, NewDirectory};
use super::host::{Host, Machine, check_together};
use super::inventory::Inventory;
use super::node::Node;
use super::settings::{CLIENT_PORT, HTTP_PORT, INSTALLED, PACKAGE_DATA, PEER_PORT, Settings};
use crate::error::{CommandError, PrepareError};
use crate::generate::{self, ScrapeConfig};
use crate::source::read_file;

const ADMIN_KEY: &str = "admin.key";

/// What the new nodes have in common.
struct Template {
    first_id: u64,
    settings: Settings,
    aliases: Vec<Host>,
    /// File names and contents.
    keys: Vec<(&'static str, String)>,
}

pub(super) fn create(args: &PrepareArgs, authority: &Authority) -> Result<Vec<Node>, CommandError> {
    check_together(&args.machines)?;
    let admin_key = match &args.admin_key_file {
        Some(file) => read_api_key(file)?,
        None => new_api_key(),
    };
    let metrics_key = new_api_key();
    let secrets_key = match &args.secrets_key_file {
        Some(file) => read_file(file)?,
        None => STANDARD.encode(rand::random::<[u8; 32]>()) + "\n",
    };
    let directory = args.directory();
    let created = NewDirectory::create(directory)?;
    if args.authority_file.is_none() {
        authority.save(directory)?;
    }
    files::create(&directory.join(files::TRUSTED), &authority.trusted())?;
    files::create(&directory.join(ADMIN_KEY), &admin_key)?;
    files::create(&directory.join("admin.env"), &admin_environment(args)?)?;
    write_prometheus(args, authority, &metrics_key)?;
    let template = Template {
        first_id: 1,
        settings: initial_settings(args),
        aliases: args.aliases.clone(),
        keys: vec![
            (files::BOOTSTRAP_KEY, admin_key),
            (files::METRICS_KEY, metrics_key),
            (files::SECRETS_KEY, secrets_key),
        ],
    };
    let nodes = write_nodes(args, &template, authority)?;
    created.keep();
    Ok(nodes)
}

pub(super) fn add(
    args: &PrepareArgs,
    existing: &Inventory,
    authority: &Authority,
) -> Result<Vec<Node>, CommandError> {
    let last = existing
        .nodes
        .last()
        .expect("invariant: a prepared cluster has a node");
    let machines: Vec<_> = existing.nodes.iter().map(Node::machine).collect();
    check_together(&[machines.as_slice(), args.machines.as_slice()].concat())?;
    let mut settings = last.settings.clone();
    settings.remove("cluster.nodes");
    settings.set("cluster.join", addresses(&machines, PEER_PORT).join(","));
    // Only values that the user has chosen apply to other nodes.
    for (key, default) in defaults(&args.name, last.id, &last.host) {
        if settings.text(key) == Some(default.as_str()) {
            settings.remove(key);
        }
    }
    let mut keys = Vec::new();
    for name in files::SHARED_KEYS {
        keys.push((
            name,
            read_shared_key(args.directory(), &existing.nodes, name)?,
        ));
    }
    let template = Template {
        first_id: existing.next_id(),
        settings,
        aliases: [last.aliases()?, args.aliases.clone()].concat(),
        keys,
    };
    write_nodes(args, &template, authority)
}

/// All copies must agree. Otherwise a new node could accept a key that was replaced, or lack the key of stored secrets.
fn read_shared_key(directory: &Path, nodes: &[Node], name: &str) -> Result<String, CommandError> {
    let mut copies: Vec<_> = nodes.iter().map(|node| node.directory.join(name)).collect();
    let admin_key = directory.join(ADMIN_KEY);
    if name == files::BOOTSTRAP_KEY && admin_key.exists() {
        copies.push(admin_key);
    }
    let file = copies.remove(0);
    let key = read_file(&file)?;
    for other in copies {
        if read_file(&other)?.trim() != key.trim() {
            return Err(PrepareError::KeysDiffer { file, other }.into());
        }
    }
    Ok(key)
}

/// Writes all nodes, or none.
fn write_nodes(
    args: &PrepareArgs,
    template: &Template,
    authority: &Authority,
) -> Result<Vec<Node>, CommandError> {
    let trusted = args.directory().join(files::TRUSTED);
    let mut created = Vec::new();
    let mut nodes = Vec::new();
    for (id, machine) in (template.first_id..).map(NodeId::new).zip(&args.machines) {
        let directory = Node::directory_in(args.directory(), id);
        created.push(NewDirectory::create(&directory)?);
        let settings = node_settings(args, template.settings.clone(), id, machine);
        files::create(&directory.join(files::SETTINGS), &settings.to_toml())?;
        for (name, key) in &template.keys {
            files::create(&directory.join(name), key)?;
        }
        let node = Node::read(&directory)?;
        node.write_tls_files(authority, &template.aliases, &trusted)?;
        node.check_settings()?;
        nodes.push(node);
    }
    created.into_iter().for_each(NewDirectory::keep);
    Ok(nodes)
}

fn initial_settings(args: &PrepareArgs) -> Settings {
    let peers = addresses(&args.machines, PEER_PORT);
    let members: Vec<_> = (1_u64..)
        .zip(peers)
        .map(|(id, peer)| format!("{id}={peer}"))
        .collect();
    // Clusters that share an authority must not accept each other's nodes.
    let domain = match &args.node_domain {
        Some(domain) => domain.any_node().to_owned(),
        None => format!("{}.cluster.flotilla.internal", args.name),
    };
    let mut settings = Settings::default();
    settings.set("auth.enabled", "on");
    settings.set("cluster.name", args.name.as_str());
    settings.set("cluster.nodes", members.join(","));
    settings.set("listen.kafka", 9_092_i64);
    settings.set("tls.node_domain", domain);
    settings.set_files(Path::new(INSTALLED));
    settings
}

fn node_settings(
    args: &PrepareArgs,
    mut settings: Settings,
    id: NodeId,
    machine: &Machine,
) -> Settings {
    settings.set("node.id", id.get().cast_signed());
    settings.set("advertise.client", machine.host.with_port(CLIENT_PORT));
    settings.set("advertise.peer", machine.host.with_port(PEER_PORT));
    if let Some(zone) = &machine.zone {
        settings.set("node.zone", zone.as_str());
    }
    for (key, default) in defaults(&args.name, id, &machine.host) {
        if settings.get(key).is_none() {
            settings.set(key, default);
        }
    }
    for setting in &args.settings {
        settings.set(&setting.key, setting.value.as_str());
    }
    settings
}

/// The settings that differ between nodes, unless the user sets them.
fn defaults(cluster: &str, id: NodeId, host: &Host) -> [(&'static str, String); 2] {
    [
        ("listen.host", host.interface()),
        // /var/lib/flotilla itself belongs to the single node that the package has started.
        ("node.data_dir", format!("{PACKAGE_DATA}/{cluster}-{id}")),
    ]
}

fn admin_environment(args: &PrepareArgs) -> Result<String, CommandError> {
    let directory = args.directory().canonicalize();
    let directory = directory.map_err(CommandError::cannot_read(args.directory()))?;
    let variables = [
        (
            "FLOTILLA_BOOTSTRAP",
            addresses(&args.machines, CLIENT_PORT).join(","),
        ),
        (
            "FLOTILLA_CA_FILE",
            directory.join(files::TRUSTED).display().to_string(),
        ),
        (
            "FLOTILLA_TOKEN_FILE",
            directory.join(ADMIN_KEY).display().to_string(),
        ),
    ];
    let lines = variables
        .map(|(name, value)| format!("export {name}='{}'\n", value.replace('\'', r"'\''")));
    Ok(format!(
        "# After `. ./admin.env`, commands use the cluster {} as its administrator.\n{}",
        args.name,
        lines.concat()
    ))
}

fn write_prometheus(
    args: &PrepareArgs,
    authority: &Authority,
    metrics_key: &str,
) -> Result<(), CommandError> {
    let directory = args.directory().join(files::PROMETHEUS);
    let config = ScrapeConfig {
        cluster: args.name.clone(),
        targets: addresses(&args.machines, HTTP_PORT),
        has_tls: true,
        has_metrics_key: true,
    };
    files::create(&directory.join("prometheus.yml"), &config.to_yaml())?;
    files::create(&directory.join("alerts.yaml"), generate::ALERTS)?;
    files::create(&directory.join(ScrapeConfig::CA_FILE), &authority.trusted())?;
    files::create(&directory.join(ScrapeConfig::KEY_FILE), metrics_key)
}

fn addresses(machines: &[Machine], port: u16) -> Vec<String> {
    machines
        .iter()
        .map(|machine| machine.host.with_port(port))
        .collect()
}

fn read_api_key(file: &Path) -> Result<String, CommandError> {
    let text = read_file(file)?;
    if ApiKey::parse(text.trim()).is_err() {
        return Err(PrepareError::unusable(file, "expected an API key, as in admin.key").into());
    }
    Ok(text)
}

fn new_api_key() -> String {
    let (key, _) = ApiKey::generate();
    format!("{}\n", key.reveal())
}
