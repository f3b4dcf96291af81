//! Decoding of the text that users supply: files as editors save them, and PEM.
//!
//! This crate does no I/O, and depends on no other crate of the workspace.

mod pem;
mod text;
mod utf16;

pub use pem::{PemBlock, PemError, pem_certificates, pem_private_key};
pub use text::{NotText, UTF_8_MARK, read_text};
pub use utf16::Utf16Decoder;
