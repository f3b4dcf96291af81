//! The arguments of `service`.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use flotilla_client::{InstanceId, ServiceType};

use crate::values::parse_duration;

#[derive(Clone, Debug, Subcommand)]
pub enum ServiceCommand {
    /// List all services with their status and their versions
    List(ListArgs),
    /// Show the instances of a service, and how many messages wait for it
    Info(InfoArgs),
    /// Show why services are unhealthy; exit with code 1 if one has no healthy instance
    Health,
    /// Send a message to a service; it waits until an instance has handled it
    Send(SendArgs),
    /// Send a request to a service and print its reply; exit with code 1 if that is an error
    Call(CallArgs),
    /// Show which service talks to which, with counts, errors and latency
    Graph(GraphArgs),
    /// Move the dead letters of a service back to its inbox
    Redrive(RedriveArgs),
    /// Delete a service without instances, so that it is no longer reported as down
    Delete(DeleteArgs),
}

#[derive(Args, Clone, Debug)]
pub struct ListArgs {
    /// Print the list again after each change, until the command is interrupted
    #[arg(long)]
    pub(super) watch: bool,
}

#[derive(Args, Clone, Debug)]
pub struct InfoArgs {
    /// Type of the service
    #[arg(value_name = "TYPE", value_parser = ServiceType::parse)]
    pub(super) service: ServiceType,
    /// Only instances with a version in this range, such as ^1.4 or ">=1.2, <3"
    #[arg(long, value_name = "RANGE")]
    pub(super) versions: Option<String>,
}

#[derive(Args, Clone, Debug)]
pub struct DeleteArgs {
    /// Type of the service
    #[arg(value_name = "TYPE", value_parser = ServiceType::parse)]
    pub(super) service: ServiceType,
    /// Also delete its messages and dead letters, handled or not
    #[arg(long)]
    pub(super) delete_messages: bool,
}

#[derive(Args, Clone, Debug)]
pub struct RedriveArgs {
    /// Type of the service
    #[arg(value_name = "TYPE", value_parser = ServiceType::parse)]
    pub(super) service: ServiceType,
}

#[derive(Args, Clone, Debug)]
pub(super) struct MessageArgs {
    /// Type of the service
    #[arg(value_name = "TYPE", value_parser = ServiceType::parse)]
    pub(super) service: ServiceType,
    /// Type of the message, which selects the handler
    pub(super) message_type: String,
    /// The payload; - reads text from stdin
    #[arg(default_value = "", hide_default_value = true)]
    pub(super) payload: String,
    /// The service to name as the sender
    #[arg(long, value_name = "TYPE", value_parser = ServiceType::parse)]
    pub(super) from: Option<ServiceType>,
    /// Only this instance may handle it
    #[arg(long, value_name = "ID", value_parser = InstanceId::parse)]
    pub(super) instance: Option<InstanceId>,
    /// With an id, the command can be repeated for 2 minutes without being handled twice
    #[arg(long, value_name = "ID")]
    pub(super) id: Option<String>,
}

#[derive(Args, Clone, Debug)]
pub struct SendArgs {
    #[command(flatten)]
    pub(super) message: MessageArgs,
    /// Every instance handles the message
    #[arg(long, conflicts_with = "instance")]
    pub(super) all: bool,
    /// Messages with the same key are handled in order [default: the sender]
    #[arg(long, value_name = "KEY")]
    pub(super) key: Option<String>,
}

#[derive(Args, Clone, Debug)]
pub struct CallArgs {
    #[command(flatten)]
    pub(super) message: MessageArgs,
    /// How long to wait for the reply, at most 60s
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "10s")]
    pub(super) wait: Duration,
}

#[derive(Args, Clone, Debug)]
pub struct GraphArgs {
    /// The traffic of this last period, at most 24h
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "1h")]
    pub(super) last: Duration,
    /// Print a diagram instead of a table or JSON
    #[arg(long, value_name = "FORMAT")]
    pub(super) format: Option<Diagram>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Diagram {
    Mermaid,
    Dot,
}
