//! The server's side of SASL SCRAM (RFC 5802, RFC 7677), with an API key or the password of a user.
//!
//! ```text
//!   client-first ──► ScramRequest::parse ── challenge ──► server-first
//!   client-final ──► ScramChallenge::verify ────────────► server-final
//! ```
//!
//! The key itself is neither sent nor stored. There is no channel binding, as in Kafka.

use std::fmt;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use aws_lc_rs::{constant_time, digest, hmac, pbkdf2, rand};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_compute::Share;
use zeroize::Zeroizing;

use crate::{ApiKey, ApiKeyId};

/// The minimum that clients accept. More would add nothing to the 256 random bits of a key.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4_096).expect("invariant: it is not zero");
/// What Kafka accepts for the password of a user.
const USER_ITERATIONS: RangeInclusive<u32> = 4_096..=16_384;
const SALT_BYTES: RangeInclusive<usize> = 1..=256;
const NONCE_BYTES: usize = 18;
/// The first message is kept until the second one arrives.
const MESSAGE_BYTES_MAX: usize = 4 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScramMechanism {
    Sha256,
    Sha512,
}

/// What a server stores to check an API key or a user with SCRAM. It is not sufficient to authenticate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScramKey {
    /// At most one for each mechanism and secret. Those of one mechanism have the same salt.
    verifiers: Vec<ScramVerifier>,
}

/// Checks one password with one mechanism.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramVerifier {
    mechanism: ScramMechanism,
    iterations: u32,
    salt: Box<[u8]>,
    /// `StoredKey`, followed by `ServerKey`.
    digests: Box<[u8]>,
}

/// The first message of a client.
#[derive(Debug)]
pub struct ScramRequest {
    header: String,
    /// The message without its header.
    bare: String,
    user: String,
    nonce: String,
}

/// An exchange that waits for the proof of the client.
#[derive(Debug)]
pub struct ScramChallenge {
    request: ScramRequest,
    verifier: ScramVerifier,
    /// For the old secret of a key during an overlap.
    old_verifier: Option<ScramVerifier>,
    nonce: String,
    message: String,
}

/// Why a client is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScramError {
    #[error("the message does not follow SCRAM (RFC 5802)")]
    Malformed,
    #[error("SCRAM with channel binding is not supported")]
    ChannelBinding,
    #[error(
        "the password is wrong: it is not the API key of this name, or the password of this user"
    )]
    WrongPassword,
    #[error("the user has no password for this mechanism")]
    OtherMechanism,
    #[error(
        "a password needs 4096 to 16384 iterations, a salt of 1 to 256 bytes, and the hash of its mechanism"
    )]
    Unacceptable,
}

impl ScramMechanism {
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// The name in SASL.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// The number in Kafka's protocol. Passwords are stored under it.
    pub const fn number(self) -> u8 {
        match self {
            Self::Sha256 => 1,
            Self::Sha512 => 2,
        }
    }

    pub fn with_number(number: u32) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|one| u32::from(one.number()) == number)
    }

    const fn hash_bytes(self) -> usize {
        match self {
            Self::Sha256 => 32,
            Self::Sha512 => 64,
        }
    }

    fn hash(self, bytes: &[u8]) -> digest::Digest {
        digest::digest(self.hmac().digest_algorithm(), bytes)
    }

    fn sign(self, key: &[u8], message: &[u8]) -> hmac::Tag {
        hmac::sign(&hmac::Key::new(self.hmac(), key), message)
    }

    const fn hmac(self) -> hmac::Algorithm {
        match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }

    /// `StoredKey`, followed by `ServerKey`.
    fn derive(self, password: &[u8], salt: &[u8], iterations: NonZeroU32) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Self::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let mut salted = Zeroizing::new(vec![0; self.hash_bytes()]);
        pbkdf2::derive(algorithm, iterations, salt, password, &mut salted);
        self.digests(&salted)
    }

    /// The same from a `SaltedPassword`.
    fn digests(self, salted: &[u8]) -> Vec<u8> {
        let stored_key = self.hash(self.sign(salted, b"Client Key").as_ref());
        let server_key = self.sign(salted, b"Server Key");
        [stored_key.as_ref(), server_key.as_ref()].concat()
    }
}

impl ScramKey {
    pub const DIGESTS_BYTES: usize = 2 * 32 + 2 * 64;

