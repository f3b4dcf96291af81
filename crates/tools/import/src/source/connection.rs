//! One authenticated connection to a broker, with one request at a time.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::BufMut;
use flotilla_net::connect_tcp;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use super::error::SourceError;
use super::requests::Request;
use super::responses::{self, Response};
use super::sasl::{Login, Mechanism, Scram};
use super::security::{Security, with_kafka_names};
use super::wire::{Encoding, Reader, WireError};
use crate::limits::KAFKA_IMPORT_RESPONSE_BYTES_MAX;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A broker delays its responses to a user who exceeds a quota.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
const CLIENT_ID: &str = "flotilla-import";

trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

pub(super) struct Connection {
    address: String,
    stream: Box<dyn Stream>,
    /// What the broker serves, by the key of the request.
    versions: BTreeMap<i16, RangeInclusive<i16>>,
    correlation_id: i32,
}

impl Connection {
    pub(super) async fn open(address: &str, security: &Security) -> Result<Self, SourceError> {
        let greeting = Request::api_versions();
        let version = greeting.api.version;
        let mut connection = Self {
            address: address.to_owned(),
            stream: open_stream(address, security).await?,
            versions: BTreeMap::from([(greeting.api.key, version..=version)]),
            correlation_id: 0,
        };
        let greeted = timeout(
            CONNECT_TIMEOUT,
            connection.call(&greeting, responses::api_versions),
        );
        let failure = match greeted.await {
            Ok(Ok(versions)) => {
                connection.versions = versions;
                if let Some(login) = &security.login {
                    connection.authenticate(login).await?;
                }
                return Ok(connection);
            }
            Ok(Err(SourceError::Connection { source, .. })) => source,
            Ok(Err(error)) => io::Error::other(error),
            Err(_) => io::ErrorKind::TimedOut.into(),
        };
        Err(SourceError::Greeting {
            address: address.to_owned(),
            source: failure,
        })
    }

    /// After an error other than a refusal, the connection must be dropped.
    pub(super) async fn call<T>(
        &mut self,
        request: &Request,
        read: fn(&mut Reader) -> Response<T>,
    ) -> Result<T, SourceError> {
        let api = request.api;
        let served = self.versions.get(&api.key);
        if !served.is_some_and(|versions| versions.contains(&api.version)) {
            return Err(SourceError::Unsupported {
                address: self.address.clone(),
                api: api.name,
                version: api.version,
            });
        }
        let Ok(exchanged) = timeout(RESPONSE_TIMEOUT, self.exchange(request)).await else {
            return Err(self.failure(io::ErrorKind::TimedOut.into()));
        };
        let mut reader = Reader::new(exchanged?.into(), api.encoding);
        match self
            .read_header(&mut reader)
            .and_then(|()| read(&mut reader))
        {
            Ok(Ok(content)) => Ok(content),
            Ok(Err(refusal)) => Err(SourceError::refused(api.name, refusal)),
            Err(source) => Err(SourceError::Malformed {
                address: self.address.clone(),
                api: api.name,
                source,
            }),
        }
    }

    async fn exchange(&mut self, request: &Request) -> Result<Vec<u8>, SourceError> {
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let frame = self.frame(request);
        let sent = async {
            self.stream.write_all(&frame).await?;
            self.stream.flush().await?;
            self.stream.read_u32().await
        };
        let bytes = sent.await.map_err(|error| self.failure(error))? as usize;
        if bytes > KAFKA_IMPORT_RESPONSE_BYTES_MAX {
            return Err(SourceError::TooLarge {
                address: self.address.clone(),
                api: request.api.name,
                bytes,
            });
        }
        let mut response = vec![0; bytes];
        let received = self.stream.read_exact(&mut response).await;
        received.map_err(|error| self.failure(error))?;
        Ok(response)
    }

    fn frame(&self, request: &Request) -> Vec<u8> {
        let mut frame = vec![0; 4];
        frame.put_i16(request.api.key);
        frame.put_i16(request.api.version);
        frame.put_i32(self.correlation_id);
        frame.put_i16(CLIENT_ID.len() as i16);
        frame.put_slice(CLIENT_ID.as_bytes());
        if request.api.encoding == Encoding::Flexible {
            frame.put_u8(0);
        }
        frame.put_slice(&request.body.bytes);
        let length = (frame.len() - 4) as u32;
        frame[..4].copy_from_slice(&length.to_be_bytes());
        frame
    }

