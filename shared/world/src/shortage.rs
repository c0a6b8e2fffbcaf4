//! Errors that say that the machine lacks something for now: space, file descriptors or memory. They say nothing about
//! a disk or its data, and the same call can succeed later.

use std::fmt::Display;
use std::io;
use std::time::Duration;

use rustix::io::Errno;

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
///
/// The text decides, because `io::ErrorKind` has no kind for descriptors, and the number of an error is lost wherever a
/// library adds a path to it.
#[must_use]
pub fn is_shortage(error: &dyn Display) -> bool {
    let text = error.to_string();
    let of_the_system = SHORTAGES.into_iter().map(io::Error::from);
    let mut causes = of_the_system.chain([io::ErrorKind::StorageFull.into()]);
    causes.any(|cause| text.contains(&cause.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortage_is_recognised_inside_other_errors() {
        let wrapped = |number| format!("index: {} at a path", io::Error::from(number));
        for number in SHORTAGES {
            assert!(is_shortage(&wrapped(number)), "{number}");
        }
        for number in [Errno::IO, Errno::NOENT, Errno::ACCESS, Errno::ROFS] {
            assert!(!is_shortage(&wrapped(number)), "{number}");
        }
    }
}
