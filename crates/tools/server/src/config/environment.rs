//! Settings from environment variables. The name is `FLOTILLA_` and the key in capitals.

use flotilla_cli::GlobalOptions;

use super::error::ConfigError;
use super::settings;
use super::written::{Origin, Value, Written};

const PREFIX: &str = "FLOTILLA_";
/// The path of the settings file.
const CONFIG: &str = "FLOTILLA_CONFIG";

/// Secrets of subscriptions.
const SECRETS: &str = "FLOTILLA_SECRET_";

/// The address of a node for client libraries. It is not a setting of a node.
const HTTP_URL: &str = "FLOTILLA_HTTP_URL";

/// Variables of client commands that are easily confused with settings of a node.
const OF_CLIENT_CERTIFICATES: [&str; 2] = ["FLOTILLA_CERTIFICATE_FILE", "FLOTILLA_KEY_FILE"];

pub(crate) fn read(
    variables: &[(String, String)],
    written: &mut Written,
) -> Result<(), ConfigError> {
    let of_clients = GlobalOptions::variables();
    // Compose files and Helm charts pass variables without a value. Files with variables can have Windows line ends.
    let given = variables.iter().map(|(name, value)| (name, value.trim()));
    for (name, value) in given.filter(|(_, value)| !value.is_empty()) {
        if OF_CLIENT_CERTIFICATES.contains(&name.as_str()) {
            written.warn(format!(
                "{name} applies to client commands only; to configure the node, set FLOTILLA_TLS_{}",
                name.trim_start_matches(PREFIX)
            ));
        }
        let is_for_others = [CONFIG, HTTP_URL].contains(&name.as_str())
            || name.starts_with(SECRETS)
            || of_clients.contains(name);
        if !name.starts_with(PREFIX) || is_for_others {
            continue;
        }
        let origin = Origin::Variable(name.clone());
        match settings::find_by_variable(name) {
            Some(setting) => written.set(setting.key(), Value::Text(value.to_owned()), origin)?,
            None if is_service_link(name) => {}
            None => {
                if let Some(nearest) = misspelt(name) {
                    return Err(ConfigError::UnknownKey {
                        key: name.clone(),
                        origin,
                        nearest: Some(nearest),
                    });
                }
                written.warn(format!(
                    "the environment variable {name} is not a setting and has no effect; --print-config shows the settings"
                ));
            }
        }
    }
    Ok(())
}

/// The variable of the setting that was probably meant: one with few other letters, or with a section that the name lacks.
///
/// Other names belong to scripts and tools, and must not stop a node.
fn misspelt(name: &str) -> Option<String> {
    let rest = name.trim_start_matches(PREFIX).to_ascii_uppercase();
    let distance_max = (1 + rest.len() / 8).min(3);
    let close = settings::ALL.iter().filter_map(|setting| {
        let variable = setting.variable();
        let known = variable.trim_start_matches(PREFIX);
        let distance = strsim::osa_distance(&rest, known);
        let lacks_section =
            rest.contains('_') && known.split_once('_').is_some_and(|(_, key)| key == rest);
        (distance <= distance_max || lacks_section).then_some((distance, variable))
    });
    close.min().map(|(_, variable)| variable)
}

/// Kubernetes sets variables with the addresses of all services in each container. For a service named `flotilla`, they
/// have the prefix of settings.
fn is_service_link(name: &str) -> bool {
    let rest = name.trim_start_matches(PREFIX);
    let marks = ["SERVICE_HOST", "SERVICE_PORT", "_TCP", "_UDP"];
    marks.iter().any(|mark| rest.contains(mark)) || rest.ends_with("PORT")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(names: &[&str]) -> Vec<(String, String)> {
        names
            .iter()
            .map(|name| ((*name).to_owned(), "1".to_owned()))
            .collect()
    }

    #[test]
    fn a_misspelt_variable_is_refused_with_the_nearest_name() {
        let refused = read(&variables(&["FLOTILLA_NOD_ID"]), &mut Written::default());
        let message = refused.unwrap_err().to_string();
        assert!(message.contains("FLOTILLA_NOD_ID"), "{message}");
        assert!(
            message.contains("did you mean FLOTILLA_NODE_ID?"),
            "{message}"
        );
    }

    #[test]
    fn an_unknown_variable_is_a_warning_unless_it_is_close_to_a_setting() {
        for name in [
            "FLOTILLA_BIN",
            "FLOTILLA_VERSION",
            "FLOTILLA_IMAGE_TAG",
            "FLOTILLA_HOME",
        ] {
            let mut written = Written::default();
            read(&variables(&[name]), &mut written).unwrap();
            assert!(written.take_notes().1[0].contains(name));
        }
        for name in [
            "FLOTILLA_AUTH_ENABLE",
            "FLOTILLA_DATA_DIR",
            "FLOTILLA_node_id",
        ] {
            assert!(
                read(&variables(&[name]), &mut Written::default()).is_err(),
                "{name}"
            );
        }
    }

    #[test]
    fn an_empty_variable_is_not_set() {
        let empty =
            ["FLOTILLA_NODE_ID", "FLOTILLA_NOD_ID"].map(|name| (name.to_owned(), " \r".to_owned()));
        let mut written = Written::default();
        read(&empty, &mut written).unwrap();
        assert!(written.get("node.id").is_none());
    }

    #[test]
    fn unrelated_variables_are_ignored() {
        let names = [
            "PATH",
            "FLOTILLA_BOOTSTRAP",
            "FLOTILLA_CONFIG",
            "FLOTILLA_HTTP_URL",
            "FLOTILLA_SECRET_HOOK",
            "FLOTILLA_TOKEN",
            "FLOTILLA_TOKEN_FILE",
            "FLOTILLA_CA_FILE",
            "FLOTILLA_PORT",
            "FLOTILLA_SERVICE_HOST",
            "FLOTILLA_PEERS_SERVICE_PORT_GRPC",
            "FLOTILLA_PORT_7400_TCP_ADDR",
        ];
        assert!(read(&variables(&names), &mut Written::default()).is_ok());
    }
}
