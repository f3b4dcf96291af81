//! SaslHandshake and SaslAuthenticate.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use flotilla_client::ErrorCode;

use super::response_error::{ResponseError, write_error};
use super::{Call, Handled, Outcome};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;
use crate::session::Session;
use crate::session::sasl::{self, Expected, Mechanism};

pub(super) fn handshake(call: &Call, request: &mut Reader, response: &mut Writer) -> Handled {
    let name = request.string()?;
    let mechanism = Mechanism::ALL
        .into_iter()
        .find(|known| known.name() == name);
    let error = match mechanism {
        Some(mechanism) => {
            call.session.wait_for(Expected::First(mechanism));
            call.session
                .expects_bare_token
                .store(call.version == 0, Ordering::Release);
            KafkaError::NONE
        }
        None => KafkaError::UNSUPPORTED_SASL_MECHANISM,
    };
    response.i16(error.0);
    response.array(Mechanism::ALL.map(Mechanism::name), Writer::string);
    Ok(())
}

pub(super) fn expects_bare_token(session: &Session) -> bool {
    session.expects_bare_token.load(Ordering::Acquire)
}

/// A step of SASL after version 0 of the handshake. The response has no place for an error, so Kafka closes the connection.
pub(super) async fn take_bare_token(session: Arc<Session>, token: Bytes) -> Outcome {
    let stepped = sasl::step(&session, &token).await.and_then(|reply| {
        if !session.expects_proof() {
            session.expects_bare_token.store(false, Ordering::Release);
            session.allowance()?;
        }
        Ok(reply)
    });
    match stepped {
        Ok(reply) => {
            let mut response = Writer::default();
            reply.bytes().for_each(|byte| response.i8(byte as i8));
            Outcome::Response(response.finish())
        }
        Err(error) => {
            tracing::warn!(client = %session.address, %error, "refused the credentials of a Kafka client");
            Outcome::Close
        }
    }
}

pub(super) async fn authenticate(
    call: &Call,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let reply = match sasl::step(&call.session, &request.bytes()?).await {
        Ok(reply) => Ok(reply),
        // Clients give up after a refusal, but connect again if the connection is closed.
        Err(error) if error.code() != ErrorCode::Unauthenticated => return Err(error.into()),
        Err(error) => {
            tracing::warn!(client = %call.session.address, %error, "refused the credentials of a Kafka client");
            Err(ResponseError::new(
                KafkaError::SASL_AUTHENTICATION_FAILED,
                error.to_string(),
            ))
        }
    };
    let is_complete = reply.is_ok() && !call.session.expects_proof();
    if is_complete {
        // The connection counts from now on. If it is one too many, it is closed, and the client tries again later.
        call.session.allowance()?;
    }
    write_error(response, reply.as_ref().err());
    response.bytes(vec![reply.unwrap_or_default().into()]);
    if call.version >= 1 {
        let lifetime = call.session.login_lifetime().filter(|_| is_complete);
        response.i64(lifetime.map_or(0, |lifetime| {
            i64::try_from(lifetime.as_millis()).unwrap_or(i64::MAX)
        }));
    }
    response.end();
    Ok(())
}
