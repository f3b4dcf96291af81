//! The readiness check of a node.

use std::net::SocketAddr;
use std::time::Duration;

use flotilla_client::ClientTls;

use crate::http::{HttpError, HttpRequest, HttpResponse, ask_once};

/// A node that takes longer to respond is not ready.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// `Ok` if the node is ready. Otherwise, the error contains its response, or why there is none.
pub async fn check(http: SocketAddr, tls: Option<&ClientTls>) -> Result<(), String> {
    let request = HttpRequest::get("/readyz");
    evaluate(ask_once(&http.to_string(), tls, request, RESPONSE_TIMEOUT).await)
}

fn evaluate(result: Result<HttpResponse, HttpError>) -> Result<(), String> {
    match result {
        Ok(response) if response.status == 200 => Ok(()),
        Ok(response) => Err(format!("{} {}", response.status, response.text())),
        Err(error) => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    fn response(status: u16, body: &str) -> HttpResponse {
        HttpResponse {
            status,
            headers: Vec::new(),
            body: body.into(),
        }
    }

    #[test]
    fn only_status_200_counts_as_ready() {
        assert_eq!(evaluate(Ok(response(200, "{}"))), Ok(()));
        let busy = evaluate(Ok(response(503, "starting")));
        assert_eq!(busy, Err("503 starting".to_owned()));
        let closed = HttpError::Broken(io::ErrorKind::UnexpectedEof.into());
        assert!(evaluate(Err(closed)).is_err());
    }
}
