//! Verifies the certificates of clients, including those of X.509 version 1, which rustls cannot read. `openssl x509 -req` makes
//! them unless it is given extensions, and Kafka accepts them. They have no DNS names, so they never identify a node.

use std::io;
use std::sync::Arc;

use flotilla_dial::pem;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, SignatureScheme};
use x509_parser::x509::X509Version;

use crate::database::certificate::Certificate;
use crate::database::chain::{Chain, Holder};
use crate::database::readable;

#[derive(Debug)]
pub(crate) struct ClientVerifier {
    /// Decides about all certificates of later versions.
    web: Arc<dyn ClientCertVerifier>,
    trusted: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

/// Whether a handshake has failed because the client's certificate is missing or invalid.
pub fn is_refused_certificate(error: &io::Error) -> bool {
    matches!(
        error.get_ref().and_then(|cause| cause.downcast_ref()),
        Some(rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented)
    )
}

impl ClientVerifier {
    /// `trusted` are the authorities of `web`.
    pub(crate) fn new(
        web: Arc<dyn ClientCertVerifier>,
        trusted: Vec<CertificateDer<'static>>,
    ) -> Self {
        Self {
            web,
            trusted,
            algorithms: pem::provider().signature_verification_algorithms,
        }
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn offer_client_auth(&self) -> bool {
        self.web.offer_client_auth()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.web.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.web.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let Some(client) = of_version_1(certificate) else {
            return self.web.verify_client_cert(certificate, intermediates, now);
        };
        let chain = Chain {
            holder: Holder::Client,
            trusted: &readable(&self.trusted),
            intermediates: &readable(intermediates),
            algorithms: self.algorithms.all,
            now,
        };
        chain.verify(&client)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let Some(client) = of_version_1(certificate) else {
            return self
                .web
                .verify_tls12_signature(message, certificate, signed);
        };
        let mut schemes = self.algorithms.mapping.iter();
        let is_signed = schemes.any(|(scheme, algorithms)| {
            *scheme == signed.scheme && client.has_signed(message, signed.signature(), algorithms)
        });
        if !is_signed {
            return Err(CertificateError::BadSignature.into());
        }
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let Some(client) = of_version_1(certificate) else {
            return self
                .web
                .verify_tls13_signature(message, certificate, signed);
        };
        let key = SubjectPublicKeyInfoDer::from(client.0.public_key().raw);
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.web.supported_verify_schemes()
    }
}

/// `None` for any other certificate, and for one that claims version 1 but has extensions.
fn of_version_1<'a>(der: &'a CertificateDer<'_>) -> Option<Certificate<'a>> {
    let certificate = Certificate::parse(der).ok()?;
    let is_plain =
        certificate.0.version() == X509Version::V1 && certificate.0.extensions().is_empty();
    is_plain.then_some(certificate)
}
