//! The short settings files that deployments of the text protocol and of the service registry may already have.
//!
//! `config.json` is `{"server": {"host", "port"}, "storage": {"path"}}`, where the port is that of the text
//! protocol. `config.yaml` has `server.grpc_port` and `server.http_port`, and a section `repositories` about
//! databases. A port can be a number or text.
//!
//! Many programs have files with these names. A file in the working directory is used only if it contains nothing
//! else, and it cannot open a port to other machines. A file given with `--config` is always used. Unknown keys in it
//! are reported and ignored.

use std::path::Path;

use serde_json::Value as Tree;

use super::address::HostPort;
use super::error::ConfigError;
use super::own_files::{Language, from_tree};
use super::settings;
use super::written::{Origin, Value, Written};

/// Whether a file has one of these formats. Flotilla's own settings have no such keys.
pub(super) fn is_foreign(tree: &Tree) -> bool {
    tree.get("server").is_some() || tree.pointer("/storage/path").is_some()
}

/// The content of one of these files.
struct Content {
    settings: Vec<(&'static str, Value)>,
    /// Unknown keys, as `section.name` or `section`.
    unused: Vec<String>,
}

/// Reads a file given with `--config`.
pub(super) fn read_named(
    file: &Path,
    language: Language,
    tree: Tree,
    written: &mut Written,
) -> Result<(), ConfigError> {
    let Content { settings, unused } = Content::of(language, tree);
    for (key, value) in settings {
        written.set(key, value, Origin::File(file.to_path_buf()))?;
    }
    if !unused.is_empty() {
        let (file, unused) = (file.display(), unused.join(", "));
        written.warn(format!("unknown keys in {file} are ignored: {unused}"));
    }
    written.note_file(file.to_path_buf());
    Ok(())
}

/// Reads a file that was found in the working directory.
pub(super) fn read_found(
    file: &Path,
    language: Language,
    mut tree: Tree,
    written: &mut Written,
) -> Result<(), ConfigError> {
    let name = file.display();
    let mut others = Content::of(language, tree.clone()).unused;
    others.retain(|key| language != Language::Yaml || key != "repositories");
    if !others.is_empty() {
        let others = others.join(", ");
        written.warn(format!(
            "{name} is ignored: it contains keys of another program: {others}; to use it anyway, give \
             --config {name}"
        ));
        return Ok(());
    }
    if let Some(Tree::String(host)) = tree.pointer_mut("/server/host")
        && !host.is_empty()
        && !HostPort::new(host.as_str(), 1).is_loopback()
    {
        written.warn(format!(
            "the host {host} in {name} is ignored, and only this machine can connect: to accept connections \
             from other machines, give --config {name} or --set listen.text=HOST:PORT"
        ));
        host.clear();
    }
    read_named(file, language, tree, written)
}

impl Content {
    fn of(language: Language, mut tree: Tree) -> Self {
        let mut settings = Vec::new();
        match language {
            Language::Json => {
                // In this format, an empty host means all interfaces. Flotilla requires `listen.host` for that.
                let host = take(&mut tree, "server", "host")
                    .filter(|host| *host != Value::Text(String::new()));
                let port = take_port(&mut tree, "port");
                let address = match (host, port) {
                    (Some(Value::Text(host)), Some(Value::Integer(port))) => Some(join(host, port)),
                    (host, port) => port.or(host),
                };
                settings.push((settings::LISTEN_TEXT.key, address));
                let path = take(&mut tree, "storage", "path");
                settings.push((settings::NODE_DATA_DIR.key, path));
            }
            Language::Yaml => {
                let client = take_port(&mut tree, "grpc_port");
                settings.push((settings::LISTEN_CLIENT.key, client));
                let http = take_port(&mut tree, "http_port");
                settings.push((settings::LISTEN_HTTP.key, http));
            }
        }
        let settings = settings.into_iter();
        Self {
            settings: settings
                .filter_map(|(key, value)| Some((key, value?)))
                .collect(),
            unused: unused(tree),
        }
    }
}

fn take(tree: &mut Tree, section: &str, name: &str) -> Option<Value> {
    let section = tree.get_mut(section)?.as_object_mut()?;
    section.remove(name).map(from_tree)
}

/// A port in the section `server`. It can be a number in quotes.
fn take_port(tree: &mut Tree, name: &str) -> Option<Value> {
    match take(tree, "server", name)? {
        Value::Text(text) => match text.trim().parse() {
            Ok(number) => Some(Value::Integer(number)),
            Err(_) => Some(Value::Other(format!("{text:?}"))),
        },
        other => Some(other),
    }
}

/// The keys that remain in the file.
fn unused(tree: Tree) -> Vec<String> {
    let mut unused = Vec::new();
    match tree {
        Tree::Object(sections) => {
            for (section, content) in sections {
                match content {
                    Tree::Object(content) if matches!(section.as_str(), "server" | "storage") => {
                        unused.extend(content.keys().map(|name| format!("{section}.{name}")));
                    }
                    _ => unused.push(section),
                }
            }
        }
        Tree::Null => {}
        _ => unused.push("the whole content".to_owned()),
    }
    unused
}

/// A host and a port as one address.
fn join(host: String, port: i64) -> Value {
    match u16::try_from(port) {
        Ok(port) => Value::Text(HostPort::new(host, port).to_string()),
        Err(_) => Value::Integer(port),
    }
}
