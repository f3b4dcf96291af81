//! The client commands.

use clap::Subcommand;
use flotilla_client::StaleReads;
use futures::FutureExt;
use futures::future::BoxFuture;

use crate::access::{self, AclCommand, AuthCommand, KeyCommand};
use crate::archive::{self, ArchiveCommand};
use crate::bench::{self, BenchCommand};
use crate::certificates::{self, CertificateCommand};
use crate::cluster::{self, ClusterCommand};
use crate::connectors::{self, ConnectorCommand};
use crate::context::Context;
use crate::contexts::{self, ContextCommand};
use crate::doctor::{self, BundleArgs};
use crate::error::CommandError;
use crate::generate::{self, GenerateCommand};
use crate::groups::{self, GroupCommand};
use crate::import::{self, ImportCommand};
use crate::jobs::{self, JobCommand};
use crate::kbroker::{self, KbrokerCommand};
use crate::manifests::{self, ApplyArgs, DiffArgs, ExportArgs, ValidateArgs};
use crate::quotas::{self, QuotaCommand};
use crate::records::{self, ConsumeArgs, ProduceArgs};
use crate::scheduled::{self, ScheduledCommand};
use crate::schemas::{self, SchemaCommand};
use crate::services::{self, ServiceCommand};
use crate::standby::{self, StandbyCommand};
use crate::subjects::{self, SubjectCommand};
use crate::subscriptions::{self, SubscriptionCommand};
use crate::topics::{self, TopicCommand};
use crate::trace::{self, TraceArgs};
use crate::transactions::{self, TransactionCommand};
use crate::{Exit, GlobalOptions, Io, backup};

/// A client command.
#[derive(Clone, Debug, Subcommand)]
pub enum ClientCommand {
    /// Create, describe, change and delete topics
    #[command(subcommand, after_help = Exit::HELP)]
    Topic(TopicCommand),
    /// Manage the JSON Schemas of topics, and import a schema registry
    #[command(subcommand, after_help = Exit::HELP)]
    Schema(SchemaCommand),
    /// Manage the Avro, Protobuf and JSON Schemas of the schema registry
    #[command(subcommand, after_help = Exit::HELP)]
    Subject(SubjectCommand),
    /// Create, change and delete topics according to a topics file
    ///
    /// All changes are made together, or none.
    #[command(after_help = Exit::HELP)]
    Apply(ApplyArgs),
    /// Show the changes that `apply` would make
    #[command(after_help = Exit::HELP)]
    Diff(DiffArgs),
    /// Export the topics of the cluster as a topics file for `apply`
    #[command(after_help = Exit::HELP)]
    Export(ExportArgs),
    /// Check a topics file without connecting to a cluster
    #[command(after_help = Exit::HELP)]
    Validate(ValidateArgs),
    /// Write records from a file or from stdin
    #[command(after_help = Exit::HELP)]
    Produce(Box<ProduceArgs>),
    /// Read records and print them
    #[command(after_help = Exit::HELP)]
    Consume(Box<ConsumeArgs>),
    /// List, describe, reset and delete consumer groups
    #[command(subcommand, after_help = Exit::HELP)]
    Group(GroupCommand),
    /// List, describe and abort transactions
    #[command(subcommand, after_help = Exit::HELP)]
    Transaction(TransactionCommand),
    /// Deliver the messages of topics to HTTP endpoints
    #[command(subcommand, after_help = Exit::HELP)]
    Subscription(SubscriptionCommand),
    /// Write the changes of PostgreSQL databases to topics
    #[command(subcommand, after_help = Exit::HELP)]
    Connector(ConnectorCommand),
    /// Publish messages later, and list and cancel them
    #[command(subcommand, after_help = Exit::HELP)]
    Scheduled(ScheduledCommand),
    /// Show services and their health, send them messages, and call them
    #[command(subcommand, after_help = Exit::HELP)]
    Service(ServiceCommand),
    /// Show what happened to a message, from publishing to its last delivery
    #[command(after_help = Exit::HELP)]
    Trace(TraceArgs),
    /// List jobs and their owners
    ///
    /// Only one process at a time can own a job.
    #[command(subcommand, after_help = Exit::HELP)]
    Job(JobCommand),
    /// Prepare a cluster, show its status, and add, drain and replace nodes
    #[command(subcommand, after_help = Exit::HELP)]
    Cluster(ClusterCommand),
    /// Look for problems in the whole cluster, and show how to solve each
    ///
    /// The exit code is 1 if one is critical.
    #[command(after_help = Exit::HELP)]
    Doctor,
    /// Write the state, the settings and the metrics of the cluster to one file
    ///
    /// The file has no records and no secrets.
    #[command(after_help = Exit::HELP)]
    SupportBundle(BundleArgs),
    /// Save everything in the cluster to a directory or bucket
    ///
    /// A second run adds what is new.
    #[command(after_help = Exit::HELP)]
    Backup(backup::BackupArgs),
    /// Restore a cluster or some topics from a backup or an archive
    ///
    /// Records keep their offsets.
    #[command(after_help = Exit::HELP)]
    Restore(backup::RestoreArgs),
    /// Move in from Kafka, with the same offsets
    #[command(subcommand, after_help = Exit::HELP)]
    Import(ImportCommand),
    /// Show the state of the continuous backup
    #[command(subcommand, after_help = Exit::HELP)]
    Archive(ArchiveCommand),
    /// Show or promote a standby cluster, and save what a failover has lost
    #[command(subcommand, after_help = Exit::HELP)]
    Standby(StandbyCommand),
    /// Print alert rules, dashboards, and files for Prometheus, Compose and systemd
    #[command(subcommand, after_help = Exit::HELP)]
    Generate(GenerateCommand),
    /// List, grant, revoke and test access rules
    #[command(subcommand, after_help = Exit::HELP)]
    Acl(AclCommand),
    /// Find out why a token is accepted or refused
    #[command(subcommand, after_help = Exit::HELP)]
    Auth(AuthCommand),
    /// Create, list, rotate and delete API keys
    #[command(subcommand, after_help = Exit::HELP)]
    Key(KeyCommand),
    /// Limit what a principal can use, and show its use
    #[command(subcommand, after_help = Exit::HELP)]
    Quota(QuotaCommand),
    /// Create TLS certificates for development and tests
    #[command(subcommand, after_help = Exit::HELP)]
    Cert(CertificateCommand),
    /// Measure throughput and latency
    #[command(subcommand, after_help = Exit::HELP)]
    Bench(BenchCommand),
    /// Save the addresses and credentials of clusters under names, and choose one
    ///
    /// Commands use the context in --context or FLOTILLA_CONTEXT, or else the current one. With --bootstrap or
    /// FLOTILLA_BOOTSTRAP, the current context is not used. Contexts are stored in ~/.config/flotilla/contexts.json.
    #[command(subcommand, after_help = Exit::HELP)]
    Context(ContextCommand),
    /// Run commands with the syntax of KBroker
    ///
    /// New topics have the profile kbroker by default. With a link named `kavak` to this program, the
    /// original command lines work without changes: `kavak kbroker topic create`.
    #[command(subcommand, after_help = Exit::HELP)]
    Kbroker(KbrokerCommand),
}

