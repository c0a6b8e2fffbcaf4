//! Knows what a read of a key may return.
//!
//! A key has one request at a time. But an attempt without a clear response can take effect at any later time, for
//! example when a frozen server continues. So unlike [`cairn_tests::oracle`], a read does not rule such an attempt out.

use cairn_tests::content::Piece;

/// The content of a key, or `None` if it does not exist.
pub(crate) type Value = Option<Piece>;

/// Why a read is wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Misread {
    /// The key does not exist, although a write was acknowledged.
    Lost,
    /// The key has an earlier content.
    Stale,
    /// Nobody has written these bytes.
    WrongBytes,
}

/// The history of one key.
#[derive(Debug, Default)]
pub(crate) struct Register {
    current: Value,
    /// One entry for each attempt that may still take effect.
    pending: Vec<Value>,
    written: Vec<Piece>,
}

impl Register {
    /// Records an attempt that the store has acknowledged.
    pub(crate) fn acknowledge(&mut self, value: Value) {
        self.written.extend(value);
        self.current = value;
    }

    /// Records an attempt whose outcome is unknown.
    pub(crate) fn doubt(&mut self, value: Value) {
        self.written.extend(value);
        self.pending.push(value);
    }

    /// Checks the body of a read, which is `None` for status 404.
    pub(crate) fn observe(&mut self, body: Option<&[u8]>) -> Result<(), Misread> {
        let fits = |value: &Value| match (value, body) {
            (None, None) => true,
            (Some(piece), Some(body)) => piece.length == body.len() && piece.bytes() == body,
            (None, Some(_)) | (Some(_), None) => false,
        };
        if fits(&self.current) {
            return Ok(());
        }
        if let Some(late) = self.pending.iter().position(fits) {
            self.current = self.pending.swap_remove(late);
            return Ok(());
        }
        Err(match body {
            None => Misread::Lost,
            Some(_) if self.written.iter().any(|old| fits(&Some(*old))) => Misread::Stale,
            Some(_) => Misread::WrongBytes,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn piece(seed: u64) -> Piece {
        Piece { seed, length: 20 }
    }

    fn read(register: &mut Register, seed: u64) -> Result<(), Misread> {
        register.observe(Some(&piece(seed).bytes()))
    }

    #[test]
    fn lost_stale_and_wrong_contents_are_told_apart() {
        let mut register = Register::default();
        assert_eq!(register.observe(None), Ok(()));
        register.acknowledge(Some(piece(1)));
        register.acknowledge(Some(piece(2)));
        assert_eq!(read(&mut register, 2), Ok(()));
        assert_eq!(read(&mut register, 1), Err(Misread::Stale));
        assert_eq!(read(&mut register, 3), Err(Misread::WrongBytes));
        assert_eq!(register.observe(None), Err(Misread::Lost));
        register.acknowledge(None);
        assert_eq!(read(&mut register, 2), Err(Misread::Stale));
    }

    #[test]
    fn an_unanswered_attempt_takes_effect_at_any_time_but_only_once() {
        let mut register = Register::default();
        register.doubt(Some(piece(1)));
        register.acknowledge(Some(piece(2)));
        assert_eq!(read(&mut register, 2), Ok(()));
        assert_eq!(read(&mut register, 1), Ok(()));
        assert_eq!(read(&mut register, 2), Err(Misread::Stale));
        register.acknowledge(Some(piece(3)));
        assert_eq!(read(&mut register, 1), Err(Misread::Stale));
    }
}