    fn read_header(&self, reader: &mut Reader) -> Result<(), WireError> {
        if reader.i32()? != self.correlation_id {
            return Err(WireError::Invalid);
        }
        reader.skip_tags()
    }

    async fn authenticate(&mut self, login: &Login) -> Result<(), SourceError> {
        let handshake = Request::sasl_handshake(login.mechanism.name());
        let agreed = self.call(&handshake, responses::sasl_handshake).await;
        agreed.map_err(|error| self.as_denial(error))?;
        if login.mechanism == Mechanism::Plain {
            return self.sasl_step(&login.plain_message()).await.map(drop);
        }
        let scram = Scram::new(login);
        let challenge = self.sasl_step(&scram.first_message()).await?;
        let Some(proof) = scram.prove(&challenge) else {
            return Err(self.denial("its challenge is invalid".to_owned()));
        };
        let response = self.sasl_step(&proof.message).await?;
        if response.split(',').next() != Some(&proof.expected_response) {
            return Err(self.denial("it does not know the password".to_owned()));
        }
        Ok(())
    }

    async fn sasl_step(&mut self, message: &str) -> Result<String, SourceError> {
        let request = Request::sasl_authenticate(message);
        let response = self.call(&request, responses::sasl_authenticate).await;
        let response = response.map_err(|error| self.as_denial(error))?;
        Ok(String::from_utf8_lossy(&response).into_owned())
    }

    fn as_denial(&self, error: SourceError) -> SourceError {
        match error {
            SourceError::Refused { refusal, .. } => self.denial(refusal.to_string()),
            other => other,
        }
    }

    fn denial(&self, reason: String) -> SourceError {
        SourceError::Authentication {
            address: self.address.clone(),
            reason,
        }
    }

    fn failure(&self, source: io::Error) -> SourceError {
        SourceError::Connection {
            address: self.address.clone(),
            source,
        }
    }
}

async fn open_stream(address: &str, security: &Security) -> Result<Box<dyn Stream>, SourceError> {
    let failure = |source| SourceError::Connection {
        address: address.to_owned(),
        source,
    };
    let connected = connect_tcp(address, flotilla_net::Source::Any, CONNECT_TIMEOUT).await;
    let stream = connected.map_err(failure)?;
    let Some(tls) = &security.tls else {
        return Ok(Box::new(stream));
    };
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let handshake = tls.connect(host.trim_matches(['[', ']']), stream);
    match timeout(CONNECT_TIMEOUT, handshake).await {
        Ok(Ok(stream)) => Ok(Box::new(stream)),
        Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => Err(SourceError::Tls {
            address: address.to_owned(),
            reason: with_kafka_names(&error.to_string()),
        }),
        Ok(Err(error)) => Err(failure(error)),
        Err(_) => Err(failure(io::ErrorKind::TimedOut.into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The outcome of ListOffsets if the broker sends these bytes.
    async fn outcome(sent: &[u8]) -> SourceError {
        let (ours, mut theirs) = tokio::io::duplex(1_000);
        theirs.write_all(sent).await.unwrap();
        theirs.shutdown().await.unwrap();
        let request = Request::list_offsets(&[], super::super::Bound::End);
        let mut connection = Connection {
            address: "kafka:9092".to_owned(),
            stream: Box::new(ours),
            versions: BTreeMap::from([(request.api.key, 0..=9)]),
            correlation_id: 0,
        };
        connection
            .call(&request, responses::list_offsets)
            .await
            .unwrap_err()
    }

    #[tokio::test]
    async fn malformed_responses_are_errors() {
        assert!(matches!(
            outcome(b"HTTP/1.1 400").await,
            SourceError::TooLarge { .. }
        ));
        assert!(matches!(
            outcome(&[0, 0, 0, 9, 0]).await,
            SourceError::Connection { .. }
        ));
        let of_other_request = [0, 0, 0, 12, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 0];
        assert!(matches!(
            outcome(&of_other_request).await,
            SourceError::Malformed { .. }
        ));
        let without_topics = [0, 0, 0, 8, 0, 0, 0, 1, 0, 0, 0, 0];
        assert!(matches!(
            outcome(&without_topics).await,
            SourceError::Malformed { .. }
        ));
    }
}
