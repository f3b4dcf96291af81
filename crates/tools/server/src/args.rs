//! The command line.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use flotilla_cli::{ClientCommand, CompletionsArgs, GlobalOptions, with_guidance};

use crate::exit::ServerExit;

/// A message broker in which every topic partition is a Raft group
#[derive(Debug, Parser)]
#[command(name = "flotilla", version = crate::VERSION)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
    #[command(flatten)]
    pub(crate) global: GlobalOptions,
}

impl Arguments {
    /// The name of the link through which users of KBroker start this program.
    const KAVAK: &'static str = "kavak";

    /// Reads the command line of this process.
    pub(crate) fn of_this_process() -> Self {
        let matches = Self::command_called(std::env::args_os().next()).get_matches();
        let mut arguments = Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
        arguments.global.note_sources(&matches);
        arguments
    }

    /// The command line for the name under which the program was started. Help and completions show this name.
    pub(crate) fn command_called(program: Option<OsString>) -> clap::Command {
        let command = with_guidance(GlobalOptions::ignore_empty_variables(Self::command()));
        let program = program.map(PathBuf::from);
        let name = program.as_deref().and_then(Path::file_name);
        if name.is_some_and(|name| name == Self::KAVAK) {
            command.name(Self::KAVAK)
        } else {
            command
        }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a node
    ///
    /// Without settings, the node is a cluster of one node, stores its data in ./data, and accepts
    /// connections from this machine only. Flags override FLOTILLA_* variables, which override the
    /// settings file. --print-config prints all settings.
    #[command(after_help = ServerExit::HELP)]
    Server(Box<ServerArgs>),
    /// Run a cluster on this machine for development and tests
    ///
    /// Every node is a separate process with its own data, settings, log and pid file in the data
    /// directory. When all nodes are ready, the command prints a table of their addresses to stderr, and one line to
    /// stdout. With --output json, that line has every address. Web pages on localhost can call the nodes.
    #[command(after_help = ServerExit::HELP)]
    Dev(DevArgs),
    /// Make the survivors of a lost majority a new cluster
    ///
    /// Use it only if the disks of a majority are lost for good. Stop all surviving nodes, run the command on
    /// each with its usual settings and the same --survivors, and start them. Records that only the lost nodes
    /// had are gone, their offsets are assigned again, and the lost nodes can never return with their data.
    /// Begin with --dry-run. docs/runbooks.md#lost-majority has all steps.
    #[command(after_help = RecoverArgs::EXIT_HELP)]
    Recover(Box<RecoverArgs>),
    /// Print a shell completion script, or write man pages
    Completions(CompletionsArgs),
    #[command(flatten)]
    Client(ClientCommand),
}

/// Settings with a flag of their own. All others are given with `--set`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ServerArgs {
    /// Settings file in TOML, YAML or JSON format, determined by the file extension. By default,
    /// flotilla.toml in the working directory is read if it exists. config.json and config.yaml are also
    /// read if they contain only settings for this program
    #[arg(long, value_name = "FILE", env = "FLOTILLA_CONFIG")]
    pub(crate) config: Option<PathBuf>,
    /// node.id: number of this node, unique in the cluster
    #[arg(long, value_name = "N")]
    node_id: Option<String>,
    /// node.data_dir: directory for all persistent data of this node
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// cluster.name: name of the cluster, the same on all nodes
    #[arg(long, value_name = "NAME")]
    cluster_name: Option<String>,
    /// cluster.nodes: initial nodes of the cluster with their peer addresses, as 1=host:port,2=host:port
    /// [default port: 7401]
    #[arg(long, value_name = "NODES")]
    cluster_nodes: Option<String>,
    /// cluster.join: peer addresses of nodes in a running cluster to join, as host:port,host:port
    #[arg(long, value_name = "ADDRESSES")]
    join: Option<String>,
    /// listen.host: network interface to listen on; 0.0.0.0 accepts connections on all interfaces
    #[arg(long, value_name = "HOST")]
    listen_host: Option<String>,
    /// listen.client: listen address of the gRPC port for clients
    #[arg(long, value_name = "ADDRESS")]
    listen_client: Option<String>,
    /// listen.peer: listen address of the port for other nodes
    #[arg(long, value_name = "ADDRESS")]
    listen_peer: Option<String>,
    /// listen.http: listen address of the HTTP port
    #[arg(long, value_name = "ADDRESS")]
    listen_http: Option<String>,
    /// advertise.client: address at which clients reach this node
    #[arg(long, value_name = "ADDRESS")]
    advertise_client: Option<String>,
    /// advertise.peer: address at which the other nodes reach this node
    #[arg(long, value_name = "ADDRESS")]
    advertise_peer: Option<String>,
    /// log.format: text or json
    #[arg(long, value_name = "FORMAT")]
    log_format: Option<String>,
    /// log.level: error, warn, info, debug or trace, or directives for individual modules
    #[arg(long, value_name = "LEVEL")]
    log_level: Option<String>,
    /// Set any setting, by its key in the settings file; can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Print all settings with their current values as a commented TOML file, and exit
    #[arg(long)]
    pub(crate) print_config: bool,
    /// Check the settings and exit
    #[arg(long, conflicts_with = "print_config")]
    pub(crate) check_config: bool,
    /// Use the defaults of the image: all network interfaces, and Kafka's port
    #[arg(long, hide = true, env = "_FLOTILLA_CONTAINER")]
    pub(crate) container: bool,
    /// Print "ready" to stdout when the node is ready, and stop when stdin ends
    #[arg(long, hide = true)]
    pub(crate) supervised: bool,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct RecoverArgs {
    /// IDs of all nodes whose disks have survived, including this one
    #[arg(long, value_name = "ID,..", value_delimiter = ',', required = true, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) survivors: Vec<u64>,
    /// Show what this node has and what may be lost, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(long)]
    pub(crate) yes: bool,
    /// Continue even if this node sees no lost majority, an unknown process listens at the address of a node, or the archive cannot be read
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) server: ServerArgs,
}

