//! The subjects of `cargo xtask fuzz`. Each passes any bytes to some parsers of the product, and panics if a rule is broken.
//!
//! ```text
//!   input ── repair checksums, signatures and encryption ── the product's parsers ── assertions ──> Verdict
//! ```
//!
//! The repairs follow the specifications of the formats and share no code with the product's readers. The test of this
//! crate fails if a seed is refused, so a change of a format cannot leave a subject stuck at a checksum.

mod arguments;
mod backups;
mod chunks;
mod forms;
mod input;
mod journal;
mod metadata_backups;
mod minio;
mod patches;
mod policies;
mod request;
mod rpc;
mod segments;
mod signatures;
mod tls_records;
mod xml;

use std::sync::LazyLock;

use tokio::runtime::{Builder, Runtime};

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;

/// What the parsers have made of an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The input has passed all checks of a parser.
    Accepted,
    /// The input is invalid.
    Refused,
}

impl Verdict {
    fn accepted_if(condition: bool) -> Self {
        if condition {
            Self::Accepted
        } else {
            Self::Refused
        }
    }
}

/// Parsers that are fuzzed together.
#[derive(Debug)]
pub struct Subject {
    /// The name on the command line.
    pub name: &'static str,
    /// Returns inputs that are accepted.
    pub seeds: fn() -> Vec<Vec<u8>>,
    check: fn(&[u8]) -> Verdict,
    /// The bytes that the check may hold for any input, including its own copies.
    memory_base: u64,
    /// The further bytes for each byte of the input.
    memory_per_byte: u64,
}

macro_rules! subjects {
    ($($module:ident $base:expr, $per_byte:expr;)*) => {
        /// All subjects.
        pub const SUBJECTS: &[Subject] = &[$(Subject {
            name: stringify!($module),
            seeds: $module::seeds,
            check: $module::check,
            memory_base: $base,
            memory_per_byte: $per_byte,
        }),*];
    };
}

subjects! {
    signatures 128 * KIB, 128;
    chunks 128 * KIB, 16;
    forms MIB, 128;
    xml 128 * KIB, 128;
    policies 256 * KIB, 512;
    arguments 4 * KIB, 16;
    patches 2 * MIB, 16;
    rpc 256 * KIB, 512;
    journal 8 * MIB, 64;
    segments 8 * MIB, 64;
    backups 40 * MIB, 256;
    minio MIB, 256;
}

impl Subject {
    /// Checks one input.
    ///
    /// # Panics
    /// If a parser panics, breaks a rule of the subject, or holds too much memory on the calling thread.
    #[must_use]
    pub fn run(&self, input: &[u8]) -> Verdict {
        let mut verdict = Verdict::Refused;
        let used = allocation_counter::measure(|| verdict = (self.check)(input)).bytes_max;
        let allowed = self.memory_base + self.memory_per_byte * input.len() as u64;
        assert!(
            used <= allowed,
            "an input of {} bytes has taken {used} bytes of memory, and {allowed} are allowed",
            input.len()
        );
        verdict
    }
}

/// Runs the calls of a subject that reads real files.
fn block_on<T>(calls: impl Future<Output = T>) -> T {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
        let mut builder = Builder::new_current_thread();
        builder.enable_time().build().expect("a runtime")
    });
    RUNTIME.block_on(calls)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_seed_is_accepted_and_breaks_no_rule() {
        for subject in SUBJECTS {
            let seeds = (subject.seeds)();
            assert!(!seeds.is_empty(), "{}", subject.name);
            for (number, seed) in seeds.iter().enumerate() {
                let name = subject.name;
                assert_eq!(subject.run(seed), Verdict::Accepted, "{name} {number}");
            }
        }
    }
}
