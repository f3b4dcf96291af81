//! Detects clients of other protocols.

use crate::config::TextConfig;
use crate::error::{TextCode, TextError};

/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 0x16;
/// The first of the four length bytes of a Kafka request. The first request is always smaller than 16 MiB.
const KAFKA_LENGTH: u8 = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Foreign {
    Http,
    /// The transport of gRPC.
    Http2,
    Kafka,
    Tls,
}

impl Foreign {
    pub(crate) const fn by_first_byte(byte: u8) -> Option<Self> {
        match byte {
            TLS_HANDSHAKE => Some(Self::Tls),
            KAFKA_LENGTH => Some(Self::Kafka),
            _ => None,
        }
    }

    /// Detects a request line such as `GET / HTTP/1.1`.
    pub(crate) fn by_first_line(line: &[u8]) -> Option<Self> {
        match line.rsplit(|byte| *byte == b' ').next() {
            Some(b"HTTP/2.0") => Some(Self::Http2),
            Some(last) if last.starts_with(b"HTTP/") => Some(Self::Http),
            _ => None,
        }
    }

    pub(crate) fn error(self, config: &TextConfig) -> TextError {
        let at = |address: &Option<String>| match address {
            Some(address) => format!(" at {address}"),
            None => " on another port of this node".to_owned(),
        };
        let http = at(&config.http_address);
        let grpc = at(&config.grpc_address);
        let text = match self {
            Self::Http => {
                format!("received HTTP on the port of the text protocol: HTTP is available{http}")
            }
            Self::Http2 => {
                format!("received HTTP/2 on the port of the text protocol: gRPC is available{grpc}")
            }
            Self::Kafka => "received the Kafka protocol on the port of the text protocol: use the port in listen.kafka, usually 9092".to_owned(),
            Self::Tls => format!(
                "received TLS on the port of the text protocol, which does not use TLS on this node: connect \
                 without TLS; HTTP is available{http}, gRPC{grpc}"
            ),
        };
        TextError::new(TextCode::ForeignProtocol, text)
    }
}
