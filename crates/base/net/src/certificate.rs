//! The names in certificates.

use std::io;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use flotilla_types::kafka_user::SUBJECT_CLAIM;
use flotilla_types::{CertificateIdentity, NodeId, Principal, PrincipalKind, Timestamp};
use rustls::pki_types::CertificateDer;
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;

use crate::admission::Admission;
use crate::connection::ConnectionHandle;
use crate::distinguished_name;

/// Precedes the subject in the name of a certificate that has no other name. It has a space, so such a name is no valid principal
/// until it is encoded.
pub const SUBJECT_NAME_PREFIX: &str = "subject ";

/// The names in a certificate. They are trustworthy only if TLS has verified the certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateNames {
    /// The subject's common name (RFC 5280, section 4.1.2.6), if it has exactly one.
    common_name: Option<String>,
    /// [`SUBJECT_NAME_PREFIX`] and the whole subject, as Kafka writes it.
    subject_name: String,
    /// The DNS names among the subject's alternative names (RFC 5280, section 4.2.1.6), in lower case.
    dns_names: Vec<String>,
    expires_at: Timestamp,
}

/// The domain of the node names in certificates: node 3 has the names `node-3.DOMAIN` and `DOMAIN`. These names
/// are not resolved by DNS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeDomain(String);

/// The verified certificate of the other end of a connection. It is available after the handshake. Each request gets a
/// clone, which is cheap, so it also carries the address and the [`Admission`] of the connection.
#[derive(Clone, Debug, Default)]
pub struct RemoteCertificate {
    names: Arc<OnceLock<CertificateNames>>,
    connection: Option<ConnectionHandle>,
    admission: Admission,
    address: Option<IpAddr>,
}

impl CertificateNames {
    /// `None` if the certificate cannot be parsed.
    pub(crate) fn read(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, certificate) = parse_x509_certificate(certificate).ok()?;
        let mut common_names = certificate.subject().iter_common_name();
        let common_name = match (common_names.next(), common_names.next()) {
            (Some(name), None) => name.as_str().ok(),
            _ => None,
        };
        let alternative = certificate.subject_alternative_name().ok()?;
        let names = alternative
            .iter()
            .flat_map(|names| &names.value.general_names);
        let dns_names = names.filter_map(|name| match name {
            GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
            _ => None,
        });
        let subject = distinguished_name::write(certificate.subject())?;
        Some(Self {
            common_name: common_name.map(str::to_owned),
            subject_name: format!("{SUBJECT_NAME_PREFIX}{subject}"),
            dns_names: dns_names.collect(),
            expires_at: Timestamp::from_millis(
                certificate
                    .validity()
                    .not_after
                    .timestamp()
                    .saturating_mul(1_000),
            ),
        })
    }

    /// The name of the principal: the common name or, without one, the first DNS name.
    pub fn principal(&self) -> Option<&str> {
        let common_name = self.common_name.as_deref().filter(|name| !name.is_empty());
        common_name.or_else(|| self.dns_names.first().map(String::as_str))
    }

    fn subject(&self) -> &str {
        &self.subject_name[SUBJECT_NAME_PREFIX.len()..]
    }

    /// When the certificate expires. TLS checks this only when a connection is opened.
    pub fn expires_at(&self) -> Timestamp {
        self.expires_at
    }
}

impl NodeDomain {
    pub const DEFAULT: &'static str = "flotilla.internal";

    /// `None` if the domain is not valid in a certificate.
    pub fn new(domain: &str) -> Option<Self> {
        let is_label = |label: &str| {
            let is_plain =
                |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
            (1..=63).contains(&label.len())
                && label.bytes().all(is_plain)
                && !label.starts_with('-')
                && !label.ends_with('-')
        };
        let fits = domain.len() <= 200 && domain.split('.').all(is_label);
        fits.then(|| Self(domain.to_owned()))
    }

    /// The name that all nodes have.
    pub fn any_node(&self) -> &str {
        &self.0
    }

    pub fn name_of(&self, node: NodeId) -> String {
        format!("node-{node}.{}", self.0)
    }

    /// The node that the certificate belongs to. `None` if it contains several nodes.
    pub fn node_in(&self, names: &CertificateNames) -> Option<NodeId> {
        let mut nodes = names.dns_names.iter().filter_map(|name| {
            let (first, domain) = name.split_once('.')?;
            let number = first.strip_prefix("node-")?;
            let is_plain =
                number.bytes().all(|byte| byte.is_ascii_digit()) && !number.starts_with('0');
            let number = number
                .parse()
                .ok()
                .filter(|_| is_plain && domain == self.0)?;
            Some(NodeId::new(number))
        });
        match (nodes.next(), nodes.next()) {
            (Some(node), None) => Some(node),
            _ => None,
        }
    }
}

