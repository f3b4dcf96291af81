//! The client's messages in PLAIN (RFC 4616) and SCRAM (RFC 5802).

use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Fewer would make the password easy to guess from the proof, and more would take seconds.
const ITERATIONS: RangeInclusive<u32> = 4_096..=1_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mechanism {
    Plain,
    ScramSha256,
    ScramSha512,
}

pub(super) struct Login {
    pub(super) mechanism: Mechanism,
    pub(super) user: String,
    pub(super) password: String,
}

/// One exchange of SCRAM.
pub(super) struct Scram<'a> {
    login: &'a Login,
    nonce: String,
}

/// The client's second message, and the response that proves that the broker knows the password.
pub(super) struct Proof {
    pub(super) message: String,
    pub(super) expected_response: String,
}

impl Mechanism {
    pub(super) fn named(name: &str) -> Option<Self> {
        let mut all = [Self::Plain, Self::ScramSha256, Self::ScramSha512].into_iter();
        all.find(|mechanism| mechanism.name().eq_ignore_ascii_case(name))
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
        }
    }
}

impl Login {
    pub(super) fn plain_message(&self) -> String {
        format!("\0{}\0{}", self.user, self.password)
    }
}

impl<'a> Scram<'a> {
    pub(super) fn new(login: &'a Login) -> Self {
        Self {
            login,
            nonce: format!("{:032x}", rand::random::<u128>()),
        }
    }

    pub(super) fn first_message(&self) -> String {
        format!("n,,{}", self.introduction())
    }

    /// `None` if the challenge is invalid.
    pub(super) fn prove(&self, challenge: &str) -> Option<Proof> {
        let attribute = |name| {
            challenge
                .split(',')
                .find_map(|part| part.strip_prefix(name))
        };
        let nonce = attribute("r=").filter(|nonce| nonce.starts_with(&self.nonce))?;
        let salt = STANDARD.decode(attribute("s=")?).ok()?;
        let iterations: NonZeroU32 = attribute("i=")?.parse().ok()?;
        if !ITERATIONS.contains(&iterations.get()) {
            return None;
        }
        let (signing, deriving) = if self.login.mechanism == Mechanism::ScramSha512 {
            (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512)
        } else {
            (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256)
        };
        let sign =
            |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(signing, key), text.as_bytes());
        let mut salted = vec![0; signing.digest_algorithm().output_len()];
        pbkdf2::derive(
            deriving,
            iterations,
            &salt,
            self.login.password.as_bytes(),
            &mut salted,
        );

        let unproven = format!("c=biws,r={nonce}");
        let transcript = format!("{},{challenge},{unproven}", self.introduction());
        let client_key = sign(&salted, "Client Key");
        let stored_key = digest::digest(signing.digest_algorithm(), client_key.as_ref());
        let signature = sign(stored_key.as_ref(), &transcript);
        let pairs = client_key.as_ref().iter().zip(signature.as_ref());
        let proof: Vec<u8> = pairs.map(|(key, signature)| key ^ signature).collect();
        let server_signature = sign(sign(&salted, "Server Key").as_ref(), &transcript);
        Some(Proof {
            message: format!("{unproven},p={}", STANDARD.encode(proof)),
            expected_response: format!("v={}", STANDARD.encode(server_signature)),
        })
    }

    fn introduction(&self) -> String {
        let user = self.login.user.replace('=', "=3D").replace(',', "=2C");
        format!("n={user},r={}", self.nonce)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn challenge_must_continue_the_nonce_and_have_a_sane_cost() {
        let login = Login {
            mechanism: Mechanism::ScramSha256,
            user: "a=b,c".to_owned(),
            password: "secret".to_owned(),
        };
        let scram = Scram::new(&login);
        assert!(scram.first_message().starts_with("n,,n=a=3Db=2Cc,r="));
        let is_accepted = |nonce: &str, iterations: u32| {
            scram
                .prove(&format!("r={nonce}x,s=c2FsdA==,i={iterations}"))
                .is_some()
        };
        assert!(is_accepted(&scram.nonce, 4_096));
        assert!(!is_accepted("other", 4_096));
        assert!(!is_accepted(&scram.nonce, 1));
        assert!(!is_accepted(&scram.nonce, u32::MAX));
    }
}
