//! The arguments of `schema import`.

use std::path::PathBuf;

use clap::Args;

#[derive(Args, Clone, Debug)]
pub struct ImportArgs {
    /// Address of the other registry, such as https://registry.example:8081
    #[arg(value_name = "URL")]
    pub(super) url: String,
    /// Check everything and show what would be imported, without changing anything
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Import the rest if something is not supported, such as contexts and rule sets. The exit code is then 6
    #[arg(long)]
    pub(super) skip_unsupported: bool,
    /// File with USER:PASSWORD for the other registry
    #[arg(long, value_name = "FILE")]
    pub(super) source_login_file: Option<PathBuf>,
    /// File with a bearer token for the other registry
    #[arg(long, value_name = "FILE", conflicts_with = "source_login_file")]
    pub(super) source_token_file: Option<PathBuf>,
    /// File with certificate authorities of the other registry, in addition to those of the operating system
    #[arg(long, value_name = "FILE")]
    pub(super) source_ca_file: Option<PathBuf>,
    /// File with a client certificate for the other registry
    #[arg(long, value_name = "FILE", requires = "source_key_file")]
    pub(super) source_certificate_file: Option<PathBuf>,
    /// File with the private key of --source-certificate-file
    #[arg(long, value_name = "FILE", requires = "source_certificate_file")]
    pub(super) source_key_file: Option<PathBuf>,
}

impl ImportArgs {
    pub(crate) const fn without_credentials(url: String, skip_unsupported: bool) -> Self {
        Self {
            url,
            dry_run: false,
            skip_unsupported,
            source_login_file: None,
            source_token_file: None,
            source_ca_file: None,
            source_certificate_file: None,
            source_key_file: None,
        }
    }
}
