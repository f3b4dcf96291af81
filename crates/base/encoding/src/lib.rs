//! Decoding of the text that users supply: files as editors save them, and PEM. Also the form in which such text is
//! safe to show.
//!
//! This crate does no I/O, and depends on no other crate of the workspace.

mod credentials;
mod fence;
mod pem;
mod text;
mod utf16;
mod visible;

pub use credentials::without_credentials;
pub use fence::without_fence;
pub use pem::{PemBlock, PemError, pem_certificates, pem_private_key};
pub use text::{NotText, UTF_8_MARK, read_text};
pub use utf16::Utf16Decoder;
pub use visible::{visible_bytes, visible_line, visible_text};
