//! Controls one process of a cluster: it can be killed, stopped, frozen and started again.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cairn_harness::{ServerProcess, log_tail, read_log};
use rustix::process::{Pid, Signal, kill_process};

use crate::patience::{HANG_LIMIT, eventually};
use crate::server::without_settings;

/// A process of a cluster. It may be stopped at the moment.
#[derive(Debug)]
pub struct Member {
    /// Name for messages and for the log file.
    pub name: String,
    argv: Vec<String>,
    /// A command that starts the process, such as `nsenter`.
    wrapper: Vec<String>,
    log: PathBuf,
    process: Process,
}

#[derive(Debug)]
enum Process {
    /// A child of `cairn dev cluster`.
    Foreign(u32),
    /// A child of the test.
    Own(ServerProcess),
    /// The process does not run.
    Gone,
}

impl Member {
    /// Describes a process that `cairn dev cluster` has started.
    #[must_use]
    pub fn running(name: &str, argv: Vec<String>, pid: u32, log: PathBuf) -> Self {
        Self {
            name: name.to_owned(),
            argv,
            wrapper: Vec::new(),
            log,
            process: Process::Foreign(pid),
        }
    }

    /// Describes a process that was not started yet.
    #[must_use]
    pub fn not_running(name: &str, argv: Vec<String>, wrapper: Vec<String>, log: PathBuf) -> Self {
        Self {
            name: name.to_owned(),
            argv,
            wrapper,
            log,
            process: Process::Gone,
        }
    }

    /// The process id, if the process runs.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        match &self.process {
            Process::Foreign(pid) => Some(*pid),
            Process::Own(child) => Some(child.pid()),
            Process::Gone => None,
        }
    }

    /// Whether the process runs or is frozen.
    pub fn is_running(&mut self) -> bool {
        match &mut self.process {
            Process::Foreign(pid) => runs(*pid, &self.argv) || is_ending(*pid),
            Process::Own(child) => child.exited().is_none(),
            Process::Gone => false,
        }
    }

    /// Sends SIGKILL and waits for the end of the process.
    ///
    /// # Panics
    /// The process does not run, or does not end.
    pub fn kill_nine(&mut self) {
        self.signal(Signal::KILL);
        self.wait_gone(HANG_LIMIT);
    }

    /// Sends SIGTERM and waits for the end of the process.
    ///
    /// # Panics
    /// The process does not run, or does not end.
    pub fn stop(&mut self) {
        self.signal(Signal::TERM);
        self.wait_gone(HANG_LIMIT);
    }

    /// Sends SIGSTOP, which suspends the process.
    ///
    /// # Panics
    /// The process does not run.
    pub fn freeze(&mut self) {
        self.signal(Signal::STOP);
    }

    /// Sends SIGCONT, which resumes the process.
    ///
    /// # Panics
    /// The process does not run.
    pub fn thaw(&mut self) {
        self.signal(Signal::CONT);
    }

    /// Starts the process with its command line.
    ///
    /// # Panics
    /// The process runs already or cannot be started.
    pub fn start(&mut self) {
        assert!(!self.is_running(), "{} is already running", self.name);
        let mut words = self.wrapper.iter().chain(&self.argv);
        let mut command = Command::new(words.next().expect("the command line has a program"));
        command.args(words);
        without_settings(&mut command);
        let child = ServerProcess::start(&mut command, &self.log);
        self.process = Process::Own(child.unwrap_or_else(|why| panic!("{}: {why}", self.name)));
    }

    /// Kills the process if it runs.
    pub(super) fn kill_if_running(&mut self) {
        match std::mem::replace(&mut self.process, Process::Gone) {
            Process::Foreign(pid) if runs(pid, &self.argv) => {
                let _ = send(pid, Signal::KILL);
            }
            Process::Own(child) => drop(child),
            Process::Foreign(_) | Process::Gone => {}
        }
    }

    /// The whole log file.
    #[must_use]
    pub fn log(&self) -> String {
        read_log(&self.log)
    }

    /// Waits until the log file contains `text`. A running process writes its log in the background.
    ///
    /// # Panics
    /// The text does not arrive.
    pub fn wait_for_output(&self, text: &str) {
        eventually(&format!("{} logs {text}", self.name), HANG_LIMIT, || {
            let is_logged = self.log().contains(text);
            is_logged.then_some(()).ok_or_else(|| self.printed())
        });
    }

    /// The end of the log file.
    #[must_use]
    pub fn printed(&self) -> String {
        log_tail(&self.log)
    }

    /// Shortens the command line to its first words for all further starts.
    pub fn cut_command_line(&mut self, words: usize) {
        self.argv.truncate(words);
    }

    /// Adds a word to the command line for all further starts.
    ///
    /// # Panics
    /// The process runs.
    pub fn add_argument(&mut self, word: String) {
        assert!(!self.is_running(), "{} still runs", self.name);
        self.argv.push(word);
    }

    /// Changes the program of the command line for all further starts.
    ///
    /// # Panics
    /// The process runs.
    pub fn change_binary(&mut self, binary: &Path) {
        assert!(!self.is_running(), "{} still runs", self.name);
        let program = self
            .argv
            .first_mut()
            .expect("the command line has a program");
        *program = binary.display().to_string();
    }

    /// Returns the value of a command line option.
    #[must_use]
    pub fn option(&self, name: &str) -> Option<&str> {
        let mut words = self.argv.iter();
        words.find(|word| *word == name)?;
        words.next().map(String::as_str)
    }

    fn signal(&mut self, signal: Signal) {
        assert!(self.is_running(), "{} does not run", self.name);
        let pid = self.pid().expect("the process exists");
        send(pid, signal).unwrap_or_else(|why| panic!("{}: {why}", self.name));
    }

    fn wait_gone(&mut self, patience: Duration) {
        let what = format!("the end of {}", self.name);
        eventually(&what, patience, || {
            if self.is_running() {
                Err("it is still running".to_owned())
            } else {
                Ok(())
            }
        });
        self.process = Process::Gone;
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill_if_running();
    }
}