    pub fn of(key: &ApiKey) -> Self {
        let id = key.id();
        let derive = |mechanism: ScramMechanism| {
            mechanism.derive(key.reveal().as_bytes(), id.as_str().as_bytes(), ITERATIONS)
        };
        let digests = ScramMechanism::ALL.map(derive).concat();
        Self::from_parts(&id, &digests).expect("invariant: digests have fixed lengths")
    }

    /// For an API key, whose id is the salt. `None` if these are not the [`digests`](Self::digests) of a key.
    pub fn from_parts(id: &ApiKeyId, digests: &[u8]) -> Option<Self> {
        if digests.len() != Self::DIGESTS_BYTES {
            return None;
        }
        let (short, long) = digests.split_at(2 * ScramMechanism::Sha256.hash_bytes());
        let parts = ScramMechanism::ALL.into_iter().zip([short, long]);
        let verifiers = parts.map(|(mechanism, digests)| ScramVerifier {
            mechanism,
            iterations: ITERATIONS.get(),
            salt: id.as_str().as_bytes().into(),
            digests: digests.into(),
        });
        Some(Self::of_user(verifiers.collect()))
    }

    pub fn of_user(verifiers: Vec<ScramVerifier>) -> Self {
        Self { verifiers }
    }

    /// Also accepts the old secret of the same API key.
    #[must_use]
    pub fn with_old_secret(mut self, old: Self) -> Self {
        self.verifiers.extend(old.verifiers);
        self
    }

    /// The bytes to store beside the id of an API key.
    pub fn digests(&self) -> Vec<u8> {
        let verifiers = self.verifiers.iter();
        verifiers
            .flat_map(|one| one.digests.iter().copied())
            .collect()
    }

    pub fn verifiers(&self) -> &[ScramVerifier] {
        &self.verifiers
    }

    /// The part of the key that this password proves, for a client that sends it with PLAIN.
    ///
    /// # Errors
    ///
    /// The password is wrong.
    pub async fn check_password(self, password: &str) -> Result<Self, ScramError> {
        let password = Zeroizing::new(password.as_bytes().to_vec());
        let find = move || {
            self.verifiers
                .into_iter()
                .find(|verifier| verifier.accepts(&password))
        };
        match flotilla_compute::run(&Share::for_purpose("passwords"), find).await {
            Ok(Some(verifier)) => Ok(Self::of_user(vec![verifier])),
            // A panic is in the log.
            Ok(None) | Err(_) => Err(ScramError::WrongPassword),
        }
    }

    /// Whether this key still has all that a client has proved.
    pub fn includes(&self, proven: &Self) -> bool {
        let mut verifiers = proven.verifiers.iter();
        !proven.verifiers.is_empty() && verifiers.all(|one| self.verifiers.contains(one))
    }
}

impl ScramVerifier {
    /// From what Kafka's tools send: they never send the password itself.
    ///
    /// # Errors
    ///
    /// The number of iterations or a length is out of range.
    pub fn new(
        mechanism: ScramMechanism,
        iterations: u32,
        salt: &[u8],
        salted_password: &[u8],
    ) -> Result<Self, ScramError> {
        if !USER_ITERATIONS.contains(&iterations)
            || !SALT_BYTES.contains(&salt.len())
            || salted_password.len() != mechanism.hash_bytes()
        {
            return Err(ScramError::Unacceptable);
        }
        Ok(Self {
            mechanism,
            iterations,
            salt: salt.into(),
            digests: mechanism.digests(salted_password).into(),
        })
    }

    /// The bytes to store. Their layout must never change.
    pub fn to_bytes(&self) -> Vec<u8> {
        [
            &self.iterations.to_be_bytes()[..],
            &self.digests[..],
            &self.salt[..],
        ]
        .concat()
    }

    /// Reads the output of [`to_bytes`](Self::to_bytes).
    pub fn from_bytes(mechanism: ScramMechanism, bytes: &[u8]) -> Option<Self> {
        let (iterations, rest) = bytes.split_first_chunk::<4>()?;
        let (digests, salt) = rest.split_at_checked(2 * mechanism.hash_bytes())?;
        Some(Self {
            mechanism,
            iterations: u32::from_be_bytes(*iterations),
            salt: salt.into(),
            digests: digests.into(),
        })
    }

    pub const fn mechanism(&self) -> ScramMechanism {
        self.mechanism
    }

    pub const fn iterations(&self) -> u32 {
        self.iterations
    }

    fn accepts(&self, password: &[u8]) -> bool {
        NonZeroU32::new(self.iterations).is_some_and(|iterations| {
            let digests = self.mechanism.derive(password, &self.salt, iterations);
            constant_time::verify_slices_are_equal(&digests, &self.digests).is_ok()
        })
    }
}

