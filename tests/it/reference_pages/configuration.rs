//! `docs/configuration.md`: the settings as `flotilla server --print-config` describes them.

use super::output_of;
use super::units::in_larger_unit;

const INTRODUCTION: &str = "\
# Configuration

A node works without any configuration. These are the sources of settings. A later one overrides an earlier one:

1. the defaults on this page
2. the settings file
3. environment variables
4. command-line flags

`--config FILE` or the variable `FLOTILLA_CONFIG` names the settings file, in TOML, YAML or JSON. Without it, a node reads
`flotilla.toml` in its working directory if the file exists. `${NAME}` in the file is replaced by the environment
variable `NAME`. An unknown setting is an error. An unknown `FLOTILLA_*` variable is only a warning, unless its name is close
to that of a setting.

```toml
[node]
id = 1
data_dir = \"/var/lib/flotilla\"

[listen]
host = \"10.0.0.1\"
```

Bytes and milliseconds can have a unit, as in `512MiB` and `30s`. Every setting can also be given as `--set NAME=VALUE`. `flotilla server --check-config` checks the settings, and
`flotilla server --print-config` prints all of them with their current values.

## config.json and config.yaml

A node also reads two simpler files, from its working directory or with `--config`. `flotilla.toml` overrides them.

| File | Key | Setting |
|---|---|---|
| `config.json` | `server.host`, `server.port` | `listen.text` |
| `config.json` | `storage.path` | `node.data_dir` |
| `config.yaml` | `server.grpc_port` | `listen.client` |
| `config.yaml` | `server.http_port` | `listen.http` |

```json
{\"server\": {\"host\": \"localhost\", \"port\": 8080}, \"storage\": {\"path\": \"./data\"}}
```

A node ignores the section `repositories` of `config.yaml` with a warning: it is for [services](service-library.md). A file with
other keys, and a host other than this machine, are used only with `--config`.
";

/// Text before the list of common settings in the header of the printed file.
const COMMON: &str = "Most installations need only these settings:";

/// Texts that separate the description of a setting from its values, and the values from the default.
const VALUES: [&str; 2] = [" Takes ", " Values: "];
const DEFAULT: [&str; 2] = [" Default ", " Default: "];

struct Setting {
    /// As `section.name`.
    key: String,
    meaning: String,
    values: String,
    /// `None` if it depends on other settings. The description explains this.
    default: Option<String>,
}

pub(super) fn page() -> String {
    let printed = output_of(&["server", "--print-config"]);
    let common = common_settings(&printed);
    let settings = parse(&printed);
    let help = output_of(&["server", "--help"]);
    let mut page = format!("{INTRODUCTION}\n## Common settings\n");
    for key in &common {
        let setting = settings.iter().find(|setting| setting.key == *key);
        let setting = setting.unwrap_or_else(|| panic!("{key} is common, but not a setting"));
        page.push_str(&entry(setting, &help));
    }
    page.push_str("\n## Advanced settings\n");
    for setting in &settings {
        if !common.contains(&setting.key) {
            page.push_str(&entry(setting, &help));
        }
    }
    page
}

/// The settings that the header of the printed file lists.
fn common_settings(printed: &str) -> Vec<String> {
    let header = printed.lines().map_while(|line| line.strip_prefix('#'));
    let header = header.collect::<String>();
    let (_, list) = header
        .split_once(COMMON)
        .expect("the header lists the common settings");
    let keys = list.trim_end_matches('.').split(',');
    keys.map(|key| key.trim().to_owned()).collect()
}

/// Reads the commented TOML file that the binary prints.
fn parse(printed: &str) -> Vec<Setting> {
    let mut settings = Vec::new();
    let mut section = "";
    let mut comment = Vec::new();
    for line in printed.lines() {
        if let Some(text) = line.strip_prefix("# ") {
            comment.push(text);
        } else if let Some(name) = line.strip_prefix('[') {
            section = name.trim_end_matches(']');
        } else if let Some((name, _)) = line.split_once(" = ") {
            let key = format!("{section}.{name}");
            settings.push(Setting::new(key, &comment.join(" ")));
            comment.clear();
        } else {
            // The header of the file.
            comment.clear();
        }
    }
    settings
}

impl Setting {
    fn new(key: String, comment: &str) -> Self {
        let (meaning, values) = split_last(comment, &VALUES)
            .unwrap_or_else(|| panic!("the values of {key} are not described: {comment}"));
        let (values, default) = match split_last(values, &DEFAULT) {
            Some((values, default)) => (values, Some(without_stop(default))),
            None => (values, None),
        };
        Self {
            key,
            meaning: meaning.to_owned(),
            values: without_stop(values),
            default,
        }
    }
}

fn without_stop(text: &str) -> String {
    text.strip_suffix('.').unwrap_or(text).to_owned()
}

fn split_last<'a>(text: &'a str, marks: &[&str]) -> Option<(&'a str, &'a str)> {
    marks.iter().find_map(|mark| text.rsplit_once(mark))
}

fn entry(setting: &Setting, help: &str) -> String {
    let Setting {
        key,
        meaning,
        values,
        default,
    } = setting;
    let values = with_units(key, values);
    let mut entry = format!("\n### {key}\n\n{meaning}\n\n- Values: {values}\n");
    if let Some(default) = default {
        let number = default.parse().ok();
        let readable = number.and_then(|number| in_larger_unit(key, number));
        let readable = readable.map(|text| format!(" ({text})"));
        let readable = readable.unwrap_or_default();
        entry.push_str(&format!("- Default: `{default}`{readable}\n"));
    }
    let variable = key.replace('.', "_").to_uppercase();
    entry.push_str(&format!("- Environment variable: `FLOTILLA_{variable}`\n"));
    if let Some(flag) = flag_of(key, help) {
        entry.push_str(&format!("- Flag: `{flag}`\n"));
    }
    entry
}

/// Explains the large numbers of a range: `65536` becomes `65536 (64 KiB)`.
fn with_units(key: &str, values: &str) -> String {
    let explained = |word: &str| {
        let digits = word.trim_end_matches(',');
        let number = digits.parse().ok();
        match number.and_then(|number| in_larger_unit(key, number)) {
            Some(text) => word.replace(digits, &format!("{digits} ({text})")),
            None => word.to_owned(),
        }
    };
    let words: Vec<_> = values.split(' ').map(explained).collect();
    words.join(" ")
}

/// The flag whose help begins with the name of the setting.
fn flag_of<'a>(key: &str, help: &'a str) -> Option<&'a str> {
    let described = help.find(&format!(" {key}: "))?;
    let flag = help[..described].rfind("--")?;
    help[flag..].split([' ', '\n']).next()
}
