//! Finds passwords in URLs and connection strings, even in those that are written incorrectly.

use percent_encoding::percent_decode_str;

/// The parts of a URL after its scheme, as they are written.
pub(crate) struct UrlParts<'a> {
    pub(crate) user: &'a str,
    pub(crate) password: &'a str,
    /// Both have commas if there are several hosts.
    pub(crate) host: String,
    pub(crate) port: String,
    pub(crate) database: &'a str,
    pub(crate) parameters: &'a str,
}

impl<'a> UrlParts<'a> {
    pub(crate) fn split(rest: &'a str) -> Self {
        let (address, parameters) = rest.split_once('?').unwrap_or((rest, ""));
        let (server, database) = address.split_once('/').unwrap_or((address, ""));
        let (login, server) = server.rsplit_once('@').unwrap_or(("", server));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let servers = server.split(',').map(|server| {
            let (host, port) = match server.rsplit_once(':') {
                Some((host, port)) if !port.ends_with(']') => (host, port),
                _ => (server, ""),
            };
            (host.trim_start_matches('[').trim_end_matches(']'), port)
        });
        let (hosts, mut ports): (Vec<_>, Vec<_>) = servers.unzip();
        if ports.iter().all(|port| port.is_empty()) {
            ports.clear();
        }
        Self {
            user,
            password,
            host: hosts.join(","),
            port: ports.join(","),
            database,
            parameters,
        }
    }

    fn may_have_password(&self) -> bool {
        !self.password.is_empty() || self.has_split_password()
    }

    /// Whether a `/` or `?` in the password has ended the login early, so that the password is in the other parts.
    fn has_split_password(&self) -> bool {
        let mut names = self
            .parameters
            .split('&')
            .filter_map(|parameter| parameter.split('=').next());
        let is_in_name = names.any(|name| name.contains('@'));
        let is_before_path = |text: &str| {
            text.split_once('@')
                .is_some_and(|(_, rest)| rest.contains('/'))
        };
        let has_later_at = self.database.contains('@') || self.parameters.contains('@');
        is_in_name
            || is_before_path(self.database)
            || (has_later_at && !self.has_valid_port())
            || (self.database.is_empty() && is_before_path(self.parameters))
            || (self.database.contains('@') && self.user.is_empty() && !self.port.is_empty())
    }

    pub(crate) fn has_valid_port(&self) -> bool {
        let is_valid = |port: &str| decoded(port).parse::<u16>().is_ok_and(|port| port > 0);
        let mut ports = self.port.split(',');
        ports.all(|port| port.is_empty() || is_valid(port))
    }

    /// Why the parts cannot be used. Any of them may be a password, so the message has none.
    pub(crate) fn error(&self) -> Option<&'static str> {
        if self.has_split_password() {
            Some(
                "the password seems to contain `/` or `?`: write `/` as %2F, `?` as %3F and `@` as %40, or set database.password",
            )
        } else if !self.has_valid_port() {
            Some(
                "the port is not a number from 1 to 65535; the form is `postgres://user:password@host:5432/name`",
            )
        } else if contains_password(self.database) || contains_password(&self.host) {
            Some("parameters must follow a `?`, with `&` between them")
        } else {
            None
        }
    }
}

/// Whether the text has a URL with a password, or a part such as `password=…`.
pub(crate) fn contains_password(text: &str) -> bool {
    let url = text.split_once("://");
    let is_in_login = url.is_some_and(|(_, rest)| UrlParts::split(rest).may_have_password());
    let mut assignments = text.split('=').zip(text.split('=').skip(1));
    is_in_login
        || assignments.any(|(before, after)| {
            let mut names = before.trim_end().rsplit(['?', '&', ';', ',', ' ', '/']);
            let has_value = !after.is_empty() && !after.starts_with(['&', ';']);
            has_value && names.next().is_some_and(names_secret)
        })
}

/// Whether a name of a property or a parameter stands for a secret, even if it is misspelt.
pub(crate) fn names_secret(name: &str) -> bool {
    const PASSWORD: &str = "password";
    const ENDS: [&str; 14] = [
        "accesskey",
        "accountkey",
        "apikey",
        "credential",
        "credentials",
        "keystorekey",
        "passphrase",
        "passwd",
        "privatekey",
        "pwd",
        "secret",
        "secretkey",
        "token",
        "userinfo",
    ];
    let name = decoded(name).to_lowercase();
    let words: Vec<_> = name
        .split(|character: char| !character.is_alphabetic())
        .collect();
    let is_misspelt = |word: &&str| {
        let word = word.trim_start_matches("ssl").trim_start_matches("db");
        word.len().abs_diff(PASSWORD.len()) <= 2 && strsim::osa_distance(word, PASSWORD) <= 2
    };
    let letters = words.concat();
    letters.contains(PASSWORD)
        || ENDS.iter().any(|end| letters.ends_with(end))
        || matches!(words.last(), Some(&("pass" | "pw")))
        || words.iter().any(is_misspelt)
}

/// Replaces `%40` with `@`, and so on.
pub(crate) fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}
