//! Names a lack of file descriptors in the status.

use std::sync::{Arc, LazyLock};

use cairn_world::{Fault, FaultKind, FaultSource};
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

/// The file descriptors of this process.
#[derive(Debug)]
pub(crate) struct Descriptors;

/// It lives as long as the process, because a board does not keep its sources alive.
pub(crate) static DESCRIPTORS: LazyLock<Arc<Descriptors>> = LazyLock::new(|| Arc::new(Descriptors));

impl FaultSource for Descriptors {
    fn faults(&self) -> Vec<Fault> {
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
            _ => return Vec::new(),
        };
        vec![Fault {
            kind: FaultKind::Resource,
            part: "file descriptors".to_owned(),
            problem: format!(
                "{problem}, so new connections and some requests fail. No data is lost"
            ),
            remedy,
        }]
    }
}