impl ClientCommand {
    const fn may_connect(&self) -> bool {
        match self {
            Self::Cert(_)
            | Self::Cluster(ClusterCommand::Files(_))
            | Self::Context(_)
            | Self::Key(KeyCommand::Generate)
            | Self::Validate(_) => false,
            Self::Generate(command) => matches!(command, GenerateCommand::Prometheus),
            _ => true,
        }
    }
}

/// Runs a command and reports errors to the user.
///
/// It requires a multi-threaded runtime, because writing the output can block.
pub fn run(command: ClientCommand, global: GlobalOptions, mut io: Io) -> BoxFuture<'static, Exit> {
    Box::pin(StaleReads::default().observe(async move {
        if global.no_input {
            io.user = None;
        }
        let ended = dispatch(command, global.clone(), &mut io).await;
        io.output.clear_progress();
        let ended = ended.and_then(|exit| io.output.flush().map(|()| exit));
        if ended.is_ok() {
            io.output.warn_if_behind();
        }
        match ended {
            Ok(exit) => exit,
            Err(error) if error.is_broken_pipe() => Exit::Done,
            Err(error) => {
                io.output.report(&error, global.output);
                // Output before the error must still be written. A second error is not reported.
                let _ = io.output.flush();
                error.exit()
            }
        }
    }))
}