impl RemoteCertificate {
    pub(crate) fn of_connection(connection: Option<ConnectionHandle>) -> Self {
        let address = connection
            .as_ref()
            .map(|connection| connection.address().ip());
        Self {
            connection,
            address,
            ..Self::default()
        }
    }

    /// The same client, as if it had presented no certificate.
    #[must_use]
    pub fn only_address(&self) -> Self {
        Self {
            address: self.address,
            ..Self::default()
        }
    }

    pub const fn address(&self) -> Option<IpAddr> {
        self.address
    }

    pub const fn admission(&self) -> &Admission {
        &self.admission
    }

    /// The connection on which the certificate is presented, or would be.
    pub const fn connection(&self) -> Option<&ConnectionHandle> {
        self.connection.as_ref()
    }

    /// Stores the certificate that the handshake has verified.
    pub(crate) fn set_verified(&self, stream: &TlsStream<TcpStream>) -> io::Result<()> {
        let presented = stream.get_ref().1.peer_certificates();
        let Some(certificate) = presented.and_then(|chain| chain.first()) else {
            return Ok(());
        };
        let names = CertificateNames::read(certificate).ok_or_else(|| {
            io::Error::new(
                io::ErrorKind::InvalidData,
                "the certificate cannot be parsed",
            )
        })?;
        // A connection has only one handshake.
        let _ = self.names.set(names);
        Ok(())
    }

    /// The names in the certificate. `None` before the handshake, or if the other end has sent no certificate.
    pub fn names(&self) -> Option<&CertificateNames> {
        self.names.get()
    }

    /// The certificate as credentials, if the other end has sent one.
    pub fn identity(&self) -> Option<CertificateIdentity<'_>> {
        let names = self.names()?;
        let by_subject = (!names.subject().is_empty()).then_some(names.subject_name.as_str());
        Some(CertificateIdentity {
            name: names.principal().or(by_subject),
            expires_at: names.expires_at(),
        })
    }

    /// Adds the subject of the certificate to a caller that has authenticated with it, so that rules can name the subject.
    pub fn add_subject(&self, caller: Principal) -> Principal {
        match self.names() {
            Some(names) if caller.kind() == PrincipalKind::Certificate => {
                caller.with_facts([], [(SUBJECT_CLAIM.to_owned(), names.subject().to_owned())])
            }
            _ => caller,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(names: &[&str]) -> CertificateNames {
        CertificateNames {
            common_name: None,
            subject_name: SUBJECT_NAME_PREFIX.to_owned(),
            dns_names: names.iter().map(|name| (*name).to_owned()).collect(),
            expires_at: Timestamp::from_millis(0),
        }
    }

    #[test]
    fn certificate_identifies_at_most_one_node() {
        let domain = NodeDomain::new("cluster.example").unwrap();
        let node = |names: &[&str]| domain.node_in(&named(names)).map(NodeId::get);
        assert_eq!(
            node(&["cluster.example", "node-12.cluster.example", "localhost"]),
            Some(12)
        );
        for names in [
            &[][..],
            &["cluster.example"],
            &["node-12.flotilla.internal"],
            &["node-12.cluster.example.org"],
            &["node-12.x.cluster.example"],
            &["node-.cluster.example"],
            &["node-012.cluster.example"],
            &["node-+1.cluster.example"],
            &["node-99999999999999999999.cluster.example"],
            &["node-1.cluster.example", "node-2.cluster.example"],
        ] {
            assert_eq!(node(names), None, "{names:?}");
        }
        assert_eq!(node(&[&domain.name_of(NodeId::new(7))]), Some(7));
    }

    #[test]
    fn node_domain_is_validated() {
        for good in ["a", "flotilla.internal", "x-1.y"] {
            assert!(NodeDomain::new(good).is_some(), "{good}");
        }
        for bad in [
            "",
            ".",
            "a..b",
            "A",
            "-a",
            "a-",
            "a b",
            "*.a",
            &"a.".repeat(101),
        ] {
            assert!(NodeDomain::new(bad).is_none(), "{bad}");
        }
    }

    #[test]
    fn principal_is_the_common_name_or_else_the_first_dns_name() {
        let mut names = named(&["billing.internal", "other"]);
        assert_eq!(names.principal(), Some("billing.internal"));
        names.common_name = Some("billing".to_owned());
        assert_eq!(names.principal(), Some("billing"));
        assert_eq!(named(&[]).principal(), None);
    }
}
