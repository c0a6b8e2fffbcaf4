//! Counts the instructions, system calls and allocations of requests, with a server under callgrind.
//!
//! The counts must not depend on the machine:
//!
//! | Cause | Remedy |
//! |---|---|
//! | Requests share commits and wake-ups | One client sends a fixed number of requests. |
//! | Periodic work grows with the duration | `stopped_clock.c` stops the clocks of the server. |
//! | Limits and threads follow the machine | The server gets one CPU and a fixed amount of memory. |
//! | Code is chosen by the processor | valgrind presents the same processor on every x86-64 machine with AVX2. |
//! | Caches are cold, or a flush interferes | Each count is the lowest of several batches. |
//! | Threads wait more or less often | Waits and wake-ups are counted apart from other system calls. |

use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use cairn_harness::scratch::{ScratchFolder, output_of};

use super::built::Built;
use super::deployment::{Deployment, cairn};
use super::layout::Layout;
use super::running::{Running, measure};
use crate::subprocess::on_path;

const LAYOUT: Layout = Layout::SixDirectories;
const MEMORY: &str = "2GiB";
const BATCHES: usize = 3;
const STOP_FILE: &str = "stop";
/// The functions through which Rust calls the global allocator.
const ALLOCATORS: [&str; 3] = [
    "__rustc::__rust_alloc",
    "__rustc::__rust_alloc_zeroed",
    "__rustc::__rust_realloc",
];
/// The function that applies metadata commands, one at a time. It limits how many cores small writes can use.
const APPLY: &str = "cairn_metadata::raft::stores::Stores::apply";
const WAITS: [&str; 3] = ["futex", "epoll_", "sched_yield"];

/// The arguments of `cairn bench`, and the number of requests in a batch.
type Load = (&'static str, u32);

/// Reads come first, so that they find the same store whichever loads are selected.
const LOADS: [(&str, Load); 8] = [
    ("head", ("head --size 4KiB --objects 100", 200)),
    ("get-4KiB", ("get --size 4KiB --objects 100", 200)),
    ("list-100", ("list --size 4KiB --objects 100", 20)),
    (
        "range-64KiB",
        ("range --size 4MiB --range-size 64KiB --objects 2", 50),
    ),
    ("get-4MiB", ("get --size 4MiB --objects 2", 12)),
    ("put-4KiB", ("put --size 4KiB", 30)),
    ("put-128KiB", ("put --size 128KiB", 12)),
    ("put-4MiB", ("put --size 4MiB", 2)),
];

/// The cost of one request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::test) struct Counts {
    pub(in crate::test) instructions: f64,
    /// System calls other than waits.
    pub(in crate::test) system_calls: f64,
    /// System calls with which threads wait or wake each other.
    pub(in crate::test) waits: f64,
    /// It is zero for a program without symbols.
    pub(in crate::test) allocations: f64,
    /// The instructions inside [`APPLY`]. It is zero for a program without symbols.
    pub(in crate::test) apply: f64,
}

impl Counts {
    fn lowest(self, other: Self) -> Self {
        Self {
            instructions: self.instructions.min(other.instructions),
            system_calls: self.system_calls.min(other.system_calls),
            waits: self.waits.min(other.waits),
            allocations: self.allocations.min(other.allocations),
            apply: self.apply.min(other.apply),
        }
    }

    /// Reads a profile of callgrind and valgrind's log of system calls.
    fn parse(profile: &str, calls: &str, requests: u32) -> Option<Self> {
        let summary = profile
            .lines()
            .find_map(|line| line.strip_prefix("summary: "))?;
        let instructions: f64 = summary.trim().parse().ok()?;
        let names = calls.lines().filter_map(|line| {
            let (_, call) = line.strip_prefix("SYSCALL[")?.split_once(") ")?;
            // A call that blocks has a second line with its result.
            call.split([' ', '(']).next().filter(|name| *name != "...")
        });
        let (waits, others): (Vec<&str>, Vec<&str>) =
            names.partition(|name| WAITS.iter().any(|wait| name.contains(wait)));
        let requests = f64::from(requests);
        Some(Self {
            instructions: instructions / requests,
            system_calls: others.len() as f64 / requests,
            waits: waits.len() as f64 / requests,
            allocations: allocations(profile) / requests,
            apply: instructions_inside(profile, APPLY) / requests,
        })
    }
}

/// Sums the calls into the allocator. A line `fn=` names the caller, `cfn=` the callee, and `calls=` their number.
fn allocations(profile: &str) -> f64 {
    let (mut caller, mut callee, mut sum) = ("", "", 0.0);
    for line in profile.lines() {
        match line.split_once('=') {
            Some(("fn", name)) => caller = name,
            // A name with an apostrophe is a level of recursion.
            Some(("cfn", name)) => callee = name.split('\'').next().unwrap_or(name),
            Some(("calls", calls))
                if ALLOCATORS.contains(&callee) && !caller.starts_with("__rustc::") =>
            {
                let count = calls
                    .split(' ')
                    .next()
                    .and_then(|count| count.parse::<f64>().ok());
                sum += count.unwrap_or_default();
            }
            _ => {}
        }
    }
    sum
}

/// Sums the instructions of all calls of a function. They end the second line after `cfn=`.
fn instructions_inside(profile: &str, function: &str) -> f64 {
    let callee = format!("\ncfn={function}\n");
    let cost = |call: &str| call.lines().nth(1)?.rsplit(' ').next()?.parse::<f64>().ok();
    profile.split(&callee).skip(1).filter_map(cost).sum()
}

/// Returns why this machine cannot count.
pub(in crate::test) fn obstacle() -> Option<String> {
    let mut tools = ["valgrind", "vgdb", "cc", "taskset", "chrt", "curl"].into_iter();
    let missing = tools.find(|tool| on_path(tool).is_none())?;
    Some(format!("{missing} is missing"))
}

