//! Formats an error and its sources in one line.

use std::error::Error;
use std::fmt;

/// An error followed by its sources, separated by colons. For log lines, and for messages to other processes,
/// which cannot receive the sources themselves.
#[derive(Clone, Copy, Debug)]
pub struct ErrorChain<'a>(pub &'a (dyn Error + 'static));

impl fmt::Display for ErrorChain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut message = self.0.to_string();
        f.write_str(&message)?;
        let mut next = self.0.source();
        while let Some(error) = next {
            let reason = error.to_string();
            // A variant that only wraps its source has the same message.
            if reason != message {
                write!(f, ": {reason}")?;
            }
            message = reason;
            next = error.source();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Layer(&'static str, Option<Box<Layer>>);

    impl fmt::Display for Layer {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(self.0)
        }
    }

    impl Error for Layer {
        fn source(&self) -> Option<&(dyn Error + 'static)> {
            self.1.as_deref().map(|layer| layer as _)
        }
    }

    #[test]
    fn error_chain_names_each_cause_once() {
        let bottom = Layer("no space left", None);
        let wrapper = Layer("no space left", Some(Box::new(bottom)));
        let top = Layer("cannot write", Some(Box::new(wrapper)));
        assert_eq!(ErrorChain(&top).to_string(), "cannot write: no space left");
    }
}