async fn dispatch(
    command: ClientCommand,
    mut global: GlobalOptions,
    io: &mut Io,
) -> Result<Exit, CommandError> {
    if command.may_connect() {
        contexts::apply(&mut global)?;
        contexts::note_choice(&global, &mut io.output);
    }
    let global = &global;
    let context = Context {
        global,
        input: &mut io.input,
        output: &mut io.output,
        user: &mut io.user,
    };
    let work = match command {
        ClientCommand::Topic(command) => topics::run(command, context).boxed(),
        ClientCommand::Schema(command) => schemas::run(command, context).boxed(),
        ClientCommand::Subject(command) => subjects::run(command, context).boxed(),
        ClientCommand::Apply(args) => manifests::apply(args, context).boxed(),
        ClientCommand::Diff(args) => manifests::diff(args, context).boxed(),
        ClientCommand::Export(args) => manifests::export(args, context).boxed(),
        ClientCommand::Validate(args) => manifests::validate(args, context).boxed(),
        ClientCommand::Group(command) => groups::run(command, context).boxed(),
        ClientCommand::Transaction(command) => transactions::run(command, context).boxed(),
        ClientCommand::Service(command) => services::run(command, context).boxed(),
        ClientCommand::Subscription(command) => subscriptions::run(command, context).boxed(),
        ClientCommand::Connector(command) => connectors::run(command, context).boxed(),
        ClientCommand::Scheduled(command) => scheduled::run(command, context).boxed(),
        ClientCommand::Trace(args) => trace::run(args, context).boxed(),
        ClientCommand::Job(command) => jobs::run(command, context).boxed(),
        ClientCommand::Cluster(command) => cluster::run(command, context).boxed(),
        ClientCommand::Doctor => doctor::run(context).boxed(),
        ClientCommand::SupportBundle(args) => doctor::write_bundle(args, context).boxed(),
        ClientCommand::Backup(args) => backup::save(args, context).boxed(),
        ClientCommand::Restore(args) => backup::restore(args, context).boxed(),
        ClientCommand::Import(command) => import::run(command, context).boxed(),
        ClientCommand::Archive(command) => archive::run(command, context).boxed(),
        ClientCommand::Standby(command) => standby::run(command, context).boxed(),
        ClientCommand::Acl(command) => access::run_acl(command, context).boxed(),
        ClientCommand::Auth(command) => access::run_auth(command, context).boxed(),
        ClientCommand::Key(command) => access::run_keys(command, context).boxed(),
        ClientCommand::Quota(command) => quotas::run(command, context).boxed(),
        ClientCommand::Kbroker(command) => kbroker::run(command, context).boxed(),
        // These commands handle interruptions themselves, or never wait.
        ClientCommand::Produce(args) => return records::produce(*args, global, io).await,
        ClientCommand::Consume(args) => return records::consume(*args, global, io).await,
        ClientCommand::Generate(command) => return generate::run(command, global, io).await,
        ClientCommand::Context(command) => return contexts::run(command, global, &mut io.output),
        ClientCommand::Cert(command) => return certificates::run(command, global, io),
        ClientCommand::Bench(command) => return bench::run(command, global, io).await,
    };
    io.interrupt.unless_raised(work).await
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::*;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(subcommand)]
        _command: ClientCommand,
        #[command(flatten)]
        global: GlobalOptions,
    }

    fn parse(line: &str) -> Result<Line, clap::Error> {
        Line::try_parse_from(line.split(' '))
    }

    #[test]
    fn command_definitions_pass_clap_assertions() {
        Line::command().debug_assert();
    }

    #[test]
    fn common_command_lines_parse() {
        for line in [
            "flotilla topic create a --partitions 12 --replication-factor 3 --config a=b --config c=d",
            "flotilla topic create",
            "flotilla topic create a --profile kbroker --public --no-input",
            "flotilla apply -f topics.yaml --prune --yes --if-etag 7",
            "flotilla apply -f - --dry-run",
            "flotilla diff -f topics.yaml --prune --exit-code",
            "flotilla export",
            "flotilla export -f topics.yaml --force",
            "flotilla validate -f topics.yaml -o json",
            "flotilla schema create a --file -",
            "flotilla schema update",
            "flotilla schema check a -f a.json",
            "flotilla schema list a --version 2",
            "kavak kbroker topic create",
            "kavak kbroker topic create a --private",
            "kavak kbroker schema create",
            "kavak kbroker schema update a --file a.json",
            "kavak kbroker subscription create",
            "kavak kbroker subscription pause a",
            "kavak kbroker subscription resume a",
            "kavak kbroker subscription lag a",
            "kavak kbroker subscription rewind a 3",
            "kavak kbroker subscription redrive a --max-messages=10",
            "kavak kbroker connector create",
            "flotilla topic describe a b",
            "flotilla topic alter a --reset retention_ms --partitions 24",
            "flotilla produce a --key-separator : --rate 10k/s --compression zstd --linger 5ms",
            "flotilla consume a --partition 0 --partition 3 --from -10m --follow --format %k",
            "flotilla consume a --from 2024-05-01T12:00:00Z --count 5",
            "flotilla consume a b --group g --from end --count 5",
            "flotilla consume --group g --pattern ord.*",
            "flotilla group list -o json",
            "flotilla group describe g",
            "flotilla group delete g",
            "flotilla group reset g --topic a --to earliest --dry-run",
            "flotilla group reset g --topic a --partition 0 --partition 3 --to -10m --yes",
            "flotilla group reset g --topic a --to 2024-05-01T12:00:00Z",
            "flotilla job list -o json",
            "flotilla cluster transfer-leader a 0 --to 2",
            "flotilla cluster add-node 4 --dry-run",
            "flotilla cluster drain 3 --yes --wait",
            "flotilla cluster drain 3 --cancel",
            "flotilla cluster replace 2 --with 4 --force",
            "flotilla cluster rebalance --yes",
            "flotilla acl list -o json",
            "flotilla acl grant token:a publish,describe topic:integrations.{claim:client_id}.data",
            "flotilla acl deny key:a publish,delete topic:t --dry-run",
            "flotilla acl revoke * all topic:*",
            "flotilla acl test --as token:a --scope s --claim a=b --publish t",
            "flotilla acl test --do alter cluster",
            "flotilla auth explain --token-file f",
            "flotilla key create a",
            "flotilla key generate",
            "flotilla bench produce --topic a --records 5 --record-size 1KiB --window 1 --clients 2",
            "flotilla bench consume --topic a --records 5 --record-size 100 --window 9 --clients 2",
        ] {
            parse(line).unwrap();
        }
    }

    #[test]
    fn connector_command_lines_parse() {
        for line in [
            "flotilla connector create shop --database postgres://a:b@c/d --tables public.orders --outbox",
            "flotilla connector create -f cluster/cdc/debezium.json --dry-run",
            "flotilla connector status shop -o json",
            "flotilla connector alter shop --config snapshot.mode=never --reset slot.name",
            "flotilla connector resnapshot shop --tables public.orders,public.items",
            "flotilla connector doctor shop",
            "flotilla connector verify shop --table public.orders --repair --rate 1000",
            "flotilla connector set-offsets shop --lsn 16/B374D848",
            "flotilla connector delete shop --yes --force",
        ] {
            parse(line).unwrap();
        }
    }

    #[test]
    fn subscription_commands_parse() {
        for line in [
            "flotilla subscription create billing --topic orders --endpoint http://127.0.0.1:9900/hook --backoff-min 50ms --backoff-max 200ms --max-attempts 4",
            "flotilla subscription lag billing -o json",
            "flotilla subscription status billing",
            "flotilla subscription alter billing --endpoint http://a/ --backoff-min 5s --reset filter",
            "flotilla subscription redrive billing --cancel",
            "flotilla subscription rewind billing --to 17 --partition 2 --skip",
            "flotilla subscription rewind billing 2",
            "flotilla subscription rewind billing --to -10m",
            "flotilla subscription redrive billing --max-messages=10",
        ] {
            parse(line).unwrap();
        }
    }

    #[test]
    fn a_message_has_an_id_or_a_position() {
        parse("flotilla trace payment-17 --topic orders --since 7d -o json").unwrap();
        parse("flotilla trace orders/2/1041").unwrap();
        parse("flotilla trace").unwrap_err();
    }

    #[test]
    fn global_options_can_follow_the_command() {
        let line =
            parse("flotilla topic list --bootstrap a:1,b:2 -o json --timeout 250ms").unwrap();
        assert_eq!(line.global.bootstrap, ["a:1", "b:2"]);
        assert_eq!(line.global.output, crate::OutputFormat::Json);
        assert_eq!(line.global.timeout.as_millis(), 250);
    }

    #[test]
    fn invalid_command_lines_exit_with_usage_code() {
        for line in [
            "flotilla topic create a/b",
            "flotilla topic create a --public --private",
            "flotilla topic create a --profile x",
            "flotilla apply",
            "flotilla apply -f a --dry-run --yes",
            "flotilla export --force",
            "flotilla schema list",
            "flotilla schema create a/b",
            "flotilla topic create .. --partitions 1",
            "flotilla topic create a --config novalue",
            "flotilla produce a --compression brotli",
            "flotilla produce a --rate 0",
            "flotilla consume a --from yesterday",
            "flotilla consume a --format %x",
            "flotilla consume",
            "flotilla consume a --pattern b",
            "flotilla consume a --pattern b --group g",
            "flotilla consume a --group g --partition 0",
            "flotilla consume a --group",
            "flotilla group describe",
            "flotilla group reset g --to latest",
            "flotilla group reset g --topic a",
            "flotilla group reset g --topic a --to yesterday",
            "flotilla group reset g --topic a --to 5 --dry-run --yes",
            "flotilla cluster transfer-leader a x --to 1",
            "flotilla cluster add-node",
            "flotilla cluster drain 3 --dry-run --wait",
            "flotilla acl test --publish a --consume b",
            "flotilla acl test",
            "flotilla acl grant token:a publish",
            "flotilla bench produce --topic a --window 0",
        ] {
            let error = parse(line).unwrap_err();
            assert_eq!(error.exit_code(), i32::from(Exit::Usage.code()), "{line}");
        }
    }

    #[test]
    fn every_command_shows_the_exit_codes() {
        for command in Line::command().get_subcommands_mut() {
            let help = command.render_help().to_string();
            assert!(help.contains(Exit::HELP), "{}", command.get_name());
        }
    }
}
