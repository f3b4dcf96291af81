//! Options of all client commands.

use std::collections::BTreeMap;
use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args};
use flotilla_client::{
    Admin, Client, ClientConfig, ClientError, ClientTls, ClientTlsFiles, Credentials, KeyFiles,
};
use flotilla_encoding::{read_text, without_credentials};
use flotilla_types::{ErrorChain, Timestamp};

use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::{Exit, values, wrong_port};

/// The default port of nodes for clients.
const CLIENT_PORT: u16 = 7_400;

/// How long a request is tried after the nodes have found that they reach no majority.
const NO_MAJORITY_TIMEOUT: Duration = Duration::from_secs(2);
/// A longer `--timeout` also applies to the wait for a majority.
const USUAL_TIMEOUT_MAX: Duration = Duration::from_secs(30);

#[derive(Args, Clone, Debug)]
pub struct GlobalOptions {
    /// Addresses of nodes for the first connection. One reachable node is enough. The default port is 7400
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "HOST:PORT,..",
        value_delimiter = ',',
        env = "FLOTILLA_BOOTSTRAP",
        default_value = "127.0.0.1:7400"
    )]
    pub bootstrap: Vec<String>,
    /// Name of a saved cluster, with its addresses and credentials [default: the current context]
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "NAME",
        env = "FLOTILLA_CONTEXT"
    )]
    pub context: Option<String>,
    /// File with the token or API key for authentication
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "FILE",
        env = "FLOTILLA_TOKEN_FILE"
    )]
    pub token_file: Option<PathBuf>,
    /// The token or API key itself. Use the environment variable, because other users can see command lines
    #[arg(
        long,
        global = true,
        hide = true,
        env = "FLOTILLA_TOKEN",
        hide_env_values = true
    )]
    pub token: Option<String>,
    /// Connect with TLS. Without --ca-file, the certificate authorities of the operating system are trusted
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        env = "FLOTILLA_TLS",
        value_parser = clap::builder::FalseyValueParser::new()
    )]
    pub tls: bool,
    /// File with the trusted certificate authorities of the nodes; implies --tls
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "FILE",
        env = "FLOTILLA_CA_FILE"
    )]
    pub ca_file: Option<PathBuf>,
    /// File with a client certificate for authentication; implies --tls
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "FILE",
        env = "FLOTILLA_CERTIFICATE_FILE"
    )]
    pub certificate_file: Option<PathBuf>,
    /// File with the private key of --certificate-file
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "FILE",
        env = "FLOTILLA_KEY_FILE"
    )]
    pub key_file: Option<PathBuf>,
    /// Format of results and errors
    #[arg(
        short,
        long,
        global = true,
        help_heading = "Global options",
        value_enum,
        default_value_t
    )]
    pub output: OutputFormat,
    /// Time limit for connecting, and for each metadata or administrative request
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "TIME",
        value_parser = values::parse_duration,
        default_value = "10s"
    )]
    pub timeout: Duration,
    /// Never prompt for missing arguments or for confirmation, not even on a terminal
    #[arg(long, global = true, help_heading = "Global options")]
    pub no_input: bool,
    #[arg(skip)]
    pub(crate) sources: Sources,
}

/// Where the value of an option comes from, in the order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    Default,
    Variable,
    Flag,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Sources {
    /// By the names of the fields of [`GlobalOptions`].
    pub(crate) by_option: BTreeMap<String, Source>,
    /// A variable for the cluster that is empty, while nothing else names one. A script may have failed to set it.
    pub(crate) empty_variable: Option<&'static str>,
}

impl Sources {
    pub(crate) fn of(&self, option: &str) -> Source {
        self.by_option
            .get(option)
            .copied()
            .unwrap_or(Source::Default)
    }
}

impl GlobalOptions {
    /// Notes which options the user has given, so that a context does not replace them.
    pub fn note_sources(&mut self, matches: &ArgMatches) {
        for id in matches.ids() {
            let source = match matches.value_source(id.as_str()) {
                Some(ValueSource::CommandLine) => Source::Flag,
                Some(ValueSource::EnvVariable) => Source::Variable,
                _ => Source::Default,
            };
            self.sources.by_option.insert(id.to_string(), source);
        }
        if self.context.is_none() && self.sources.of("bootstrap") == Source::Default {
            let is_empty =
                |name: &&str| std::env::var_os(name).is_some_and(|value| value.is_empty());
            self.sources.empty_variable = ["FLOTILLA_BOOTSTRAP", "FLOTILLA_CONTEXT"]
                .into_iter()
                .find(is_empty);
        }
    }

