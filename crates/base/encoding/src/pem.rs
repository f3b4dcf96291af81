//! Splits PEM files (RFC 7468) with certificates and keys into blocks. The content of the blocks is not
//! decoded.
//!
//! Nothing is skipped silently: text that resembles a part of a block but is not valid is an error. Error
//! messages never contain the content of the file.

use std::borrow::Cow;

use crate::text::read_text;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";

/// One block, from `-----BEGIN LABEL-----` to `-----END LABEL-----`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PemBlock {
    /// Line number of the first line, from 1.
    pub line: usize,
    pub label: String,
    /// The text of the block, without surrounding text, in normalized form.
    pub text: String,
}

/// Why a PEM file cannot be read. The message is printed after the file name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PemError {
    #[error("it is empty")]
    Empty,
    #[error(
        "it is binary, not PEM text: convert it with `openssl x509 -inform der` or `openssl pkcs12`"
    )]
    Binary,
    #[error("line {line}: {reason}")]
    Line { line: usize, reason: &'static str },
    #[error("it contains no certificate in PEM format (-----BEGIN CERTIFICATE-----)")]
    NoCertificate,
    #[error("it contains no private key in PEM format (-----BEGIN PRIVATE KEY-----)")]
    NoKey,
}

/// Returns all certificates of a file, in order. Keys in the file are ignored.
pub fn pem_certificates(file: &[u8]) -> Result<Vec<PemBlock>, PemError> {
    let mut certificates = Vec::new();
    for mut block in blocks(file)? {
        let reason = match block.label.as_str() {
            "CERTIFICATE" => {
                certificates.push(block);
                continue;
            }
            // The label before RFC 7468.
            "X509 CERTIFICATE" | "X.509 CERTIFICATE" => {
                block.text = block.text.replace(&block.label, "CERTIFICATE");
                certificates.push(block);
                continue;
            }
            "TRUSTED CERTIFICATE" => {
                "a certificate in OpenSSL's TRUSTED format: convert it with `openssl x509 -in FILE`"
            }
            "PKCS7" | "CMS" => {
                "a bundle in PKCS #7 format: extract its certificates with `openssl pkcs7 -print_certs -in FILE`"
            }
            "CERTIFICATE REQUEST" | "NEW CERTIFICATE REQUEST" => {
                "a certificate request, not a certificate: use the certificate that the authority signed"
            }
            _ => continue,
        };
        let line = block.line;
        return Err(PemError::Line { line, reason });
    }
    if certificates.is_empty() {
        Err(PemError::NoCertificate)
    } else {
        Ok(certificates)
    }
}

/// Returns the first private key of a file.
pub fn pem_private_key(file: &[u8]) -> Result<PemBlock, PemError> {
    let mut blocks = blocks(file)?.into_iter();
    let key = blocks
        .find(|block| block.label.ends_with("PRIVATE KEY"))
        .ok_or(PemError::NoKey)?;
    let is_encrypted = key.label.starts_with("ENCRYPTED") || key.text.contains(",ENCRYPTED");
    let reason = match key.label.as_str() {
        "OPENSSH PRIVATE KEY" => "the key is in SSH format: a TLS key is required",
        _ if is_encrypted => {
            "the key is encrypted with a passphrase, which is not supported: \
             decrypt it with `openssl pkey -in FILE`"
        }
        _ => return Ok(key),
    };
    let line = key.line;
    Err(PemError::Line { line, reason })
}

fn blocks(file: &[u8]) -> Result<Vec<PemBlock>, PemError> {
    let text = match file {
        // An ASN.1 sequence with a length of more than 127 bytes.
        [0x30, 0x81..=0x84, ..] => return Err(PemError::Binary),
        // Text between blocks may be in any encoding.
        _ => read_text(file)
            .unwrap_or_else(|_| Cow::Owned(String::from_utf8_lossy(file).replace('\u{feff}', ""))),
    };
    if text.trim().is_empty() {
        return Err(PemError::Empty);
    }
    let mut blocks = Vec::new();
    let mut rest: &str = &text;
    let line_of = |rest: &str| text[..text.len() - rest.len()].matches('\n').count() + 1;
    let error = |rest: &str, reason| PemError::Line {
        line: line_of(rest),
        reason,
    };
    while let Some(at) = rest.find(BEGIN) {
        check_between(&rest[..at]).map_err(|(at, reason)| error(&rest[at..], reason))?;
        rest = &rest[at..];
        let unended = || error(rest, "the block that begins here has no matching END line");
        let (label, behind) = rest[BEGIN.len()..].split_once(DASHES).ok_or_else(unended)?;
        let (body, behind) = behind.split_once(END).ok_or_else(unended)?;
        let behind = behind.strip_prefix(label).ok_or_else(unended)?;
        let behind = behind.strip_prefix(DASHES).ok_or_else(unended)?;
        if body.contains("\\n") {
            let reason = "the file contains \\n as text: replace it with line breaks";
            return Err(error(rest, reason));
        }
        if label.contains('\n') || body.contains(BEGIN) {
            return Err(unended());
        }
        let lines = body.split(['\n', '\r']).map(str::trim);
        let lines: Vec<_> = lines.filter(|line| !line.is_empty()).collect();
        blocks.push(PemBlock {
            line: line_of(rest),
            label: label.to_owned(),
            text: format!(
                "{BEGIN}{label}{DASHES}\n{}\n{END}{label}{DASHES}\n",
                lines.join("\n")
            ),
        });
        rest = behind;
    }
    check_between(rest).map_err(|(at, reason)| error(&rest[at..], reason))?;
    Ok(blocks)
}

