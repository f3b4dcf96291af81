//! Certificates for requests to endpoints that do not use the public certificate authorities, or that ask for a certificate.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use flotilla_dial::{TlsError, pem};
use rustls::{ClientConfig, RootCertStore};

use super::client;
use crate::database::Verifier;
use crate::expiry::{Bundle, ExpiryWatch, Purpose};

/// Text in PEM format, and the setting that it comes from. Errors contain the name.
#[derive(Clone, PartialEq, Eq)]
pub struct NamedPem {
    pub name: &'static str,
    pub text: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutboundCertificates {
    /// Trusted in addition to the authorities of the operating system. It can be the self-signed certificate of the server.
    pub authorities: Option<NamedPem>,
    /// The certificate of the client and its key.
    pub own: Option<(NamedPem, NamedPem)>,
}

impl OutboundCertificates {
    pub fn watch_expiry(&self, purpose: Purpose) -> Result<ExpiryWatch, TlsError> {
        let bundle = |pem: Option<&NamedPem>| match pem {
            Some(pem) => Bundle::parse(pem.name, pem.text.as_bytes()),
            None => Ok(Bundle::default()),
        };
        let chain = bundle(self.own.as_ref().map(|(certificate, _)| certificate))?;
        let authorities = bundle(self.authorities.as_ref())?;
        Ok(ExpiryWatch::of_client(purpose, &chain, &authorities))
    }

    pub(super) fn to_tls(&self) -> Result<ClientConfig, TlsError> {
        let mut roots = RootCertStore::clone(&client::authorities());
        let builder = ClientConfig::builder_with_provider(pem::provider())
            .with_safe_default_protocol_versions()?;
        let builder = match &self.authorities {
            None => builder.with_root_certificates(roots),
            Some(NamedPem { name, text }) => {
                let (name, text) = (Path::new(name), text.as_bytes());
                pem::add_authorities(&mut roots, name, text)?;
                let verifier =
                    Verifier::of_endpoint(name, roots, pem::certificates_in(name, text)?)?;
                let builder = builder.dangerous();
                builder.with_custom_certificate_verifier(Arc::new(verifier))
            }
        };
        let Some((certificate, key)) = &self.own else {
            return Ok(builder.with_no_client_auth());
        };
        let names = (Path::new(certificate.name), Path::new(key.name));
        let chain = pem::certificates_in(names.0, certificate.text.as_bytes())?;
        let private_key = pem::key_in(names.1, key.text.as_bytes())?;
        let config = builder.with_client_auth_cert(chain, private_key);
        config.map_err(|source| TlsError::Pair {
            certificate: names.0.to_owned(),
            key: names.1.to_owned(),
            source,
        })
    }
}

impl fmt::Debug for NamedPem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
