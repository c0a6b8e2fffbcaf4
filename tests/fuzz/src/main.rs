//! The program that libFuzzer drives. `cargo xtask fuzz` sets these variables:
//!
//! - `CAIRN_FUZZ` names the subject.
//! - `CAIRN_FUZZ_VALID` is the number of seconds for which only accepted inputs are kept and mutated further. Otherwise the
//!   many ways to be refused crowd out the inputs that reach the code behind the checks.
//! - `CAIRN_FUZZ_SEEDS` names a folder. The program writes the seeds and a dictionary of each subject there, and ends.

#![no_main]

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_fuzz::{SUBJECTS, Subject, Verdict};
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use libfuzzer_sys::Corpus;

/// The time for one input.
const TIME_MAX: Duration = Duration::from_millis(500);
/// A busy machine can delay any input, so only an input that is slow this many times is a finding.
const ATTEMPTS: usize = 3;
const REPORT_EVERY: u64 = 1_000;
/// Numbers at the limits of the integer types, in decimal and in binary.
const EXTREMES: [&[u8]; 6] = [
    b"4294967296",
    b"9223372036854775807",
    b"18446744073709551615",
    &[0xff; 4],
    &[0xff; 8],
    &[0; 8],
];

static SUBJECT: LazyLock<&Subject> = LazyLock::new(|| {
    let name = std::env::var("CAIRN_FUZZ").unwrap_or_default();
    let subject = SUBJECTS.iter().find(|subject| subject.name == name);
    subject.expect("CAIRN_FUZZ names a subject")
});
static CLOCK: LazyLock<RealClock> = LazyLock::new(RealClock::new);
static VALID_UNTIL: LazyLock<Duration> = LazyLock::new(|| {
    let seconds = std::env::var("CAIRN_FUZZ_VALID").unwrap_or_default();
    CLOCK.monotonic() + Duration::from_secs(seconds.parse().unwrap_or(0))
});
static INPUTS: AtomicU64 = AtomicU64::new(0);
static ACCEPTED: AtomicU64 = AtomicU64::new(0);

libfuzzer_sys::fuzz_target!(init: write_seeds_if_asked(), |input: &[u8]| -> Corpus {
    let verdict = run_in_time(input);
    count(verdict);
    if verdict == Verdict::Refused && CLOCK.monotonic() < *VALID_UNTIL {
        Corpus::Reject
    } else {
        Corpus::Keep
    }
});

fn run_in_time(input: &[u8]) -> Verdict {
    for _ in 0..ATTEMPTS {
        let start = CLOCK.monotonic();
        let verdict = SUBJECT.run(input);
        if CLOCK.monotonic() - start <= TIME_MAX {
            return verdict;
        }
    }
    panic!("an input of {} bytes takes over {TIME_MAX:?}", input.len());
}

/// libFuzzer ends the process without a hook, so the counts are printed regularly.
fn count(verdict: Verdict) {
    ACCEPTED.fetch_add(u64::from(verdict == Verdict::Accepted), Ordering::Relaxed);
    let inputs = INPUTS.fetch_add(1, Ordering::Relaxed) + 1;
    if inputs.is_power_of_two() || inputs.is_multiple_of(REPORT_EVERY) {
        let percent = 100.0 * ACCEPTED.load(Ordering::Relaxed) as f64 / inputs as f64;
        drop(writeln!(io::stdout(), "accepted: {percent:.1}"));
    }
}

fn write_seeds_if_asked() {
    let Some(folder) = std::env::var_os("CAIRN_FUZZ_SEEDS") else {
        return;
    };
    for subject in SUBJECTS {
        write_seeds(subject, &Path::new(&folder).join(subject.name))
            .expect("the seeds can be written");
    }
    std::process::exit(0);
}

/// The dictionary has the words of the seeds.
fn write_seeds(subject: &Subject, folder: &Path) -> io::Result<()> {
    std::fs::create_dir_all(folder.join("inputs"))?;
    let seeds = (subject.seeds)();
    let mut words = BTreeSet::from(EXTREMES);
    for (number, seed) in seeds.iter().enumerate() {
        std::fs::write(folder.join(format!("inputs/{number}")), seed)?;
        let all = seed.split(|byte| !byte.is_ascii_alphabetic() && *byte != b'-');
        words.extend(all.filter(|word| (3..=48).contains(&word.len())));
    }
    let line = |word: &[u8]| {
        let escaped: String = word.iter().map(|byte| format!("\\x{byte:02x}")).collect();
        format!("\"{escaped}\"\n")
    };
    let dictionary: String = words.into_iter().map(line).collect();
    std::fs::write(folder.join("dictionary"), dictionary)
}
