//! The steps of SASL, in which a client presents a key or a token, or proves that it has a key.

use flotilla_client::{ApiError, ClientError, ErrorCode};
use flotilla_identity::{ScramChallenge, ScramError, ScramMechanism, ScramRequest};

use crate::session::{Credentials, Session};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mechanism {
    Plain,
    OAuthBearer,
    Scram(ScramMechanism),
}

/// The message that a connection waits for.
#[derive(Debug, Default)]
pub(crate) enum Expected {
    #[default]
    Handshake,
    First(Mechanism),
    Proof(Box<ScramChallenge>),
}

impl Mechanism {
    pub(crate) const ALL: [Self; 4] = [
        Self::Plain,
        Self::Scram(ScramMechanism::Sha256),
        Self::Scram(ScramMechanism::Sha512),
        Self::OAuthBearer,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::OAuthBearer => "OAUTHBEARER",
            Self::Scram(mechanism) => mechanism.name(),
        }
    }
}

/// Takes the next message of the client, and returns that of the node. After an error, the client must begin again.
pub(crate) async fn step(session: &Session, message: &[u8]) -> Result<String, ClientError> {
    let (mechanism, credentials, reply) = match session.wait_for(Expected::Handshake) {
        Expected::Handshake => return Err(refused("SaslHandshake must come first")),
        Expected::First(Mechanism::Scram(mechanism)) => {
            let request = ScramRequest::parse(message).map_err(scram_refused)?;
            let key = session.scram_key(request.user())?;
            let challenge = request.challenge(mechanism, key).map_err(scram_refused)?;
            let reply = challenge.message().to_owned();
            session.wait_for(Expected::Proof(Box::new(challenge)));
            return Ok(reply);
        }
        Expected::Proof(challenge) => {
            let reply = challenge.verify(message).map_err(scram_refused)?;
            let name = challenge.user().into();
            (
                Mechanism::Scram(challenge.mechanism()),
                Credentials::Proven(name, challenge.key()),
                reply,
            )
        }
        Expected::First(mechanism) => {
            let token = read_token(mechanism, message).ok_or_else(|| {
                refused(&format!("the message does not follow {}", mechanism.name()))
            })?;
            (mechanism, Credentials::token(token), String::new())
        }
    };
    session.log_in(mechanism, credentials).await?;
    Ok(reply)
}

/// The key or the token: the password of PLAIN (RFC 4616), or what OAUTHBEARER has after `Bearer` (RFC 7628).
fn read_token(mechanism: Mechanism, message: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(message).ok()?;
    if mechanism == Mechanism::Plain {
        return text.split('\0').nth(2);
    }
    let mut fields = text.split('\u{1}');
    let token = fields.find_map(|field| field.strip_prefix("auth=Bearer "));
    token.map(str::trim)
}

fn scram_refused(error: ScramError) -> ClientError {
    refused(&error.to_string())
}

fn refused(message: &str) -> ClientError {
    ApiError::new(ErrorCode::Unauthenticated, message).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_found_in_both_mechanisms() {
        assert_eq!(
            read_token(Mechanism::Plain, b"\0billing\0secret"),
            Some("secret")
        );
        let bearer = b"n,,\x01auth=Bearer ey.J.0\x01\x01";
        assert_eq!(read_token(Mechanism::OAuthBearer, bearer), Some("ey.J.0"));
        assert_eq!(read_token(Mechanism::Plain, bearer), None);
    }
}
