//! Decides which certificates of a file matter.
//!
//! The certificates on the path from a leaf to its root always matter. Other authorities may be in use, so they matter until
//! shortly after their expiry: bundles often keep expired roots for years. A certificate that was renewed with the same name and
//! key does not matter.

use std::path::Path;

use flotilla_dial::{TlsError, pem};
use flotilla_types::Timestamp;
use rustls::pki_types::CertificateDer;

use super::Expiry;
use crate::database::certificate::Certificate;

/// TLS accepts no longer path. This also ends a cycle of cross-signed authorities.
const PATH_LENGTH_MAX: usize = 8;
/// How long an expired authority is reported if it may be unused.
const EXPIRED_MS_MAX: u64 = 14 * 86_400_000;

/// The certificates of one setting.
#[derive(Default)]
pub struct Bundle {
    setting: &'static str,
    certificates: Vec<CertificateDer<'static>>,
}

#[derive(Default)]
pub(crate) struct Expiries {
    /// Connections fail when one of these has expired.
    required: Vec<Expiry>,
    optional: Vec<Expiry>,
}

struct Entry<'a> {
    setting: &'static str,
    certificate: Certificate<'a>,
}

impl Bundle {
    /// Reads PEM text, or one certificate in DER format.
    pub fn parse(setting: &'static str, bytes: &[u8]) -> Result<Self, TlsError> {
        let certificates = match Certificate::parse(bytes) {
            Ok(_) => vec![CertificateDer::from(bytes.to_vec())],
            Err(_) => pem::certificates_in(Path::new(setting), bytes)?,
        };
        Ok(Self::new(setting, certificates))
    }

    pub(crate) fn new(setting: &'static str, certificates: Vec<CertificateDer<'static>>) -> Self {
        Self {
            setting,
            certificates,
        }
    }

    /// A malformed certificate has no expiry.
    fn entries(&self) -> Vec<Entry<'_>> {
        let parsed = self
            .certificates
            .iter()
            .flat_map(|der| Certificate::parse(der));
        parsed
            .map(|certificate| Entry {
                setting: self.setting,
                certificate,
            })
            .collect()
    }
}

impl Expiries {
    /// The path from the first certificate of `chain` to its root.
    pub(crate) fn of_path(chain: &Bundle, authorities: &Bundle) -> Self {
        let chain = chain.entries();
        let authorities = authorities.entries();
        let path =
            std::iter::successors(chain.first(), |entry| entry.issuer_in(&chain, &authorities));
        Self {
            required: path.take(PATH_LENGTH_MAX).map(Entry::expiry).collect(),
            optional: Vec::new(),
        }
    }

    /// The certificates of `bundles` that are on none of the paths, and were not renewed.
    pub(crate) fn of_others(bundles: &[&Bundle], paths: &[&Self]) -> Self {
        let mut optional = Vec::new();
        for bundle in bundles {
            let entries = bundle.entries();
            let latest = entries
                .iter()
                .filter(|entry| !entries.iter().any(|other| other.renews(entry)));
            optional.extend(latest.map(Entry::expiry));
        }
        optional.retain(|expiry| !paths.iter().any(|path| path.required.contains(expiry)));
        Self {
            required: Vec::new(),
            optional,
        }
    }

    /// The chain of the server is unknown, but it needs at least one of the authorities.
    pub(super) fn of_client(chain: &Bundle, authorities: &Bundle) -> Self {
        let mut required = Self::of_path(chain, authorities).required;
        required.extend(authorities.entries().iter().map(Entry::expiry).max());
        Self {
            required,
            ..Self::of_others(&[chain, authorities], &[])
        }
    }

    pub(crate) fn first(&self, now: Timestamp) -> Option<&Expiry> {
        let since = now.minus_millis(EXPIRED_MS_MAX);
        let recent = self.optional.iter().filter(|expiry| expiry.at >= since);
        self.required.iter().chain(recent).min()
    }
}

impl Entry<'_> {
    fn issuer_in<'b>(&self, chain: &'b [Self], authorities: &'b [Self]) -> Option<&'b Self> {
        if self.is_root() {
            return None;
        }
        // The other end has its own copy of the root, and depends on the intermediates that are sent to it.
        let sent = chain.iter().map(|entry| (!entry.is_root(), entry));
        let trusted = authorities.iter().filter(|entry| self.is_issued_by(entry));
        let (_, issuer) = sent
            .filter(|(_, entry)| self.is_issued_by(entry))
            .chain(trusted.map(|entry| (entry.is_root(), entry)))
            .max_by_key(|(is_preferred, entry)| (*is_preferred, entry.expires_at()))?;
        Some(issuer)
    }

    fn is_root(&self) -> bool {
        self.is_issued_by(self)
    }

    fn is_issued_by(&self, issuer: &Self) -> bool {
        let algorithms = pem::provider().signature_verification_algorithms.all;
        self.certificate
            .is_issued_by(&issuer.certificate, algorithms)
    }

    fn renews(&self, older: &Self) -> bool {
        self.certificate.0.public_key().raw == older.certificate.0.public_key().raw
            && self.certificate.0.subject().as_raw() == older.certificate.0.subject().as_raw()
            && self.expires_at() > older.expires_at()
    }

    fn expires_at(&self) -> Timestamp {
        let seconds = self.certificate.0.validity().not_after.timestamp();
        Timestamp::from_millis(seconds.saturating_mul(1_000))
    }

    fn expiry(&self) -> Expiry {
        let subject = self.certificate.0.subject().to_string();
        Expiry {
            at: self.expires_at(),
            certificate: format!("{subject:?} in {}", self.setting),
        }
    }
}
