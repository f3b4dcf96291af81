//! The authority that signs the certificates of a cluster: its own, or an existing one.
//!
//! The authority of `cert dev` cannot serve: it has a fixed name, and keeps its key beside the certificates that it signs.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use flotilla_encoding::pem_private_key;
use flotilla_types::Timestamp;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose,
};

use super::arguments::PrepareArgs;
use super::files;
use super::x509::{self, Certificate};
use crate::error::{CommandError, PrepareError};

const OWN_CERTIFICATE: &str = "authority/ca.pem";
const OWN_KEY: &str = "authority/ca-key.pem";
const DAY_SECONDS: i64 = 86_400;
const OWN_DAYS: i64 = 3_650;
/// Certificates are valid from before their creation, because the clocks of machines differ.
const EARLY_SECONDS: i64 = 3_600;

pub(super) struct Authority {
    key: KeyPair,
    /// The certificate of `key`, followed by its issuers.
    chain: Vec<Certificate>,
    now_seconds: i64,
    /// The requested validity of the certificates that it signs.
    days: i64,
}

/// Both are in PEM format.
pub(super) struct IssuedCertificate {
    pub(super) chain: String,
    pub(super) key: String,
}

impl Authority {
    /// The authority in the arguments, or else that of the prepared cluster, or else a new one.
    pub(super) fn choose(args: &PrepareArgs, now: Timestamp) -> Result<Self, CommandError> {
        let now_seconds = now.as_millis() / 1_000;
        let (key, chain) = match (&args.authority_file, &args.authority_key_file) {
            (Some(file), Some(key_file)) => read(file, key_file, now_seconds)?,
            _ if args.add || args.renew => {
                let key_file = args.directory().join(OWN_KEY);
                if !key_file.exists() {
                    return Err(PrepareError::NoAuthority { file: key_file }.into());
                }
                read(
                    &args.directory().join(OWN_CERTIFICATE),
                    &key_file,
                    now_seconds,
                )?
            }
            _ => generate(&args.name, now_seconds)?,
        };
        Ok(Self {
            key,
            chain,
            now_seconds,
            days: args.days.into(),
        })
    }

    /// Fails if another authority has issued the certificate in this file.
    pub(super) fn check_is_issuer_of(&self, file: &Path) -> Result<(), CommandError> {
        let certificate = x509::read(file)?.remove(0);
        let signer = &self.chain[0];
        if certificate.issuer == signer.subject && certificate.issuer_key_id == signer.key_id {
            return Ok(());
        }
        Err(PrepareError::OtherAuthority {
            file: file.to_owned(),
        }
        .into())
    }

    /// Fails if the trusted file has only an earlier certificate of the root, which expires before the new certificates.
    pub(super) fn check_root_lasts_in(&self, trusted: &Path) -> Result<(), CommandError> {
        let root = self.top();
        let last_expiry = x509::read(trusted)?
            .iter()
            .filter(|copy| copy.subject == root.subject && copy.public_key == root.public_key)
            .map(|copy| copy.valid_seconds.end)
            .max();
        if last_expiry.is_some_and(|seconds| seconds < self.expiry_seconds()) {
            let reason = format!(
                "its copy of {} expires before the new certificates: replace it with the renewed root, here and in all clients",
                root.name
            );
            return Err(PrepareError::unusable(trusted, reason).into());
        }
        Ok(())
    }

    pub(super) fn save(&self, directory: &Path) -> Result<(), CommandError> {
        files::create(&directory.join(OWN_CERTIFICATE), &self.trusted())?;
        files::create(&directory.join(OWN_KEY), &self.key.serialize_pem())
    }

    /// The certificate that nodes and clients must trust, in PEM format.
    pub(super) fn trusted(&self) -> String {
        x509::to_pem(&self.top().der)
    }

    pub(super) fn certificates_expire_at(&self) -> Timestamp {
        Timestamp::from_millis(self.expiry_seconds() * 1_000)
    }

