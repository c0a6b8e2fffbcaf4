//! Errors that say that the machine lacks something for now: space, file descriptors or memory. They say nothing about
//! a disk or its data, and the same call can succeed later.

use std::error::Error;
use std::time::Duration;

use crate::{Errno, errno_of};

/// The pause before a call that met a shortage is repeated.
pub const SHORTAGE_PAUSE: Duration = Duration::from_millis(100);

const SHORTAGES: [Errno; 5] = [
    Errno::NOSPC,
    Errno::DQUOT,
    Errno::MFILE,
    Errno::NFILE,
    Errno::NOMEM,
];

/// Whether a shortage has caused an error. A sync that fails has lost data even then, and must not be repeated.
#[must_use]
pub fn is_shortage(error: &(dyn Error + 'static)) -> bool {
    errno_of(error).is_some_and(|number| SHORTAGES.contains(&number))
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;
    use crate::ErrorMessage;

    #[test]
    fn a_shortage_is_recognised_inside_other_errors() {
        let wrapped = |number| {
            io::Error::other(ErrorMessage::caused_by(
                &io::Error::from(number),
                "reworded".to_owned(),
            ))
        };
        let text = io::Error::from(Errno::MFILE).to_string();
        assert!(
            !is_shortage(&io::Error::other(text.clone()))
                && is_shortage(&ErrorMessage::parse(text))
        );
        for number in SHORTAGES {
            assert!(is_shortage(&wrapped(number)), "{number}");
        }
        for number in [Errno::IO, Errno::NOENT, Errno::ACCESS, Errno::ROFS] {
            assert!(!is_shortage(&wrapped(number)), "{number}");
        }
    }
}