impl RecoverArgs {
    const EXIT_HELP: &'static str = "\
Exit codes:
  0    success, or the directory was recovered before
  1    failure; repeat the command when the cause is removed
  2    invalid settings or arguments, or no confirmation
  5    refused; nothing was changed";
}

#[derive(Args, Clone, Debug)]
pub(crate) struct DevArgs {
    /// Number of nodes
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    pub(crate) nodes: u16,
    /// Directory for the data, settings, logs and pid files of all nodes
    #[arg(long, value_name = "DIR", default_value = "./flotilla-dev")]
    pub(crate) data_dir: PathBuf,
    /// First port. Each node uses four consecutive ports: for gRPC clients, other nodes, HTTP and the
    /// text protocol. The ports of the next node start 10 higher. Kafka Connect's REST interface has port
    /// 8083 on the first node, the schema registry 8081, and Kafka's clients have 9092. These move by the same distance
    /// as the first port. 0 chooses free ports
    #[arg(long, value_name = "PORT", default_value_t = 7400, value_parser = clap::value_parser!(u16).range(0..=65_000))]
    pub(crate) base_port: u16,
    /// Topics file to apply before the cluster is reported as ready
    #[arg(long, value_name = "FILE")]
    pub(crate) topics: Option<PathBuf>,
    /// Enable TLS, with certificates of a certificate authority in the data directory
    #[arg(long)]
    pub(crate) tls: bool,
    /// Enable continuous backup and tiered storage, with this bucket or directory [default: the directory
    /// `archive` in the data directory]
    #[arg(long, value_name = "URL")]
    pub(crate) archive: Option<Option<String>>,
    /// Restart a node when its process ends
    #[arg(long)]
    pub(crate) restart: bool,
    /// Set a setting on every node, by its key in the settings file; can be repeated. A port in
    /// listen.kafka, listen.kafka_external, listen.connect or listen.registry is 10 higher on each further node
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Stop when stdin ends
    #[arg(long, hide = true)]
    pub(crate) supervised: bool,
}

