//! The arguments of `service`.

use clap::{Args, Subcommand};
use flotilla_client::ServiceType;

#[derive(Clone, Debug, Subcommand)]
pub enum ServiceCommand {
    /// List all services with their status and their versions
    List(ListArgs),
    /// Show the instances of a service
    Info(InfoArgs),
    /// Show why services are unhealthy; exit with code 1 if one has no healthy instance
    Health,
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
}
