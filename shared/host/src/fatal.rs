//! The error that ends a command or a process.

use std::io;

/// An error that ends the process. Its text is a sentence for the operator.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub struct Fatal {
    text: String,
    code: Option<String>,
    source: Option<Box<dyn std::error::Error + Send + Sync>>,
}

impl Fatal {
    /// An error with this text.
    pub fn from_text(text: String) -> Self {
        Self {
            text,
            code: None,
            source: None,
        }
    }

    /// Like [`Fatal::new`], for a caller that decides by the cause.
    pub fn caused_by(
        what: impl std::fmt::Display,
        cause: impl std::error::Error + Send + Sync + 'static,
    ) -> Self {
        let described = Self::new(what, &cause);
        Self {
            source: Some(Box::new(cause)),
            ..described
        }
    }

    /// The refusal of a server.
    pub fn refused(code: impl std::fmt::Display, message: impl std::fmt::Display) -> Self {
        Self {
            code: Some(code.to_string()),
            ..Self::new(code, message)
        }
    }

    /// The error code, if a server has refused a request.
    pub fn code(&self) -> Option<&str> {
        self.code.as_deref()
    }

    /// Whether a server has refused a request with this error code.
    #[must_use]
    pub fn has_code(&self, code: &str) -> bool {
        self.code() == Some(code)
    }

    /// The message of a server that has refused a request with this error code.
    pub fn refusal_message(&self, code: &str) -> Option<&str> {
        let message = self.text.get(code.len() + ": ".len()..);
        message.filter(|_| self.has_code(code))
    }

    /// An error that names what failed and why.
    pub fn new(what: impl std::fmt::Display, why: impl std::fmt::Display) -> Self {
        Self::from_text(with_sandbox_advice(format!("{what}: {why}")))
    }
}

/// Adds the likely cause to a message that ends with `EROFS` under systemd, whose sandbox makes a healthy disk look
/// read-only. This concerns every path that a service writes: data, SSDs and logs.
fn with_sandbox_advice(mut message: String) -> String {
    let read_only = io::Error::from(rustix::io::Errno::ROFS).to_string();
    if message.ends_with(&read_only) && std::env::var_os("INVOCATION_ID").is_some() {
        message.push_str(
            ". If the path is writable outside this systemd service, add its parent directory to ReadWritePaths= with `systemctl edit`",
        );
    }
    message
}
