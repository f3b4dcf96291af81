//! The encoding of certificates (RFC 5280).

use std::fs;
use std::net::IpAddr;
use std::ops::Range;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_encoding::pem_certificates;
use rcgen::Error::CouldNotParseCertificate;
use rcgen::{KeyPair, SigningKey};
use x509_parser::der_parser::asn1_rs::{Any, FromDer};
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::parse_x509_certificate;
use x509_parser::pem::parse_x509_pem;

use super::host::Host;
use crate::error::{CommandError, PrepareError};

const SEQUENCE: u8 = 0x30;
const BIT_STRING: u8 = 0x03;
/// The issuer follows the version, the serial number and the algorithm.
const ISSUER_INDEX: usize = 3;
const PEM_LINE_BYTES: usize = 48;

pub(super) struct Certificate {
    pub(super) der: Vec<u8>,
    /// The subject, for messages.
    pub(super) name: String,
    pub(super) subject: Vec<u8>,
    pub(super) issuer: Vec<u8>,
    pub(super) public_key: Vec<u8>,
    pub(super) key_id: Option<Vec<u8>>,
    pub(super) issuer_key_id: Option<Vec<u8>>,
    pub(super) may_sign: bool,
    pub(super) is_for_servers: bool,
    /// The number of authorities that may be below this one.
    pub(super) intermediates_max: Option<u32>,
    pub(super) valid_seconds: Range<i64>,
    pub(super) hosts: Vec<Host>,
}

impl Certificate {
    pub(super) fn parse(der: &[u8]) -> Result<Self, rcgen::Error> {
        let (_, parsed) = parse_x509_certificate(der).map_err(|_| CouldNotParseCertificate)?;
        let validity = parsed.validity();
        let mut certificate = Self {
            der: der.to_vec(),
            name: parsed.subject().to_string(),
            subject: parsed.subject().as_raw().to_vec(),
            issuer: parsed.issuer().as_raw().to_vec(),
            public_key: parsed.public_key().subject_public_key.data.to_vec(),
            key_id: None,
            issuer_key_id: None,
            may_sign: parsed.is_ca(),
            is_for_servers: true,
            intermediates_max: None,
            valid_seconds: validity.not_before.timestamp()..validity.not_after.timestamp(),
            hosts: Vec::new(),
        };
        for extension in parsed.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::SubjectKeyIdentifier(id) => {
                    certificate.key_id = Some(id.0.to_vec())
                }
                ParsedExtension::AuthorityKeyIdentifier(authority) => {
                    certificate.issuer_key_id =
                        authority.key_identifier.as_ref().map(|id| id.0.to_vec());
                }
                ParsedExtension::BasicConstraints(constraints) => {
                    certificate.intermediates_max = constraints.path_len_constraint;
                }
                ParsedExtension::ExtendedKeyUsage(usage) => {
                    certificate.is_for_servers = usage.any || usage.server_auth;
                }
                ParsedExtension::KeyUsage(usage) => certificate.may_sign &= usage.key_cert_sign(),
                ParsedExtension::SubjectAlternativeName(names) => {
                    certificate.hosts = names.general_names.iter().filter_map(host_of).collect();
                }
                _ => {}
            }
        }
        Ok(certificate)
    }

    pub(super) fn is_root(&self) -> bool {
        self.subject == self.issuer
    }
}

/// The certificates of a PEM file. There is at least one.
pub(super) fn read(file: &Path) -> Result<Vec<Certificate>, CommandError> {
    let bytes = fs::read(file).map_err(CommandError::cannot_read(file))?;
    let mut certificates = Vec::new();
    for block in pem_certificates(&bytes).map_err(|error| PrepareError::unusable(file, error))? {
        let invalid = || {
            PrepareError::unusable(
                file,
                format!("the certificate in line {} is invalid", block.line),
            )
        };
        let (_, pem) = parse_x509_pem(block.text.as_bytes()).map_err(|_| invalid())?;
        certificates.push(Certificate::parse(&pem.contents).map_err(|_| invalid())?);
    }
    Ok(certificates)
}

/// The names and addresses in the first certificate of a file.
pub(super) fn hosts_in(file: &Path) -> Result<Vec<Host>, CommandError> {
    Ok(read(file)?.remove(0).hosts)
}

pub(super) fn to_pem(der: &[u8]) -> String {
    let lines: Vec<_> = der
        .chunks(PEM_LINE_BYTES)
        .map(|line| STANDARD.encode(line))
        .collect();
    format!(
        "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
        lines.join("\n")
    )
}

/// Replaces the issuer's name in a certificate that `key` has signed, and signs it again.
///
/// The name must equal the authority's subject byte for byte. rcgen cannot write a name that repeats an attribute, such as
/// `DC=com,DC=example`.
pub(super) fn with_issuer(
    certificate: &[u8],
    issuer: &[u8],
    key: &KeyPair,
) -> Result<Vec<u8>, rcgen::Error> {
    let [content, algorithm, _signature] = fields_of(certificate)?[..] else {
        return Err(CouldNotParseCertificate);
    };
    let mut fields = fields_of(content)?;
    *fields
        .get_mut(ISSUER_INDEX)
        .ok_or(CouldNotParseCertificate)? = issuer;
    let content = encode(SEQUENCE, &fields.concat());
    // A bit string begins with the number of its unused bits.
    let signature = encode(BIT_STRING, &[vec![0], key.sign(&content)?].concat());
    Ok(encode(
        SEQUENCE,
        &[content.as_slice(), algorithm, signature.as_slice()].concat(),
    ))
}

/// The encoded elements of a sequence.
fn fields_of(sequence: &[u8]) -> Result<Vec<&[u8]>, rcgen::Error> {
    let (_, sequence) = Any::from_der(sequence).map_err(|_| CouldNotParseCertificate)?;
    let mut rest = sequence.data;
    let mut fields = Vec::new();
    while !rest.is_empty() {
        let (after, _) = Any::from_der(rest).map_err(|_| CouldNotParseCertificate)?;
        fields.push(&rest[..rest.len() - after.len()]);
        rest = after;
    }
    Ok(fields)
}

fn encode(tag: u8, content: &[u8]) -> Vec<u8> {
    let mut encoded = vec![tag];
    if content.len() < 0x80 {
        encoded.push(content.len() as u8);
    } else {
        let length = content.len().to_be_bytes().into_iter();
        let length: Vec<_> = length.skip_while(|byte| *byte == 0).collect();
        encoded.push(0x80 | length.len() as u8);
        encoded.extend(length);
    }
    encoded.extend_from_slice(content);
    encoded
}

fn host_of(name: &GeneralName<'_>) -> Option<Host> {
    match *name {
        GeneralName::DNSName(name) => Some(Host::Name(name.to_owned())),
        GeneralName::IPAddress(bytes) => Some(Host::Address(match <[u8; 4]>::try_from(bytes) {
            Ok(octets) => IpAddr::from(octets),
            Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
        })),
        _ => None,
    }
}
