//! A certificate of any version of X.509. rustls reads only version 3.

use std::net::IpAddr;

use rustls::CertificateError;
use rustls::pki_types::{AlgorithmIdentifier, ServerName, SignatureVerificationAlgorithm, alg_id};
use sha2::{Digest, Sha256, Sha384, Sha512};
use x509_parser::asn1_rs::{Any, FromDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::oid_registry::OID_PKCS1_RSASSAPSS;

const PSS_SIGNATURES: [AlgorithmIdentifier; 3] = [
    alg_id::RSA_PSS_SHA256,
    alg_id::RSA_PSS_SHA384,
    alg_id::RSA_PSS_SHA512,
];

pub(crate) type Algorithms<'a> = &'a [&'static dyn SignatureVerificationAlgorithm];

pub(crate) struct Certificate<'a>(pub(crate) X509Certificate<'a>);

impl<'a> Certificate<'a> {
    pub(crate) fn parse(der: &'a [u8]) -> Result<Self, CertificateError> {
        match X509Certificate::from_der(der) {
            Ok(([], certificate)) => Ok(Self(certificate)),
            _ => Err(CertificateError::BadEncoding),
        }
    }

    /// Whether it has an RSA key that may only sign with PSS. rustls does not know this type.
    pub(super) fn has_pss_key(&self) -> bool {
        self.0.public_key().algorithm.algorithm == OID_PKCS1_RSASSAPSS
    }

    /// Whether the key of this certificate has made the signature, with one of the algorithms.
    pub(crate) fn has_signed(
        &self,
        message: &[u8],
        signature: &[u8],
        algorithms: Algorithms<'_>,
    ) -> bool {
        let key = self.0.public_key();
        let rsa = alg_id::RSA_ENCRYPTION;
        let kind = match self.has_pss_key() {
            true => Some(rsa.as_ref()),
            false => field(key.raw, 0),
        };
        let mut algorithms = algorithms.iter();
        algorithms.any(|algorithm| {
            kind == Some(algorithm.public_key_alg_id().as_ref())
                && (!self.has_pss_key() || PSS_SIGNATURES.contains(&algorithm.signature_alg_id()))
                && algorithm
                    .verify_signature(&key.subject_public_key.data, message, signature)
                    .is_ok()
        })
    }

    /// Checks only the name and the signature, not whether the issuer may issue certificates.
    pub(crate) fn is_issued_by(
        &self,
        issuer: &Certificate<'_>,
        algorithms: Algorithms<'_>,
    ) -> bool {
        if self.0.issuer().as_raw() != issuer.0.subject().as_raw() {
            return false;
        }
        let named = field(self.0.as_raw(), 1);
        let algorithms = algorithms.iter().copied();
        let algorithms: Vec<_> = algorithms
            .filter(|algorithm| named == Some(algorithm.signature_alg_id().as_ref()))
            .collect();
        let (signed, signature) = (
            self.0.tbs_certificate.as_ref(),
            &self.0.signature_value.data,
        );
        issuer.has_signed(signed, signature, &algorithms)
    }

    /// The hash for `tls-server-end-point` of RFC 5929. `None` if the algorithm of the signature names no known hash.
    pub(super) fn binding_hash(&self) -> Option<Vec<u8>> {
        let der = self.0.as_raw();
        // RSA and ECDSA. SHA-256 stands in for SHA-1.
        match self.0.signature_algorithm.algorithm.to_id_string().as_str() {
            "1.2.840.113549.1.1.5"
            | "1.2.840.113549.1.1.11"
            | "1.2.840.10045.4.1"
            | "1.2.840.10045.4.3.2" => Some(Sha256::digest(der).to_vec()),
            "1.2.840.113549.1.1.12" | "1.2.840.10045.4.3.3" => Some(Sha384::digest(der).to_vec()),
            "1.2.840.113549.1.1.13" | "1.2.840.10045.4.3.4" => Some(Sha512::digest(der).to_vec()),
            _ => None,
        }
    }

    /// libpq's rule: the common name counts only if there is no alternative name of the kind that the host has.
    pub(super) fn has_name(&self, host: &ServerName<'_>) -> bool {
        let Ok(extension) = self.0.subject_alternative_name() else {
            return false;
        };
        let text = host.to_str();
        let address = text.parse::<IpAddr>().ok();
        let is_host = |name: &str| match address {
            Some(_) => name.eq_ignore_ascii_case(&text),
            None => matches_name(name, &text),
        };
        let mut has_same_kind = false;
        for name in extension
            .iter()
            .flat_map(|found| &found.value.general_names)
        {
            let (is_same_kind, is_match) = match name {
                GeneralName::DNSName(name) => (address.is_none(), is_host(name)),
                GeneralName::IPAddress(bytes) => (
                    address.is_some(),
                    address.is_some_and(|address| is_address(bytes, address)),
                ),
                GeneralName::Invalid(..) => (true, false),
                _ => (false, false),
            };
            if is_match {
                return true;
            }
            has_same_kind |= is_same_kind;
        }
        let common = self.0.subject().iter_common_name().next();
        !has_same_kind && common.is_some_and(|name| name.as_str().is_ok_and(is_host))
    }
}

/// An asterisk stands for the first label.
fn matches_name(pattern: &str, host: &str) -> bool {
    match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, rest))) => !domain.is_empty() && domain.eq_ignore_ascii_case(rest),
        _ => pattern.eq_ignore_ascii_case(host),
    }
}

fn is_address(bytes: &[u8], address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => bytes == address.octets(),
        IpAddr::V6(address) => bytes == address.octets(),
    }
}

/// The content of a field of an ASN.1 sequence, which is how rustls identifies algorithms.
fn field(sequence: &[u8], index: usize) -> Option<&[u8]> {
    let mut rest = Any::from_der(sequence).ok()?.1.data;
    for _ in 0..index {
        rest = Any::from_der(rest).ok()?.0;
    }
    Some(Any::from_der(rest).ok()?.1.data)
}