/// Returns the counts of each selected load.
pub(in crate::test) fn count(
    built: &Built,
    program: &Path,
) -> Result<Vec<(&'static str, Counts)>, String> {
    let loads = built.select(&LOADS)?;
    let mut server = Server::start(program)?;
    let send = |store: &Running, (arguments, requests): Load| {
        let arguments = format!("{arguments} --clients 1 --requests {requests}");
        match measure(&mut store.bench(&built.generator, &arguments))? {
            measured if measured.failed + measured.slow_down == 0 => Ok(()),
            _ => Err(format!("a request of `{arguments}` did not succeed")),
        }
    };
    // This creates the objects and fills the caches.
    for (_, load) in &loads {
        send(&server.store, *load)?;
    }
    server.begin_counting()?;
    let mut all = Vec::new();
    for (name, load) in loads {
        let mut batches = Vec::new();
        for _ in 0..BATCHES {
            send(&server.store, load)?;
            batches.push(server.take_counts(load.1)?);
        }
        all.extend(
            batches
                .into_iter()
                .reduce(Counts::lowest)
                .map(|counts| (name, counts)),
        );
    }
    Ok(all)
}

/// A server under callgrind.
struct Server {
    store: Running,
    /// The log of system calls, from the first call that is not counted yet.
    calls: File,
    dumps: u32,
    folder: ScratchFolder,
}

impl Server {
    fn start(program: &Path) -> Result<Self, String> {
        let folder = ScratchFolder::new()?;
        let path = |name: &str| folder.path().join(name);
        let told = |why: std::io::Error| format!("{}: {why}", folder.path().display());
        std::fs::write(
            path("stopped_clock.c"),
            include_str!("callgrind/stopped_clock.c"),
        )
        .map_err(told)?;
        let mut compile = folder.isolate(Command::new("cc"));
        compile.arg(format!("-DSTOP_FILE={:?}", path(STOP_FILE)));
        compile
            .args("-shared -fPIC -O2 -pthread stopped_clock.c -o stopped_clock.so -ldl".split(' '));
        output_of(&mut compile)?;
        let script = path("server.sh");
        std::fs::write(&script, include_str!("callgrind/server.sh")).map_err(told)?;
        std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o700)).map_err(told)?;
        std::os::unix::fs::symlink(program, path("cairn")).map_err(told)?;

        let mut deployment = Deployment::new(LAYOUT, false)?;
        cairn::start(&mut deployment, &script, LAYOUT.coding(), Some(MEMORY))?;
        let calls = File::open(path("calls")).map_err(told)?;
        Ok(Self {
            store: Running::deployed(deployment),
            calls,
            dumps: 0,
            folder,
        })
    }

    fn begin_counting(&mut self) -> Result<(), String> {
        let stop = self.folder.path().join(STOP_FILE);
        std::fs::write(&stop, "").map_err(|why| format!("{}: {why}", stop.display()))?;
        self.control(&["instrumentation", "on"])?;
        self.new_calls().map(drop)
    }

    /// Returns the counts since the last call, divided by the number of requests.
    fn take_counts(&mut self, requests: u32) -> Result<Counts, String> {
        let calls = self.new_calls()?;
        self.control(&["dump"])?;
        self.dumps += 1;
        let path = self.folder.path().join(format!("profile.{}", self.dumps));
        let profile =
            std::fs::read_to_string(&path).map_err(|why| format!("{}: {why}", path.display()))?;
        // vgdb interrupts the calls in which threads wait, and the threads repeat them.
        self.new_calls()?;
        Counts::parse(&profile, &calls, requests)
            .ok_or_else(|| "callgrind has written no summary".to_owned())
    }

    fn new_calls(&mut self) -> Result<String, String> {
        let mut calls = Vec::new();
        self.calls
            .read_to_end(&mut calls)
            .map_err(|why| format!("valgrind's log: {why}"))?;
        Ok(String::from_utf8_lossy(&calls).into_owned())
    }

    fn control(&self, words: &[&str]) -> Result<(), String> {
        let mut vgdb = self.folder.isolate(Command::new("vgdb"));
        vgdb.arg(format!(
            "--vgdb-prefix={}/vgdb",
            self.folder.path().display()
        ));
        output_of(vgdb.arg(format!("--pid={}", self.store.pids)).args(words)).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_of_valgrind_is_counted_per_request() {
        let profile = "summary: 1000\nfn=get\ncfn=__rustc::__rust_alloc\ncalls=6 0\n0 50\ncfn=mi_free\ncalls=6 0\n\
            cfn=__rustc::__rust_realloc'2\ncalls=2 0\nfn=__rustc::__rust_realloc\ncfn=__rustc::__rust_alloc\ncalls=2 0\n\
            cfn=cairn_metadata::raft::stores::Stores::apply\ncalls=2 0\n0 80\n0 7\n";
        let calls = "SYSCALL[7,2](45) sys_recvfrom ( 9, 0x5, 8192 ) --> [async] ... \n\
            SYSCALL[7,2](45) ... [async] --> Success(0x190) \n\
            SYSCALL[7,2](3) sys_close ( 9 )[sync] --> Success(0x0) \n\
            SYSCALL[7,3](202) sys_futex ( 0x6, 128, 1 ) --> [async] ... \n";
        let expected = Counts {
            instructions: 500.0,
            system_calls: 1.0,
            waits: 0.5,
            allocations: 4.0,
            apply: 40.0,
        };
        assert_eq!(Counts::parse(profile, calls, 2), Some(expected));
        assert_eq!(Counts::parse("", calls, 2), None);
    }
}