    pub(super) fn warnings(&self) -> Vec<&'static str> {
        let mut warnings = Vec::new();
        if self.expiry_seconds() < self.requested_expiry_seconds() {
            warnings.push(
                "the authority expires sooner than --days, and the certificates expire with it",
            );
        }
        if !self.top().is_root() {
            warnings.push("--authority-file has no root certificate: some clients need the root in addition to ca.pem");
        }
        warnings
    }

    /// A certificate with a new key, for a server and a client with these names.
    pub(super) fn issue(
        &self,
        common_name: &str,
        names: Vec<String>,
    ) -> Result<IssuedCertificate, PrepareError> {
        let signer = &self.chain[0];
        let mut params = CertificateParams::new(names)?;
        params.distinguished_name = DistinguishedName::new();
        params
            .distinguished_name
            .push(DnType::CommonName, common_name);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.not_before = time(self.now_seconds - EARLY_SECONDS).into();
        params.not_after = time(self.expiry_seconds()).into();
        let mut issuer = CertificateParams::default();
        if let Some(id) = &signer.key_id {
            issuer.key_identifier_method = KeyIdMethod::PreSpecified(id.clone());
            params.use_authority_key_identifier_extension = true;
        }
        let key = KeyPair::generate()?;
        let draft = params.signed_by(&key, &Issuer::new(issuer, &self.key))?;
        let mut chain = x509::to_pem(&x509::with_issuer(draft.der(), &signer.subject, &self.key)?);
        for intermediate in self
            .chain
            .iter()
            .filter(|certificate| !certificate.is_root())
        {
            chain.push_str(&x509::to_pem(&intermediate.der));
        }
        Ok(IssuedCertificate {
            chain,
            key: key.serialize_pem(),
        })
    }

    fn top(&self) -> &Certificate {
        self.chain
            .last()
            .expect("invariant: an authority has a certificate")
    }

    fn requested_expiry_seconds(&self) -> i64 {
        self.now_seconds + self.days * DAY_SECONDS
    }

    fn expiry_seconds(&self) -> i64 {
        let ends = self
            .chain
            .iter()
            .map(|certificate| certificate.valid_seconds.end);
        ends.fold(self.requested_expiry_seconds(), i64::min)
    }
}

fn generate(cluster: &str, now_seconds: i64) -> Result<(KeyPair, Vec<Certificate>), PrepareError> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::OrganizationName, "Flotilla cluster authority");
    params.distinguished_name.push(DnType::CommonName, cluster);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.not_before = time(now_seconds - EARLY_SECONDS).into();
    params.not_after = time(now_seconds + OWN_DAYS * DAY_SECONDS).into();
    let key = KeyPair::generate()?;
    let certificate = Certificate::parse(params.self_signed(&key)?.der())?;
    Ok((key, vec![certificate]))
}

/// The certificates can be in any order. Those outside of the key's chain are left out.
fn read(
    file: &Path,
    key_file: &Path,
    now_seconds: i64,
) -> Result<(KeyPair, Vec<Certificate>), CommandError> {
    let mut certificates = x509::read(file)?;
    let key = read_key(key_file)?;
    // A bundle can have an authority both before and after its renewal.
    certificates.sort_by_key(|certificate| !certificate.valid_seconds.contains(&now_seconds));
    let mut next = certificates
        .iter()
        .position(|certificate| certificate.public_key == key.public_key_raw());
    if next.is_none() {
        let reason = format!(
            "it has no certificate for the key in {}",
            key_file.display()
        );
        return Err(PrepareError::unusable(file, reason).into());
    }
    let mut chain: Vec<Certificate> = Vec::new();
    while let Some(index) = next {
        let certificate = certificates.remove(index);
        if !certificate.may_sign {
            let reason = format!(
                "{} is no authority: it needs CA:TRUE and keyCertSign",
                certificate.name
            );
            return Err(PrepareError::unusable(file, reason).into());
        }
        if !certificate.valid_seconds.contains(&now_seconds) {
            let reason = format!("{} has expired, or is not valid yet", certificate.name);
            return Err(PrepareError::unusable(file, reason).into());
        }
        // Nodes ignore these constraints in a root, but clients that use OpenSSL do not.
        if !certificate.is_for_servers {
            let reason = format!(
                "{} lacks the extended key usage serverAuth",
                certificate.name
            );
            return Err(PrepareError::unusable(file, reason).into());
        }
        if certificate
            .intermediates_max
            .is_some_and(|max| chain.len() > max as usize)
        {
            let reason = format!(
                "the pathlen of {} does not permit the authorities below it",
                certificate.name
            );
            return Err(PrepareError::unusable(file, reason).into());
        }
        next = if certificate.is_root() {
            None
        } else {
            certificates
                .iter()
                .position(|issuer| issuer.subject == certificate.issuer)
        };
        chain.push(certificate);
    }
    Ok((key, chain))
}

fn read_key(file: &Path) -> Result<KeyPair, CommandError> {
    let bytes = fs::read(file).map_err(CommandError::cannot_read(file))?;
    let block = pem_private_key(&bytes).map_err(|error| PrepareError::unusable(file, error))?;
    // The parser's error may contain parts of the key.
    KeyPair::from_pem(&block.text).map_err(|_| {
        PrepareError::unusable(
            file,
            "expected a key for ECDSA, Ed25519, or RSA with at least 2048 bits",
        )
        .into()
    })
}

fn time(seconds: i64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(seconds.max(0).unsigned_abs())
}