impl fmt::Debug for ScramVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}(hidden)", self.mechanism.name())
    }
}

impl ScramRequest {
    /// # Errors
    ///
    /// The message is malformed, or asks for something that is not supported.
    pub fn parse(message: &[u8]) -> Result<Self, ScramError> {
        let text = read_text(message)?;
        if text.starts_with("p=") {
            return Err(ScramError::ChannelBinding);
        }
        Self::read(text).ok_or(ScramError::Malformed)
    }

    fn read(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, ',');
        let (binding, acts_as, bare) = (parts.next()?, parts.next()?, parts.next()?);
        let mut fields = bare.split(',');
        let user = fields.next()?.strip_prefix("n=")?;
        let nonce = fields.next()?.strip_prefix("r=")?;
        let is_itself = acts_as.is_empty() || acts_as.strip_prefix("a=") == Some(user);
        (matches!(binding, "n" | "y") && is_itself && !nonce.is_empty()).then(|| Self {
            header: format!("{binding},{acts_as},"),
            bare: bare.to_owned(),
            user: user.replace("=2C", ",").replace("=3D", "="),
            nonce: nonce.to_owned(),
        })
    }

    pub fn user(&self) -> &str {
        &self.user
    }

    /// # Errors
    ///
    /// The key has nothing for this mechanism.
    ///
    /// # Panics
    ///
    /// Panics if the operating system provides no random numbers.
    pub fn challenge(
        self,
        mechanism: ScramMechanism,
        key: ScramKey,
    ) -> Result<ScramChallenge, ScramError> {
        let mut verifiers = key
            .verifiers
            .into_iter()
            .filter(|verifier| verifier.mechanism == mechanism);
        let verifier = verifiers.next().ok_or(ScramError::OtherMechanism)?;
        let mut random = [0; NONCE_BYTES];
        rand::fill(&mut random).expect("the system has randomness to give");
        let nonce = format!("{}{}", self.nonce, STANDARD.encode(random));
        let (salt, iterations) = (STANDARD.encode(&verifier.salt), verifier.iterations);
        Ok(ScramChallenge {
            request: self,
            verifier,
            old_verifier: verifiers.next(),
            message: format!("r={nonce},s={salt},i={iterations}"),
            nonce,
        })
    }
}

impl ScramChallenge {
    /// The first message of the server.
    pub fn message(&self) -> &str {
        &self.message
    }

    pub fn user(&self) -> &str {
        self.request.user()
    }

    pub const fn mechanism(&self) -> ScramMechanism {
        self.verifier.mechanism
    }

    /// Checks the second message of the client. Returns the last message of the server, and the part of the key that the
    /// client has proved.
    ///
    /// # Errors
    ///
    /// The message is malformed or belongs to another exchange, or the client does not have the key.
    pub fn verify(&self, message: &[u8]) -> Result<(String, ScramKey), ScramError> {
        let (signed, proof) = self
            .read(read_text(message)?)
            .ok_or(ScramError::Malformed)?;
        let exchanged = format!("{},{},{signed}", self.request.bare, self.message);
        let mechanism = self.mechanism();
        for verifier in std::iter::once(&self.verifier).chain(&self.old_verifier) {
            let (stored_key, server_key) = verifier.digests.split_at(mechanism.hash_bytes());
            let signature = mechanism.sign(stored_key, exchanged.as_bytes());
            let pairs = proof.iter().zip(signature.as_ref());
            let client_key = Zeroizing::new(pairs.map(|(a, b)| a ^ b).collect::<Vec<_>>());
            let shown = mechanism.hash(&client_key);
            if constant_time::verify_slices_are_equal(shown.as_ref(), stored_key).is_ok() {
                let own = mechanism.sign(server_key, exchanged.as_bytes());
                let proven = ScramKey::of_user(vec![verifier.clone()]);
                return Ok((format!("v={}", STANDARD.encode(own)), proven));
            }
        }
        Err(ScramError::WrongPassword)
    }

    /// The message without its proof, and the proof.
    fn read<'a>(&self, text: &'a str) -> Option<(&'a str, Vec<u8>)> {
        let (signed, proof) = text.rsplit_once(",p=")?;
        let mut fields = signed.split(',');
        let header = STANDARD.decode(fields.next()?.strip_prefix("c=")?).ok()?;
        let nonce = fields.next()?.strip_prefix("r=")?;
        // Older versions of librdkafka repeat their own nonce before the whole one.
        let belongs = header == self.request.header.as_bytes() && nonce.ends_with(&self.nonce);
        belongs.then_some((signed, STANDARD.decode(proof).ok()?))
    }
}

