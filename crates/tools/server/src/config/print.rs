//! Prints the settings in effect as a file that can be read again.

use std::collections::BTreeMap;

use super::checked::Checked;
use super::resolved::ServerConfig;
use super::setting::AnySetting;
use super::settings;
use super::to_toml::ToToml;

const WIDTH: usize = 96;
const HEADER: &str = "\
# All settings of a Flotilla node with their current values. A setting can also be given as the
# environment variable FLOTILLA_SECTION_NAME or on the command line with --set section.name=value.
";
const COMMON: &str = "Most installations need only these settings:";

/// The value in effect of each setting, by key.
pub(super) fn values_in_effect(
    checked: &Checked,
    config: &ServerConfig,
) -> BTreeMap<&'static str, toml::Value> {
    let all = settings::ALL.iter();
    all.map(|setting| (setting.key(), setting.in_effect(checked, config)))
        .collect()
}

/// The whole configuration as TOML, with the description and the values of each setting.
pub(crate) fn to_toml(config: &ServerConfig) -> String {
    let common = format!("{COMMON} {}.", settings::COMMON.join(", "));
    let mut text = HEADER.to_owned() + &wrapped(&common);
    let mut open_section = "";
    for setting in settings::ALL {
        let (section, name) = setting
            .key()
            .split_once('.')
            .expect("invariant: a key has a section");
        if section != open_section {
            text.push_str(&format!("\n[{section}]\n"));
            open_section = section;
        }
        text.push_str(&comment(*setting));
        let value = config.values[setting.key()].to_string();
        // Otherwise, `${` in a value would be expanded when the file is read again.
        text.push_str(&format!("{name} = {}\n", value.replace("${", "$${")));
    }
    text
}

/// The settings by section and name, as in the file.
pub(crate) fn to_json(config: &ServerConfig) -> serde_json::Value {
    toml::from_str(&to_toml(config)).expect("invariant: what is printed can be read")
}

/// The settings by key. An automatic port has its address, or `off` if it was in use.
pub(crate) fn to_texts(config: &ServerConfig) -> BTreeMap<String, String> {
    let text = |value: &toml::Value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    let ports = config
        .listen
        .optional_ports()
        .map(|(key, address)| (key, address.to_toml()));
    let values = config.values.clone().into_iter().chain(ports);
    values
        .map(|(key, value)| (key.to_owned(), text(&value)))
        .collect()
}

/// Description, values and default of the setting, as comment lines.
fn comment(setting: &dyn AnySetting) -> String {
    let mut words = format!("{} Values: {}.", setting.doc(), setting.takes());
    if let Some(default) = setting.default_text() {
        words.push_str(&format!(" Default: {default}."));
    }
    wrapped(&words)
}

/// Wraps the words to comment lines.
fn wrapped(words: &str) -> String {
    let mut text = String::new();
    let mut line = String::from("#");
    for word in words.split_whitespace() {
        if line.len() + 1 + word.len() > WIDTH {
            text.push_str(&line);
            text.push('\n');
            line = String::from("#");
        }
        line.push(' ');
        line.push_str(word);
    }
    text + &line + "\n"
}
