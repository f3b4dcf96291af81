//! One health check of an instance, over HTTP, gRPC or TCP.

use std::time::Duration;

use flotilla_net::{OutboundClient, check_url};
use flotilla_protocol::ApiError;
use flotilla_types::ErrorChain;
use tokio::time::timeout;
use tonic::codegen::http::Uri;
use tonic::transport::Endpoint;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::core::errors;

const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Check {
    /// Passes with a status of 2xx.
    Http { url: String },
    /// Passes if gRPC's health checking protocol returns `SERVING`.
    Grpc {
        host: String,
        port: u16,
        service: String,
    },
    /// Passes if the port accepts a connection.
    Tcp { host: String, port: u16 },
}

impl Check {
    pub(super) fn parse(text: &str) -> Result<Self, ApiError> {
        let invalid = |why: &str| {
            errors::invalid(format!(
                "invalid check {text:?}: {why}; write http://HOST:PORT/PATH, grpc://HOST:PORT or tcp://HOST:PORT"
            ))
        };
        let uri: Uri = text.parse().map_err(|_| invalid("it is not a URL"))?;
        let address = || {
            let address = uri.host().map(str::to_owned).zip(uri.port_u16());
            address.ok_or_else(|| invalid("it needs a host and a port"))
        };
        match uri.scheme_str() {
            Some("http" | "https") => {
                check_url(text).map_err(|error| invalid(&error.to_string()))?;
                Ok(Self::Http {
                    url: text.to_owned(),
                })
            }
            Some("grpc") => {
                let (host, port) = address()?;
                Ok(Self::Grpc {
                    host,
                    port,
                    service: uri.path().trim_start_matches('/').to_owned(),
                })
            }
            Some("tcp") => address().map(|(host, port)| Self::Tcp { host, port }),
            _ => Err(invalid("its scheme is unknown")),
        }
    }

    /// The error never has what the server has sent, because the caller may not have access to it.
    pub(super) async fn run(&self, outbound: &OutboundClient) -> Result<(), String> {
        let checked = async {
            match self {
                Self::Http { url } => match outbound
                    .get(url, TIMEOUT)
                    .await
                    .map_err(|error| error.to_string())?
                    .status
                {
                    200..300 => Ok(()),
                    status => Err(format!("HTTP status {status}")),
                },
                Self::Grpc {
                    host,
                    port,
                    service,
                } => ask_grpc(outbound, host, *port, service).await,
                Self::Tcp { host, port } => outbound
                    .connect(host, *port, TIMEOUT)
                    .await
                    .map(drop)
                    .map_err(|error| error.to_string()),
            }
        };
        let in_time = timeout(TIMEOUT, checked).await;
        in_time.unwrap_or_else(|_| Err(format!("no answer within {} ms", TIMEOUT.as_millis())))
    }
}

async fn ask_grpc(
    outbound: &OutboundClient,
    host: &str,
    port: u16,
    service: &str,
) -> Result<(), String> {
    let stream = outbound
        .connect(host, port, TIMEOUT)
        .await
        .map_err(|error| error.to_string())?;
    // The channel gets the connection whose address was checked, and no other.
    let mut stream = Some(hyper_util::rt::TokioIo::new(stream));
    let connector = tower::service_fn(move |_: Uri| {
        std::future::ready(stream.take().ok_or("the connection is closed"))
    });
    let failed = |error: tonic::transport::Error| ErrorChain(&error).to_string();
    let endpoint = Endpoint::from_shared(format!("http://{host}:{port}")).map_err(failed)?;
    let channel = endpoint
        .connect_with_connector(connector)
        .await
        .map_err(failed)?;
    let response = HealthClient::new(channel)
        .check(HealthCheckRequest {
            service: service.to_owned(),
        })
        .await;
    match response
        .map_err(|status| format!("gRPC status {:?}", status.code()))?
        .into_inner()
        .status()
    {
        ServingStatus::Serving => Ok(()),
        status => Err(format!("the server reports {}", status.as_str_name())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_is_a_url_with_one_of_four_schemes() {
        let (host, port) = ("auth.test".to_owned(), 9000);
        let service = "auth.v1.Auth".to_owned();
        assert_eq!(
            Check::parse("tcp://auth.test:9000"),
            Ok(Check::Tcp {
                host: host.clone(),
                port
            })
        );
        assert_eq!(
            Check::parse("grpc://auth.test:9000/auth.v1.Auth"),
            Ok(Check::Grpc {
                host,
                port,
                service
            })
        );
        assert!(Check::parse("https://auth.test/health").is_ok());
        for wrong in [
            "auth.test:9000",
            "tcp://auth.test",
            "ftp://auth.test:21",
            "http://auth.test:25",
            "a b",
        ] {
            assert!(Check::parse(wrong).is_err(), "{wrong}");
        }
    }
}