fn read_text(message: &[u8]) -> Result<&str, ScramError> {
    let text = std::str::from_utf8(message).ok();
    let text = text.filter(|text| text.len() <= MESSAGE_BYTES_MAX);
    text.ok_or(ScramError::Malformed)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NONCE: &str = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const SALT: &str = "W22ZaJ0SNY7soEsUEjb6gQ==";
    const PROOF: &str = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";

    /// The example in section 3 of RFC 7677.
    fn example(password: &str) -> ScramChallenge {
        let salt = STANDARD.decode(SALT).unwrap();
        let mechanism = ScramMechanism::Sha256;
        ScramChallenge {
            request: ScramRequest::parse(b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO").unwrap(),
            verifier: ScramVerifier {
                mechanism,
                iterations: 4_096,
                digests: mechanism
                    .derive(password.as_bytes(), &salt, ITERATIONS)
                    .into(),
                salt: salt.into(),
            },
            old_verifier: None,
            nonce: NONCE.to_owned(),
            message: format!("r={NONCE},s={SALT},i=4096"),
        }
    }

    #[test]
    fn the_example_of_the_standard_is_accepted_only_with_its_password() {
        let message = format!("c=biws,r={NONCE},p={PROOF}");
        assert_eq!(
            example("pencil").verify(message.as_bytes()).unwrap().0,
            "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
        );
        let refused = example("pen").verify(message.as_bytes());
        assert_eq!(refused, Err(ScramError::WrongPassword));
        let without_proof = format!("c=biws,r={NONCE},p=");
        let refused = example("pencil").verify(without_proof.as_bytes());
        assert_eq!(refused, Err(ScramError::WrongPassword));
    }

    #[test]
    fn either_secret_is_accepted_and_only_that_one_is_proved() {
        let key = |password: &str| ScramKey::of_user(vec![example(password).verifier]);
        let message = format!("c=biws,r={NONCE},p={PROOF}");
        for (new, old) in [("pen", "pencil"), ("pencil", "pen")] {
            let both = key(new).with_old_secret(key(old));
            let mut challenge = example(new)
                .request
                .challenge(ScramMechanism::Sha256, both)
                .unwrap();
            challenge.nonce = example(new).nonce;
            challenge.message = example(new).message;
            let (reply, proven) = challenge.verify(message.as_bytes()).unwrap();
            assert_eq!(reply, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
            assert!(key("pencil").includes(&proven));
            assert!(!key("pen").includes(&proven));
        }
    }

    #[test]
    fn proof_of_another_exchange_is_refused() {
        let first = example("pencil");
        let key = ScramKey::of_user(vec![first.verifier.clone()]);
        let other = first
            .request
            .challenge(ScramMechanism::Sha256, key)
            .unwrap();
        let recorded = format!("c=biws,r={NONCE},p={PROOF}");
        assert_eq!(
            other.verify(recorded.as_bytes()),
            Err(ScramError::Malformed)
        );
        let adapted = format!("c=biws,r={},p={PROOF}", other.nonce);
        assert_eq!(
            other.verify(adapted.as_bytes()),
            Err(ScramError::WrongPassword)
        );
    }

    #[test]
    fn impersonation_and_channel_binding_are_refused() {
        let parse = |text: &str| ScramRequest::parse(text.as_bytes()).map(|request| request.user);
        assert_eq!(parse("n,a=shop,n=shop,r=1,more=2").unwrap(), "shop");
        assert_eq!(parse("n,a=admin,n=shop,r=1"), Err(ScramError::Malformed));
        assert_eq!(
            parse("p=tls-unique,,n=shop,r=1"),
            Err(ScramError::ChannelBinding)
        );
    }

    proptest! {
        #[test]
        fn verifiers_round_trip(salt in "[a-z]{1,256}", iterations in 4_096_u32..=16_384) {
            let mechanism = ScramMechanism::Sha512;
            let verifier = ScramVerifier::new(mechanism, iterations, salt.as_bytes(), &[7; 64]).unwrap();
            prop_assert_eq!(ScramVerifier::from_bytes(mechanism, &verifier.to_bytes()), Some(verifier));
        }

        #[test]
        fn arbitrary_first_messages_cause_no_panic(message in "[nyparé=,]{0,24}") {
            let _ = ScramRequest::parse(message.as_bytes());
        }
    }
}
