//! Names a lack of file descriptors in the status.

use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use cairn_world::real::RealClock;
use cairn_world::{Clock as _, Fault, FaultKind, FaultSource, lock};
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

/// How long a shortage is named after it was last seen. It comes and goes with the connections, and uploads avoid the disks
/// of the process for some time afterwards.
const NAMED_FOR: Duration = Duration::from_secs(15);

/// The file descriptors of this process.
#[derive(Debug, Default)]
pub struct Descriptors {
    clock: RealClock,
    /// The last shortage, and when it was seen.
    last: Mutex<Option<(Duration, Fault)>>,
}

/// It lives as long as the process, because a board does not keep its sources alive.
pub static DESCRIPTORS: LazyLock<Arc<Descriptors>> = LazyLock::new(Arc::default);

impl Descriptors {
    /// Notes the result of a check, and returns the shortage to name.
    fn note(&self, found: Option<Fault>, now: Duration) -> Option<Fault> {
        let mut last = lock(&self.last);
        if let Some(fault) = found {
            *last = Some((now, fault));
        }
        let (seen, fault) = last.as_ref()?;
        (now < *seen + NAMED_FOR).then(|| fault.clone())
    }
}

impl FaultSource for Descriptors {
    fn faults(&self) -> Vec<Fault> {
        Vec::from_iter(self.note(shortage(), self.clock.monotonic()))
    }
}

fn shortage() -> Option<Fault> {
    // A pipe needs no disk. It takes two descriptors, so one that was just closed does not hide the shortage.
    let error = std::io::pipe().err();
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let (problem, remedy) = match error.as_ref().and_then(Errno::from_io_error) {
        Some(Errno::MFILE) => (
            format!("the process has reached its limit of {limit} open files"),
            format!(
                "Raise the limit with `prlimit --pid {} --nofile={}`, and with `LimitNOFILE` in the systemd unit",
                std::process::id(),
                limit.saturating_mul(2).max(65_536)
            ),
        ),
        Some(Errno::NFILE) => (
            "the machine has reached its limit of open files".to_owned(),
            "Stop the program that holds them, or raise `fs.file-max` with sysctl".to_owned(),
        ),
        _ => return None,
    };
    Some(Fault {
        kind: FaultKind::Resource,
        part: "file descriptors".to_owned(),
        problem: format!("{problem}, so new connections and some requests fail. No data is lost"),
        remedy,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortage_is_named_for_a_while_after_its_end() {
        let descriptors = Descriptors::default();
        let fault = Some(Fault {
            kind: FaultKind::Resource,
            part: "file descriptors".to_owned(),
            problem: String::new(),
            remedy: String::new(),
        });
        assert_eq!(descriptors.note(None, Duration::ZERO), None);
        assert_eq!(descriptors.note(fault.clone(), Duration::ZERO), fault);
        assert_eq!(descriptors.note(None, NAMED_FOR / 2), fault);
        assert_eq!(descriptors.note(None, NAMED_FOR), None);
    }
}
