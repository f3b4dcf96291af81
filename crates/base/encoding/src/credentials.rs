//! URLs in error messages.

const HIDDEN: &str = "********";

/// A refused value as an error may show it: if it resembles a URL, without its login and its query.
///
/// The value is not parsed as a URL, because it is invalid, and a password can contain any delimiter.
pub fn without_credentials(value: &str) -> String {
    let start = value.find("://").map_or(0, |at| at + "://".len());
    let (scheme, rest) = value.split_at(start);
    let login = rest.rsplit_once('@');
    let login = login.filter(|(login, _)| start > 0 || login.contains(':'));
    match login {
        // The @ can also be a part of a token in the query.
        Some((login, _)) if login.contains('?') => format!("{scheme}{HIDDEN}"),
        Some((_, address)) => format!("{scheme}{HIDDEN}@{}", without_query(address)),
        None if start > 0 => format!("{scheme}{}", without_query(rest)),
        None => value.to_owned(),
    }
}

fn without_query(address: &str) -> String {
    match address.split_once('?') {
        Some((path, _)) => format!("{path}?{HIDDEN}"),
        None => address.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn login_and_query_are_hidden() {
        for (value, expected) in [
            ("https://app:a/b@c@host/x", "https://********@host/x"),
            ("https://app:a?b@host/x", "https://********"),
            ("app:a@host", "********@host"),
            ("ftp://host/x?token=a", "ftp://host/x?********"),
            ("ann@example.com?", "ann@example.com?"),
        ] {
            assert_eq!(without_credentials(value), expected);
        }
    }
}