/// Whether the process with this id has this command line. The kernel may assign the id to another process
/// later.
pub(super) fn runs(pid: u32, argv: &[String]) -> bool {
    let line: Vec<u8> = argv
        .iter()
        .flat_map(|word| word.bytes().chain([0]))
        .collect();
    std::fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|have| have == line)
}

/// Whether the process has released its memory, including its command line, but not yet its files. Its ports
/// and the locks of its directories stay in use until its last thread ends.
fn is_ending(pid: u32) -> bool {
    let of_process = |name: &str| PathBuf::from(format!("/proc/{pid}/{name}"));
    let Ok(line) = std::fs::read(of_process("cmdline")) else {
        return false;
    };
    let threads = std::fs::read_dir(of_process("task")).map_or(0, Iterator::count);
    let stat = std::fs::read_to_string(of_process("stat")).unwrap_or_default();
    // The format is `7 (name) Z ...`, and the name can contain any character.
    let state = stat.rsplit(')').next().unwrap_or_default().trim_start();
    line.is_empty() && (threads > 1 || (threads == 1 && !state.starts_with(['Z', 'X'])))
}

fn send(pid: u32, signal: Signal) -> Result<(), String> {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
    let pid = pid.ok_or("no process id")?;
    kill_process(pid, signal).map_err(|why| why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sleeper(home: &Path) -> Member {
        let argv = ["/bin/sleep", "600"].map(str::to_owned).to_vec();
        Member::not_running("sleeper", argv, Vec::new(), home.join("log"))
    }

    #[test]
    fn is_killed_and_started_again() {
        let home = tempfile::tempdir().unwrap();
        let mut member = sleeper(home.path());
        assert!(!member.is_running());
        member.start();
        let first = member.pid();
        assert!(member.is_running());
        member.kill_nine();
        assert!(!member.is_running() && member.pid().is_none());
        member.start();
        assert_ne!(member.pid(), first);
        member.stop();
    }

    #[test]
    fn a_frozen_process_runs_and_can_be_killed() {
        let home = tempfile::tempdir().unwrap();
        let mut member = sleeper(home.path());
        member.start();
        member.freeze();
        assert!(member.is_running());
        member.thaw();
        member.freeze();
        member.kill_nine();
    }

    #[test]
    fn a_process_of_another_parent_is_identified_by_its_command_line() {
        let mut child = Command::new("/bin/sleep").arg("601").spawn().unwrap();
        let argv = |seconds: &str| vec!["/bin/sleep".to_owned(), seconds.to_owned()];
        let log = PathBuf::from("/dev/null");
        let mut other = Member::running("other", argv("602"), child.id(), log.clone());
        eventually("the process has another command line", HANG_LIMIT, || {
            (!other.is_running()).then_some(()).ok_or_else(String::new)
        });
        drop(other);
        assert!(
            child.try_wait().unwrap().is_none(),
            "the process with another command line was killed"
        );
        let mut same = Member::running("same", argv("601"), child.id(), log);
        // The kernel shows the new command line shortly after the start.
        eventually("it runs", HANG_LIMIT, || {
            same.is_running().then_some(()).ok_or_else(String::new)
        });
        same.kill_nine();
        child.wait().unwrap();
    }

    /// The first thread has ended, as in the middle of a kill, while another one still has open files.
    #[test]
    #[ignore = "full check: needs Python"]
    fn is_running_while_a_thread_has_open_files() {
        let program = "import ctypes, threading, time\n\
            threading.Thread(target=time.sleep, args=(600,)).start()\n\
            ctypes.CDLL(None).pthread_exit(None)";
        let argv = ["python3", "-c", program].map(str::to_owned).to_vec();
        let mut child = Command::new(&argv[0]).args(&argv[1..]).spawn().unwrap();
        let line = format!("/proc/{}/cmdline", child.id());
        let mut member = Member::running("half", argv, child.id(), PathBuf::from("/dev/null"));
        eventually("its first thread has ended", HANG_LIMIT, || {
            let shown = std::fs::read(&line).map_err(|why| why.to_string())?;
            let stat = std::fs::read_to_string(line.replace("cmdline", "stat")).unwrap();
            (shown.is_empty() && stat.contains(" Z "))
                .then_some(())
                .ok_or(stat)
        });
        assert!(member.is_running());
        member.kill_nine();
        assert!(child.try_wait().unwrap().is_some());
    }

    #[test]
    fn does_not_outlive_its_member() {
        let home = tempfile::tempdir().unwrap();
        let mut member = sleeper(home.path());
        member.start();
        let pid = member.pid().unwrap();
        drop(member);
        assert!(!Path::new(&format!("/proc/{pid}")).exists());
    }

    #[test]
    fn starts_from_another_binary() {
        let home = tempfile::tempdir().unwrap();
        let mut member = sleeper(home.path());
        member.change_binary(Path::new("/bin/echo"));
        member.start();
        eventually("it has ended", HANG_LIMIT, || {
            (!member.is_running()).then_some(()).ok_or_else(String::new)
        });
        assert_eq!(member.printed(), "600\n");
    }

    #[test]
    fn finds_an_option() {
        let argv = ["cairn", "gateway", "--listen", "127.0.0.1:1"];
        let argv = argv.map(str::to_owned).to_vec();
        let member = Member::not_running("g", argv, Vec::new(), PathBuf::new());
        assert_eq!(member.option("--listen"), Some("127.0.0.1:1"));
        assert_eq!(member.option("--token-file"), None);
    }
}
