//! Decides whether a server is the one that was meant: a database, or an endpoint with authorities of its own.

use std::path::Path;
use std::sync::Arc;

use flotilla_dial::{TlsError, pem};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, RootCertStore, SignatureScheme};

use super::certificate::Certificate;
use super::chain::{Chain, Holder};

/// The codes of TLS for signatures by keys of the type RSA-PSS, each with the scheme that is computed in the same way.
const PSS_KEY_SCHEMES: [(u16, SignatureScheme); 3] = [
    (0x0809, SignatureScheme::RSA_PSS_SHA256),
    (0x080a, SignatureScheme::RSA_PSS_SHA384),
    (0x080b, SignatureScheme::RSA_PSS_SHA512),
];

/// What is checked about the certificate of a database server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerCheck {
    /// Nothing. The connection is encrypted, but the server can be anyone.
    Off,
    /// That a trusted authority has signed it.
    Authority,
    /// Also that it contains the name of the host.
    AuthorityAndName,
}

#[derive(Debug)]
pub(crate) struct Verifier {
    check: ServerCheck,
    /// `None` if nothing is checked.
    web: Option<Arc<WebPkiServerVerifier>>,
    /// The content of the user's file of authorities. Empty with those of the operating system.
    trusted: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    pub(super) fn load(check: ServerCheck, authorities: Option<&Path>) -> Result<Self, TlsError> {
        let mut verifier = Self {
            check,
            web: None,
            trusted: Vec::new(),
            algorithms: pem::provider().signature_verification_algorithms,
        };
        let roots = match (check, authorities) {
            (ServerCheck::Off, _) => return Ok(verifier),
            (_, None) => pem::system_authorities()?,
            (_, Some(file)) => {
                verifier.trusted = pem::certificates(file)?;
                pem::authorities(file)?
            }
        };
        let web = WebPkiServerVerifier::builder_with_provider(roots, pem::provider()).build();
        verifier.web = Some(web.map_err(|error| TlsError::Authority {
            file: authorities.map(Path::to_owned).unwrap_or_default(),
            reason: error.to_string(),
        })?);
        Ok(verifier)
    }

    /// Accepts what `curl --cacert` accepts with the `trusted` certificates, which come from the setting `name`.
    pub(crate) fn of_endpoint(
        name: &Path,
        roots: RootCertStore,
        trusted: Vec<CertificateDer<'static>>,
    ) -> Result<Self, TlsError> {
        let web = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), pem::provider());
        let web = web.build().map_err(|error| TlsError::Authority {
            file: name.to_owned(),
            reason: error.to_string(),
        })?;
        Ok(Self {
            check: ServerCheck::AuthorityAndName,
            web: Some(web),
            trusted,
            algorithms: pem::provider().signature_verification_algorithms,
        })
    }

    fn verify_like_libpq(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let server = Certificate::parse(certificate)?;
        let chain = Chain {
            holder: Holder::Server,
            trusted: &readable(&self.trusted),
            intermediates: &readable(intermediates),
            algorithms: self.algorithms.all,
            now,
        };
        chain.verify(&server)?;
        if self.check == ServerCheck::AuthorityAndName && !server.has_name(name) {
            return Err(CertificateError::NotValidForName);
        }
        Ok(())
    }

    fn verify_signature(
        &self,
        message: &[u8],
        certificate: &Certificate<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let wanted = if certificate.has_pss_key() {
            let mut schemes = PSS_KEY_SCHEMES.into_iter();
            schemes.find_map(|(code, same)| (code == u16::from(signed.scheme)).then_some(same))
        } else {
            Some(signed.scheme)
        };
        let mut schemes = self.algorithms.mapping.iter();
        let scheme = schemes.find(|(scheme, _)| Some(*scheme) == wanted);
        let algorithms = scheme
            .map(|(_, algorithms)| *algorithms)
            .unwrap_or_default();
        if certificate.has_signed(message, signed.signature(), algorithms) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }
}

pub(crate) fn readable<'a>(certificates: &'a [CertificateDer<'_>]) -> Vec<Certificate<'a>> {
    let parsed = certificates.iter().map(|der| Certificate::parse(der));
    parsed.flatten().collect()
}

fn is_wrong_name(error: &rustls::Error) -> bool {
    matches!(
        error,
        rustls::Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
        )
    )
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(web) = &self.web else {
            return Ok(ServerCertVerified::assertion());
        };
        let error = match web.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            Ok(verified) => return Ok(verified),
            // The name is checked last, so all other checks have succeeded if it is the reason for the refusal.
            Err(error) if is_wrong_name(&error) && self.check == ServerCheck::Authority => {
                return Ok(ServerCertVerified::assertion());
            }
            Err(error) if self.trusted.is_empty() => return Err(error),
            Err(error) => error,
        };
        match self.verify_like_libpq(certificate, intermediates, name, now) {
            Ok(()) => Ok(ServerCertVerified::assertion()),
            // This error lists the names of the certificate.
            Err(_) if is_wrong_name(&error) => Err(error),
            Err(error) => Err(error.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verify_signature(message, &Certificate::parse(certificate)?, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let certificate = Certificate::parse(certificate)?;
        if certificate.has_pss_key() {
            return self.verify_signature(message, &certificate, signed);
        }
        let key = SubjectPublicKeyInfoDer::from(certificate.0.public_key().raw);
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = self.algorithms.supported_schemes();
        schemes.extend(PSS_KEY_SCHEMES.map(|(code, _)| SignatureScheme::from(code)));
        schemes
    }
}
