//! The steps of SASL, in which a client presents a key, a token or a password, or proves that it has one.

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
            let (reply, proven) = challenge.verify(message).map_err(scram_refused)?;
            let name = challenge.user().into();
            (
                Mechanism::Scram(challenge.mechanism()),
                Credentials::Proven(name, proven),
                reply,
            )
        }
        Expected::First(mechanism @ Mechanism::Plain) => {
            let plain = PlainMessage::read(message).ok_or_else(|| malformed(mechanism))?;
            (mechanism, plain.credentials(session).await?, String::new())
        }
        Expected::First(mechanism @ Mechanism::OAuthBearer) => {
            let token = read_bearer(message).ok_or_else(|| malformed(mechanism))?;
            (mechanism, Credentials::token(token), String::new())
        }
    };
    session.log_in(mechanism, credentials).await?;
    Ok(reply)
}

/// The message of PLAIN (RFC 4616).
struct PlainMessage<'a> {
    acts_as: &'a str,
    user: &'a str,
    password: &'a str,
}

impl<'a> PlainMessage<'a> {
    fn read(message: &'a [u8]) -> Option<Self> {
        let mut fields = std::str::from_utf8(message).ok()?.split('\0');
        Some(Self {
            acts_as: fields.next()?,
            user: fields.next()?,
            password: fields.next()?,
        })
    }

    /// The password is that of the user, or else an API key or a token, with any name.
    async fn credentials(&self, session: &Session) -> Result<Credentials, ClientError> {
        let as_token = Credentials::token(self.password);
        // Without authentication, this accepts all. It is also much cheaper than the check of a password.
        let token_error = match session.identify(&as_token).await {
            Ok(_) => return Ok(as_token),
            Err(error) => error,
        };
        let proven = match session.scram_key(self.user) {
            Ok(key) => key.check_password(self.password).await.ok(),
            Err(error) if error.code() == ErrorCode::Unauthenticated => None,
            Err(error) => return Err(error),
        };
        match proven {
            Some(key) if ["", self.user].contains(&self.acts_as) => {
                Ok(Credentials::Proven(self.user.into(), key))
            }
            Some(_) => Err(refused(
                "a user cannot act as another one: leave out the authorization id",
            )),
            None if token_error.code() != ErrorCode::Unauthenticated => Err(token_error),
            None => Err(refused(&format!(
                "wrong user or password. If the password is an API key or a token: {token_error}"
            ))),
        }
    }
}

/// The token of OAUTHBEARER (RFC 7628).
fn read_bearer(message: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(message).ok()?;
    let mut fields = text.split('\u{1}');
    let token = fields.find_map(|field| field.strip_prefix("auth=Bearer "));
    token.map(str::trim)
}

fn malformed(mechanism: Mechanism) -> ClientError {
    refused(&format!("the message does not follow {}", mechanism.name()))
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
        let plain = PlainMessage::read(b"\0billing\0secret").unwrap();
        assert_eq!([plain.user, plain.password], ["billing", "secret"]);
        let bearer = b"n,,\x01auth=Bearer ey.J.0\x01\x01";
        assert_eq!(read_bearer(bearer), Some("ey.J.0"));
        assert!(PlainMessage::read(bearer).is_none());
    }
}
