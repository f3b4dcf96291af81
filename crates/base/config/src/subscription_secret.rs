//! Secrets in the configuration of subscriptions.

use std::fmt;

/// Variables with secrets begin with this, so that a subscription cannot send others to its endpoint.
const VARIABLE_PREFIX: &str = "FLOTILLA_SECRET_";
/// Prefix of encrypted secrets.
const SEALED_PREFIX: &str = "sealed:";
/// Stands for an encrypted secret.
const HIDDEN: &str = "********";
const PEM: &str = "-----BEGIN ";

/// A secret, or where the nodes find it. Its text contains the secret, but debug output does not.
#[derive(Clone, PartialEq, Eq)]
pub enum SubscriptionSecret {
    /// `file:NAME`: a file in the directory `secrets.directory`.
    File(String),
    /// `env:FLOTILLA_SECRET_NAME`: an environment variable.
    Variable(String),
    /// The secret itself. The cluster encrypts it before it is stored.
    Plain(String),
    /// The encrypted secret. Only nodes get it.
    Sealed(String),
    /// `********`: the secret that is stored already.
    Hidden,
}

impl SubscriptionSecret {
    /// Reads a secret that is a single word, such as `whsec_...`. Without colons, a secret cannot be confused with a
    /// misspelled reference.
    pub fn parse(text: &str) -> Option<Self> {
        Self::read(text, |text| {
            let is_fit = |c: char| !c.is_whitespace() && !c.is_control() && !matches!(c, ':' | ',');
            text.chars().all(is_fit) && !text.starts_with("${")
        })
    }

    /// Like [`parse`](Self::parse), for a secret that can have spaces, such as a password.
    pub(crate) fn parse_phrase(text: &str) -> Option<Self> {
        Self::read(text, |text| {
            let is_fit = |c: char| !c.is_control() && !matches!(c, ':' | ',');
            text.chars().all(is_fit) && !text.starts_with("${")
        })
    }

    /// Reads certificates or a key in PEM format.
    pub fn parse_pem(text: &str) -> Option<Self> {
        Self::read(text, |text| text.contains(PEM))
    }

    fn read(text: &str, is_secret: impl Fn(&str) -> bool) -> Option<Self> {
        let text = text.trim();
        if text == HIDDEN {
            return Some(Self::Hidden);
        }
        if text.starts_with(SEALED_PREFIX) {
            return Some(Self::Sealed(text.to_owned()));
        }
        let name_after = |prefix: &str| {
            let name = text.strip_prefix(prefix)?;
            let is_fit = !name.is_empty() && !name.contains([',', '\n', '\r', '\0']);
            is_fit.then(|| name.to_owned())
        };
        if let Some(name) = name_after("file:") {
            return Some(Self::File(name));
        }
        let variable = name_after("env:").filter(|name| name.starts_with(VARIABLE_PREFIX));
        if let Some(name) = variable.filter(|name| !name.contains('=')) {
            return Some(Self::Variable(name));
        }
        (!text.is_empty() && is_secret(text)).then(|| Self::Plain(text.to_owned()))
    }
}

impl fmt::Display for SubscriptionSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(name) => write!(f, "file:{name}"),
            Self::Variable(name) => write!(f, "env:{name}"),
            Self::Plain(text) | Self::Sealed(text) => f.write_str(text),
            Self::Hidden => f.write_str(HIDDEN),
        }
    }
}

impl fmt::Debug for SubscriptionSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain(_) | Self::Sealed(_) => f.write_str(HIDDEN),
            Self::File(_) | Self::Variable(_) | Self::Hidden => write!(f, "{self}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_distinguished_from_references() {
        let parse = SubscriptionSecret::parse;
        let plain = |text: &str| Some(SubscriptionSecret::Plain(text.to_owned()));
        for text in [
            "whsec_c2VjcmV0",
            "whsec_a+/b==",
            "eyJhbGciOi.e30.x-_",
            "p~ss!",
        ] {
            assert_eq!(parse(text), plain(text));
            assert_eq!(parse(&format!(" {text}\n")), plain(text));
            assert!(!format!("{:?}", parse(text)).contains(text));
        }
        for text in ["file:/etc/flotilla/secret", "env:FLOTILLA_SECRET_HOOK"] {
            let reference = parse(text).unwrap();
            assert_eq!(reference.to_string(), text);
            assert!(!matches!(reference, SubscriptionSecret::Plain(_)));
        }
        for misspelled in [
            "",
            "file:",
            "File:hook",
            "flie:hook",
            "env:FLOTILLA_SECRET_A=B",
            "env:HOME",
            "vault:x",
            "${file:hook}",
            "${HOOK}",
            "two words",
        ] {
            assert_eq!(parse(misspelled), None, "{misspelled}");
        }
    }

    #[test]
    fn certificates_can_have_text_around_them() {
        let text =
            "friendlyName: a b\n-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----";
        let plain = Some(SubscriptionSecret::Plain(text.to_owned()));
        assert_eq!(SubscriptionSecret::parse_pem(text), plain);
        assert_eq!(SubscriptionSecret::parse_pem("client.pem"), None);
    }
}