    /// The cluster as people know it.
    pub(crate) fn cluster_name(&self) -> String {
        let nodes = without_credentials(&self.nodes().join(","));
        match &self.context {
            Some(context) => format!("{context} ({nodes})"),
            None => nodes,
        }
    }

    /// A client that fails promptly without a majority, unless the user has chosen to wait longer than usual.
    pub(crate) async fn connect(&self) -> Result<Client, CommandError> {
        let client = self.connect_patiently().await?;
        Ok(if self.timeout > USUAL_TIMEOUT_MAX {
            client
        } else {
            client.with_no_majority_limit(NO_MAJORITY_TIMEOUT)
        })
    }

    /// A client that waits for a missing majority as long as its timeouts allow.
    pub(crate) async fn connect_patiently(&self) -> Result<Client, CommandError> {
        let operation = format!("connect to {}", self.nodes().join(","));
        let mut config = self.client_config()?;
        config.credentials = self.credentials()?;
        let has_tls = config.tls.is_some();
        let nodes = self.nodes();
        let connected = tokio::select! {
            connected = Client::connect(config) => connected,
            wrong = wrong_port::find(&nodes), if !has_tls => return Err(wrong.into()),
        };
        connected.map_err(|error| {
            let code = error.code();
            match wrong_port::hint_by_number(&nodes) {
                Some(hint)
                    if Exit::of(code) == Exit::Unavailable
                        && error.missing_majority().is_none() =>
                {
                    CommandError::cluster_with_hint(operation, code, hint)(error)
                }
                _ => CommandError::cluster(operation)(error),
            }
        })
    }

    pub(crate) async fn admin(&self) -> Result<Admin, CommandError> {
        Ok(self.connect().await?.admin())
    }

    /// An admin client without credentials, for checking a token.
    pub(crate) fn anonymous_admin(&self) -> Result<Admin, CommandError> {
        let client =
            Client::unconnected(self.client_config()?).map_err(CommandError::cluster("connect"))?;
        Ok(client.admin())
    }

    /// The token or API key for authentication, if one is given.
    pub(crate) fn token(&self) -> Result<Option<String>, CommandError> {
        match &self.token_file {
            None => Ok(self.token.clone()),
            Some(file) => read_token(file).map(Some).map_err(CommandError::usage),
        }
    }

    /// The bootstrap nodes, each with its port.
    pub(crate) fn nodes(&self) -> Vec<String> {
        let nodes = self
            .bootstrap
            .iter()
            .map(|node| node.trim())
            .filter(|node| !node.is_empty());
        nodes.map(|node| with_port(node, CLIENT_PORT)).collect()
    }

    fn credentials(&self) -> Result<Option<Credentials>, CommandError> {
        let token = self.token()?;
        let credentials = token.map(|token| Credentials::bearer(&token));
        let refuse = |error: ClientError| CommandError::usage(error.to_string());
        credentials.transpose().map_err(refuse)
    }

    /// The current time, from the clock that also sets the timestamps of records.
    pub(crate) fn now(&self) -> Timestamp {
        (ClientConfig::new(self.nodes()).clock)()
    }