impl ServerArgs {
    /// The settings given with a flag of their own, as key, value and flag.
    pub(crate) fn settings(&self) -> Vec<(&'static str, &str, &'static str)> {
        let all = [
            ("node.id", &self.node_id, "node-id"),
            ("node.data_dir", &self.data_dir, "data-dir"),
            ("cluster.name", &self.cluster_name, "cluster-name"),
            ("cluster.nodes", &self.cluster_nodes, "cluster-nodes"),
            ("cluster.join", &self.join, "join"),
            ("listen.host", &self.listen_host, "listen-host"),
            ("listen.client", &self.listen_client, "listen-client"),
            ("listen.peer", &self.listen_peer, "listen-peer"),
            ("listen.http", &self.listen_http, "listen-http"),
            (
                "advertise.client",
                &self.advertise_client,
                "advertise-client",
            ),
            ("advertise.peer", &self.advertise_peer, "advertise-peer"),
            ("log.format", &self.log_format, "log-format"),
            ("log.level", &self.log_level, "log-level"),
        ];
        let given = all.into_iter();
        given
            .filter_map(|(key, value, flag)| Some((key, value.as_deref()?, flag)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::settings;

    #[test]
    fn the_command_line_is_consistent() {
        Arguments::command().debug_assert();
    }

    /// The words of the first `flotilla` command in a line for a shell.
    fn words(line: &str) -> Vec<String> {
        let line = &line[line.find("flotilla ").unwrap()..];
        let parts = line.split('\'').enumerate();
        let words = parts.flat_map(|(index, part)| match index % 2 {
            0 => part.split_whitespace().collect(),
            _ => vec![part],
        });
        words
            .take_while(|word| !["|", ">"].contains(word))
            .map(str::to_owned)
            .collect()
    }

    fn check_examples(command: &clap::Command, program: &mut clap::Command) {
        let help = command.get_after_help().unwrap().to_string();
        let examples = help.lines().skip(1).take_while(|line| !line.is_empty());
        let examples: Vec<_> = examples.filter(|line| line.contains("flotilla ")).collect();
        assert!(
            !examples.is_empty(),
            "{} has no example",
            command.get_name()
        );
        for example in examples {
            // The help is wrapped at this width, and a wrapped command cannot be copied.
            assert!(example.len() <= 100, "{example}");
            if let Err(error) = program.try_get_matches_from_mut(words(example)) {
                assert_eq!(error.exit_code(), 0, "{example}: {error}");
            }
        }
        for subcommand in command.get_subcommands() {
            check_examples(subcommand, program);
        }
    }

    #[test]
    fn every_help_has_valid_examples() {
        check_examples(&Arguments::command_called(None), &mut Arguments::command());
    }

    #[test]
    fn every_command_is_in_one_group_of_the_help() {
        let help = Arguments::command_called(None).render_help().to_string();
        for command in Arguments::command().get_subcommands() {
            let about = command.get_about().unwrap().to_string();
            let lines = help.lines().filter(|line| line.ends_with(&about));
            let lines: Vec<_> = lines.collect();
            assert_eq!(lines.len(), 1, "{about}");
            assert!(
                lines[0].starts_with(&format!("  {} ", command.get_name()))
                    && lines[0].len() <= 100,
                "{about}"
            );
        }
    }

    #[test]
    fn link_with_another_name_runs_the_same_program() {
        for (program, name) in [
            ("/usr/local/bin/kavak", "kavak"),
            ("kavak", "kavak"),
            ("./flotilla", "flotilla"),
            ("kavak/flotilla", "flotilla"),
        ] {
            let command = Arguments::command_called(Some(program.into()));
            assert_eq!(command.get_name(), name, "{program}");
            let line = [program, "kbroker", "schema", "update"];
            assert!(command.try_get_matches_from(line).is_ok(), "{program}");
        }
        assert_eq!(Arguments::command_called(None).get_name(), "flotilla");
    }

    #[test]
    fn every_flag_sets_a_setting_that_exists_and_names_it_in_its_help() {
        let mut command = Arguments::command();
        let server = command.find_subcommand_mut("server").unwrap();
        let mut flags = 0;
        for argument in server.get_arguments() {
            let help = argument
                .get_help()
                .map(ToString::to_string)
                .unwrap_or_default();
            let Some((key, _)) = help.split_once(": ") else {
                continue;
            };
            if !key.contains('.') || key.contains(' ') {
                continue;
            }
            flags += 1;
            assert!(
                settings::ALL.iter().any(|setting| setting.key() == key),
                "{key}"
            );
            let flag = argument.get_long().unwrap();
            let arguments = ["flotilla", "server", &format!("--{flag}"), "x"];
            let Command::Server(args) = Arguments::parse_from(arguments).command else {
                panic!("server was asked for");
            };
            assert_eq!(args.settings(), [(key, "x", flag)]);
        }
        assert_eq!(flags, 13);
    }
}