/// Text between blocks is a comment, unless it resembles a BEGIN or END line. Then the result is an error with
/// its byte position.
fn check_between(text: &str) -> Result<(), (usize, &'static str)> {
    let mut at = 0;
    for line in text.split_inclusive('\n') {
        let upper = line.to_ascii_uppercase();
        if upper.contains("--") && (upper.contains("BEGIN ") || upper.contains("END ")) {
            let reason = "malformed BEGIN or END line: the correct form is \
                          -----BEGIN CERTIFICATE----- and -----END CERTIFICATE-----";
            return Err((at, reason));
        }
        at += line.len();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "-----BEGIN CERTIFICATE-----\nAAAA\nBBBB\n-----END CERTIFICATE-----\n";

    fn lines(file: &str) -> Result<Vec<usize>, String> {
        let found = pem_certificates(file.as_bytes()).map_err(|error| error.to_string())?;
        assert!(found.iter().all(|block| block.text == ONE), "{found:?}");
        Ok(found.iter().map(|block| block.line).collect())
    }

    #[test]
    fn all_certificates_of_a_concatenated_file_are_read() {
        let joined = ONE.trim_end().repeat(2);
        let indented = ONE.replace('\n', "\n  ");
        let old = ONE.replace("CERT", "X509 CERT");
        let key = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n";
        assert_eq!(lines(&ONE.repeat(2)), Ok(vec![1, 5]));
        assert_eq!(lines(&joined), Ok(vec![1, 4]));
        assert_eq!(
            lines(&format!("\u{feff}{ONE}\u{feff}{ONE}")),
            Ok(vec![1, 5])
        );
        assert_eq!(lines(&ONE.replace('\n', "\r\n").repeat(2)), Ok(vec![1, 5]));
        assert_eq!(
            lines(&format!("subject=CN = a\n{indented}{old}")),
            Ok(vec![2, 6])
        );
        assert_eq!(lines(&format!("{key}{ONE}")), Ok(vec![4]));
        let utf_16: Vec<u8> = format!("\u{feff}{ONE}")
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        assert_eq!(pem_certificates(&utf_16).unwrap().len(), 1);
        let latin_1 = [b"subject=\xd6\n", ONE.as_bytes()].concat();
        assert_eq!(pem_certificates(&latin_1).unwrap()[0].line, 2);
    }

    #[test]
    fn malformed_blocks_are_reported_with_their_line() {
        for (file, expected) in [
            (
                format!("{ONE}----BEGIN CERTIFICATE-----\nAAAA\n"),
                "line 5: ",
            ),
            (
                format!("{ONE}-----begin certificate-----\nAAAA\n"),
                "line 5: ",
            ),
            (
                format!("{ONE}-----BEGIN CERTIFICATE-----\nAAAA\n"),
                "line 5: ",
            ),
            (
                format!("-----BEGIN CERTIFICATE-----\nAAAA\n{ONE}"),
                "line 1: ",
            ),
            (
                format!("{ONE}AAAA\n-----END CERTIFICATE-----\n"),
                "line 6: ",
            ),
            (
                ONE.replace("CERT", "TRUSTED CERT"),
                "line 1: a certificate in OpenSSL's",
            ),
            (ONE.replace("CERTIFICATE", "PKCS7"), "line 1: a bundle"),
            (
                ONE.replace('\n', "\\n"),
                "line 1: the file contains \\n as text",
            ),
            (" \n".to_owned(), "it is empty"),
            ("plain".to_owned(), "it contains no certificate"),
            ("0\u{82}".to_owned(), "it contains no certificate"),
        ] {
            let error = lines(&file).unwrap_err();
            assert!(error.starts_with(expected), "{file:?}: {error}");
            assert!(!error.contains("AAAA"), "{error}");
        }
        assert_eq!(pem_certificates(b"\x30\x82\x01\x00"), Err(PemError::Binary));
    }

    #[test]
    fn encrypted_and_missing_keys_have_different_errors() {
        let key = |label: &str, body: &str| {
            let file = format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----");
            pem_private_key(file.as_bytes()).map_err(|error| error.to_string())
        };
        assert_eq!(
            key("EC PRIVATE KEY", "AAAA").unwrap().label,
            "EC PRIVATE KEY"
        );
        let old = "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nAAAA";
        for (label, body, expected) in [
            (
                "ENCRYPTED PRIVATE KEY",
                "AAAA",
                "encrypted with a passphrase",
            ),
            ("RSA PRIVATE KEY", old, "encrypted with a passphrase"),
            ("OPENSSH PRIVATE KEY", "AAAA", "SSH"),
            ("CERTIFICATE", "AAAA", "no private key"),
        ] {
            let error = key(label, body).unwrap_err();
            assert!(error.contains(expected), "{label}: {error}");
        }
    }
}
