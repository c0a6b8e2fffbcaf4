//! Secret access keys.

use std::fmt;
use std::sync::Arc;

use zeroize::Zeroizing;

/// A secret access key. Its memory is wiped when the last clone is dropped, and `Debug` never shows it.
#[derive(Clone)]
pub struct SecretKey {
    text: Arc<Zeroizing<String>>,
    accepts_any_signature: bool,
}

impl SecretKey {
    /// Wraps a secret access key.
    #[must_use]
    pub fn new(secret: impl Into<String>) -> Self {
        Self {
            text: Arc::new(Zeroizing::new(secret.into())),
            accepts_any_signature: false,
        }
    }

    /// Stands for a secret that only the client knows. Only `cairn dev server --accept-any-key` has such keys.
    #[must_use]
    pub fn accepting_any_signature(self) -> Self {
        Self {
            accepts_any_signature: true,
            ..self
        }
    }

    /// Whether signatures are not checked.
    #[must_use]
    pub fn accepts_any_signature(&self) -> bool {
        self.accepts_any_signature
    }

    /// Returns the secret, to compute or check a signature.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretKey(..)")
    }
}
