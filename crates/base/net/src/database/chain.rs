//! Verifies certificates that OpenSSL accepts and the rules of the web do not: those of version 1, and those of a server that
//! is its own authority. The recipes in PostgreSQL's manual produce both.
//!
//! It is used only with the authorities of a file that the user has named. A chain with a constraint that is not checked here
//! is refused.

use rustls::CertificateError;
use rustls::pki_types::UnixTime;
use x509_parser::extensions::{ExtendedKeyUsage, ParsedExtension};
use x509_parser::x509::X509Version;

use super::certificate::{Algorithms, Certificate};

/// Number of certificates that the other end may send besides its own.
const INTERMEDIATES_MAX: usize = 8;

/// The end of a connection that presents a certificate.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Holder {
    Server,
    Client,
}

pub(crate) struct Chain<'a> {
    pub(crate) holder: Holder,
    pub(crate) trusted: &'a [Certificate<'a>],
    pub(crate) intermediates: &'a [Certificate<'a>],
    pub(crate) algorithms: Algorithms<'a>,
    pub(crate) now: UnixTime,
}

impl Holder {
    const fn is_allowed_by(self, usage: &ExtendedKeyUsage<'_>) -> bool {
        match self {
            Self::Server => usage.server_auth,
            Self::Client => usage.client_auth,
        }
    }
}

impl Chain<'_> {
    /// Does not check the name of the holder.
    pub(crate) fn verify(&self, presented: &Certificate<'_>) -> Result<(), CertificateError> {
        self.check(presented)?;
        let usage = presented.0.key_usage();
        let usage = usage.map_err(|_| CertificateError::BadEncoding)?;
        let usage = usage.map(|usage| usage.value);
        if usage.is_some_and(|may| {
            !(may.digital_signature() || may.key_encipherment() || may.key_agreement())
        }) {
            return Err(CertificateError::InvalidPurpose);
        }
        let is_presented = |trusted: &Certificate<'_>| trusted.0.as_raw() == presented.0.as_raw();
        // The user trusts exactly these bytes, so the algorithm of their own signature does not matter.
        if self.trusted.iter().any(is_presented) && presented.0.subject() == presented.0.issuer() {
            return Ok(());
        }
        let intermediates = &self.intermediates[..self.intermediates.len().min(INTERMEDIATES_MAX)];
        let mut subject = presented;
        for below in 0..=intermediates.len() {
            let has_issued = |issuer: &&Certificate<'_>| {
                may_issue(issuer, below)
                    && self.check(issuer).is_ok()
                    && subject.is_issued_by(issuer, self.algorithms)
            };
            if self.trusted.iter().any(|issuer| has_issued(&issuer)) {
                return Ok(());
            }
            // Version 1 cannot say whether it is an authority, so only the user can.
            let mut authorities = intermediates.iter().filter(|issuer| issuer.0.is_ca());
            subject = authorities
                .find(has_issued)
                .ok_or(CertificateError::UnknownIssuer)?;
        }
        Err(CertificateError::UnknownIssuer)
    }

    /// What has to hold for each certificate of a chain.
    fn check(&self, certificate: &Certificate<'_>) -> Result<(), CertificateError> {
        let now = i64::try_from(self.now.as_secs()).unwrap_or(i64::MAX);
        let validity = certificate.0.validity();
        if now < validity.not_before.timestamp() {
            return Err(CertificateError::NotValidYet);
        }
        if now > validity.not_after.timestamp() {
            return Err(CertificateError::Expired);
        }
        for extension in certificate.0.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::ExtendedKeyUsage(usage) if !self.holder.is_allowed_by(usage) => {
                    return Err(CertificateError::InvalidPurpose);
                }
                ParsedExtension::BasicConstraints(_)
                | ParsedExtension::ExtendedKeyUsage(_)
                | ParsedExtension::KeyUsage(_)
                | ParsedExtension::SubjectAlternativeName(_) => {}
                ParsedExtension::ParseError { .. } => return Err(CertificateError::BadEncoding),
                ParsedExtension::NameConstraints(_) => {
                    return Err(CertificateError::UnhandledCriticalExtension);
                }
                _ if extension.critical => {
                    return Err(CertificateError::UnhandledCriticalExtension);
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// `below` is the number of authorities between this one and the holder.
fn may_issue(issuer: &Certificate<'_>, below: usize) -> bool {
    let issuer = &issuer.0;
    let (Ok(constraints), Ok(usage)) = (issuer.basic_constraints(), issuer.key_usage()) else {
        return false;
    };
    let is_authority = match constraints {
        Some(found) => {
            let length_max = found.value.path_len_constraint;
            found.value.ca && length_max.is_none_or(|max| below <= max as usize)
        }
        None => {
            issuer.version() == X509Version::V1
                && issuer.subject().as_raw() == issuer.issuer().as_raw()
        }
    };
    is_authority && usage.is_none_or(|usage| usage.value.key_cert_sign())
}
