//! The arguments of `quota`.

use clap::{Args, Subcommand};
use flotilla_client::{QuotaError, QuotaKind, QuotaLimits};
use flotilla_config::QuotaSubject;

use super::parse_limit;

#[derive(Clone, Debug, Subcommand)]
pub enum QuotaCommand {
    /// List the quotas
    ///
    /// Without the right to describe access, it lists only those that apply to you.
    List,
    /// Show the limits that apply to a principal, and how much it uses
    Describe {
        /// Principal, for example key:shop [default: the caller]
        principal: Option<String>,
    },
    /// Set limits; the other limits of the quota stay
    ///
    /// A quota is for one principal, such as key:shop or anonymous, or it is a default: `key:*`, `token:*`,
    /// `certificate:*` or `*`. Under a default, each principal has the whole quota for itself. Each limit comes from the most
    /// specific quota that has it. Principals that may alter access are not limited.
    Set(Box<SetArgs>),
    /// Remove a quota, or some of its limits
    Delete {
        /// Principal or default, as in `quota list`
        #[arg(value_parser = parse_subject)]
        principal: String,
        /// Remove only these limits, for example stored_bytes [default: all]
        #[arg(value_name = "LIMIT", value_parser = parse_kind)]
        kinds: Vec<QuotaKind>,
    },
}

#[derive(Args, Clone, Debug)]
pub struct SetArgs {
    /// Principal or default, for example key:shop or 'token:*'
    #[arg(value_parser = parse_subject)]
    pub(super) principal: String,
    #[command(flatten)]
    pub(super) limits: LimitArgs,
    /// Accept an API key that does not exist yet, or an administrator
    #[arg(long)]
    pub(super) force: bool,
}

#[derive(Args, Clone, Debug)]
#[group(required = true, multiple = true)]
pub(super) struct LimitArgs {
    /// Bytes that it can write per second through each node, for example 10MiB
    #[arg(long, value_name = "BYTES", value_parser = parser(QuotaKind::WriteRate))]
    write_bytes_per_second: Option<QuotaLimits>,
    /// Bytes that it can read per second through each node
    #[arg(long, value_name = "BYTES", value_parser = parser(QuotaKind::ReadRate))]
    read_bytes_per_second: Option<QuotaLimits>,
    /// Requests that it can send per second to each node
    #[arg(long, value_name = "N", value_parser = parser(QuotaKind::RequestRate))]
    requests_per_second: Option<QuotaLimits>,
    /// Connections that it can have to each node
    #[arg(long, value_name = "N", value_parser = parser(QuotaKind::Connections))]
    connections: Option<QuotaLimits>,
    /// Partitions of all its topics
    #[arg(long, value_name = "N", value_parser = parser(QuotaKind::Partitions))]
    partitions: Option<QuotaLimits>,
    /// Size of one replica of all its topics, for example 50GiB
    #[arg(long, value_name = "BYTES", value_parser = parser(QuotaKind::StoredBytes))]
    stored_bytes: Option<QuotaLimits>,
}

impl LimitArgs {
    pub(super) fn to_limits(&self) -> QuotaLimits {
        let all = [
            self.write_bytes_per_second,
            self.read_bytes_per_second,
            self.requests_per_second,
            self.connections,
            self.partitions,
            self.stored_bytes,
        ];
        all.into_iter()
            .flatten()
            .fold(QuotaLimits::default(), QuotaLimits::or)
    }
}

fn parser(kind: QuotaKind) -> impl Fn(&str) -> Result<QuotaLimits, String> + Clone {
    move |text| parse_limit(kind, text)
}

fn parse_subject(text: &str) -> Result<String, QuotaError> {
    QuotaSubject::parse(text).map(|subject| subject.to_string())
}

/// Also accepts the spelling of the options.
fn parse_kind(text: &str) -> Result<QuotaKind, QuotaError> {
    QuotaKind::parse(&text.replace('-', "_"))
}