    /// Treats empty environment variables as not set, for a command and its subcommands. Compose files and Helm charts
    /// pass variables without a value as empty ones.
    pub fn ignore_empty_variables(command: clap::Command) -> clap::Command {
        let is_empty = |arg: &clap::Arg| {
            let value = arg.get_env().and_then(std::env::var_os);
            value.is_some_and(|value| value.is_empty())
        };
        let command = command.mut_args(|arg| {
            if is_empty(&arg) {
                arg.env(None::<&'static str>)
            } else {
                arg
            }
        });
        command.mut_subcommands(Self::ignore_empty_variables)
    }

    /// The environment variables of these options.
    pub fn variables() -> Vec<String> {
        let options = Self::augment_args(clap::Command::new("flotilla"));
        let variables = options.get_arguments().filter_map(clap::Arg::get_env);
        variables
            .filter_map(|name| name.to_str().map(str::to_owned))
            .collect()
    }

    fn client_config(&self) -> Result<ClientConfig, CommandError> {
        if self.bootstrap.iter().any(|node| node.contains('@')) {
            let problem =
                "--bootstrap takes HOST:PORT without a login: give the key with --token-file";
            return Err(CommandError::usage(problem));
        }
        Ok(ClientConfig {
            deadline: self.timeout,
            tls: self.client_tls()?,
            ..ClientConfig::new(self.nodes())
        })
    }

    fn client_tls(&self) -> Result<Option<ClientTls>, CommandError> {
        let own = match (&self.certificate_file, &self.key_file) {
            (None, None) => None,
            (Some(certificate), Some(key)) => Some(KeyFiles {
                certificate: certificate.clone(),
                key: key.clone(),
            }),
            (Some(_), None) => {
                return Err(CommandError::usage("--certificate-file needs --key-file"));
            }
            (None, Some(_)) => {
                return Err(CommandError::usage("--key-file needs --certificate-file"));
            }
        };
        if !self.tls && self.ca_file.is_none() && own.is_none() {
            return Ok(None);
        }
        let files = ClientTlsFiles {
            authorities: self.ca_file.clone(),
            own,
        };
        let loaded = ClientTls::load(&files);
        loaded
            .map(Some)
            .map_err(|error| CommandError::usage(ErrorChain(&error).to_string()))
    }
}

fn read_token(file: &Path) -> Result<String, String> {
    /// Prefixes of API keys and JSON Web Tokens.
    const SECRETS: [&str; 2] = ["flk_", "eyJ"];
    let name = file.to_string_lossy();
    if SECRETS.iter().any(|begin| name.starts_with(begin)) && !file.exists() {
        return Err("--token-file expects a path, not a token or API key".to_owned());
    }
    let bytes = std::fs::read(file).map_err(|error| format!("cannot read {name}: {error}"))?;
    let text = read_text(&bytes).map_err(|error| format!("{name} is not a text file: {error}"))?;
    match text.trim() {
        "" => Err(format!("{name} is empty: expected a token or API key")),
        token if token.contains(char::is_whitespace) => {
            Err(format!("{name} contains more than one token or API key"))
        }
        token => Ok(token.to_owned()),
    }
}

/// Adds the default port to `host`, `host:port`, `[::1]:port` or `::1` if the port is missing.
fn with_port(node: &str, port: u16) -> String {
    if node.parse::<Ipv6Addr>().is_ok() {
        return format!("[{node}]:{port}");
    }
    if node.contains(':') && !node.ends_with(']') {
        node.to_owned()
    } else {
        format!("{node}:{port}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_port_gets_the_default() {
        for (node, expected) in [
            ("a", "a:7400"),
            ("a:1", "a:1"),
            ("10.0.0.1", "10.0.0.1:7400"),
            ("::1", "[::1]:7400"),
            ("[::1]", "[::1]:7400"),
            ("[::1]:9", "[::1]:9"),
        ] {
            assert_eq!(with_port(node, CLIENT_PORT), expected);
        }
    }

    #[test]
    fn a_token_file_is_text_with_one_token() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("token");
        let read = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            read_token(&file)
        };
        for bytes in [
            &b"flk_example"[..],
            b"\xef\xbb\xbfflk_example\r\n",
            b"\xff\xfef\0l\0k\0_\0e\0x\0a\0m\0p\0l\0e\0",
        ] {
            assert_eq!(read(bytes).as_deref(), Ok("flk_example"), "{bytes:?}");
        }
        for (bytes, expected) in [
            (&b""[..], "token is empty"),
            (b" \r\n", "token is empty"),
            (b"\xff\xfe", "token is empty"),
            (b"flk_secret\nother", "more than one token"),
            (b"flk_secret\xff", "not a text file"),
        ] {
            let refused = read(bytes).unwrap_err();
            assert!(refused.contains(expected), "{refused}");
            assert!(!refused.contains("flk_"), "{refused}");
        }
        let pasted = read_token(Path::new("flk_secret")).unwrap_err();
        assert!(!pasted.contains("secret"), "{pasted}");
    }
}
