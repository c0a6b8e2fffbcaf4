//! Runs one `cairn server` process with directories of its own.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use cairn_compat_suite::{Call, Client, Signing};
use cairn_harness::{ServerProcess, log_tail, read_log};
use rustix::process::Signal;
use tempfile::TempDir;

use crate::binary;
use crate::patience::{HANG_LIMIT, eventually};

/// Access key of all test servers.
pub const ACCESS_KEY: &str = "cairntestaccess";
/// Secret key of all test servers.
pub const SECRET_KEY: &str = "cairn-test-secret-0123456789";

/// Time limit for a command that describes a failed test, as a number of ticks.
const SHOW_TRIES: u32 = 500;
const TICK: Duration = Duration::from_millis(20);

/// Reserves a port for TCP and UDP. No other test gets it before this process has ended.
///
/// # Panics
/// There is no such port.
#[must_use]
pub fn free_port() -> u16 {
    cairn_harness::ports::reserve().expect("a port is free")
}

/// Directories and settings of a server. Several processes can use them one after the other.
#[derive(Debug)]
pub struct Site {
    /// Data directories in the order of the command line.
    pub directories: Vec<PathBuf>,
    /// Additional arguments of `cairn server`.
    pub arguments: Vec<String>,
    /// Whether the environment of the server contains the credentials.
    pub credentials_given: bool,
    /// A command that starts the server, such as strace.
    pub wrapper: Vec<String>,
    /// The binary of the server, if it is not the one under test.
    pub program: Option<PathBuf>,
    /// The address of the S3 port. By default each start takes a free port on loopback.
    pub listen: Option<String>,
    /// File for the output of the server.
    log: PathBuf,
    /// The temporary folder. It is deleted with the site.
    _home: TempDir,
}

impl Site {
    /// Creates the directories `disk0`, `disk1`, … in a temporary folder.
    ///
    /// # Panics
    /// They cannot be created.
    #[must_use]
    pub fn new(directories: usize) -> Self {
        let home = tempfile::Builder::new()
            .prefix("cairn-test-")
            .tempdir()
            .expect("the temporary directory is created");
        let directories: Vec<PathBuf> = (0..directories)
            .map(|disk| home.path().join(format!("disk{disk}")))
            .collect();
        for directory in &directories {
            std::fs::create_dir(directory).expect("the directory exists");
        }
        Self::at(home, directories)
    }

    /// Uses one existing directory.
    ///
    /// # Panics
    /// The temporary folder cannot be created.
    #[must_use]
    pub fn on(directory: &Path) -> Self {
        let home = tempfile::Builder::new()
            .prefix("cairn-test-")
            .tempdir()
            .expect("the temporary directory is created");
        Self::at(home, vec![directory.to_owned()])
    }

    fn at(home: TempDir, directories: Vec<PathBuf>) -> Self {
        let log = home.path().join("server.log");
        Self {
            directories,
            arguments: Vec::new(),
            credentials_given: true,
            wrapper: Vec::new(),
            program: None,
            listen: None,
            log,
            _home: home,
        }
    }

    /// The temporary folder, which tests may use for their files.
    #[must_use]
    pub fn home(&self) -> &Path {
        self._home.path()
    }

    /// Gives the next servers these variables, each as `NAME=VALUE`, in the place of a wrapper.
    pub fn set_variables(&mut self, variables: &[&str]) {
        let words = ["env"].iter().chain(variables);
        self.wrapper = words.map(|word| (*word).to_owned()).collect();
    }

    /// The output of all servers of this site.
    #[must_use]
    pub fn printed(&self) -> String {
        read_log(&self.log)
    }

    /// Discards the output of earlier servers.
    ///
    /// # Panics
    /// The file with the output cannot be written.
    pub fn clear_output(&self) {
        File::create(&self.log).expect("the log file is writable");
    }

    /// Waits until the output contains `text`, and returns all of it. A running server writes its output in the background,
    /// so a line can arrive after the response that it describes.
    ///
    /// # Panics
    /// The text does not arrive.
    pub fn wait_for_output(&self, text: &str) -> String {
        eventually(text, HANG_LIMIT, || match self.printed() {
            printed if printed.contains(text) => Ok(printed),
            printed => Err(printed),
        })
    }

    /// Starts a server and waits until it is ready.
    ///
    /// # Panics
    /// It does not become ready. The message contains its output.
    #[must_use]
    pub fn start(&self) -> Server<'_> {
        let mut server = self.launch();
        server.wait_ready();
        server
    }

    /// Starts a server that must end by itself with the message `why`.
    ///
    /// # Panics
    /// It keeps running or prints another message.
    pub fn refuses(&self, why: &str) {
        let before = self.printed().len();
        assert!(!self.launch().wait_exit().success());
        let printed = self.printed();
        let said = printed.get(before..).unwrap_or(&printed);
        assert!(said.contains(why), "{said}");
    }

    /// Starts a server without waiting for it.
    ///
    /// # Panics
    /// The process cannot be started.
    #[must_use]
    pub fn launch(&self) -> Server<'_> {
        let listen = self
            .listen
            .clone()
            .unwrap_or_else(|| format!("127.0.0.1:{}", free_port()));
        let mut line: Vec<std::ffi::OsString> =
            self.wrapper.iter().map(std::ffi::OsString::from).collect();
        let server = self.program.as_ref().unwrap_or_else(|| binary::cairn());
        line.push(server.into());
        let (program, leading) = line.split_first().expect("the command line has a program");
        let mut command = Command::new(program);
        command.args(leading).arg("server").args(&self.directories);
        command.args(["--listen", &listen]).args(&self.arguments);
        without_settings(&mut command);
        if self.credentials_given {
            give_credentials(&mut command);
        }
        let process = ServerProcess::start(&mut command, &self.log).expect("the server starts");
        let (endpoint, client) = self.reach(&listen);
        Server {
            site: self,
            process: Some(process),
            endpoint,
            client,
        }
    }
}

impl Site {
    /// The certificate that clients must trust, if the servers use HTTPS.
    #[must_use]
    pub fn certificate(&self) -> Option<PathBuf> {
        let mut arguments = self.arguments.iter();
        while let Some(argument) = arguments.next() {
            match argument.as_str() {
                "--tls-cert" => return arguments.next().map(PathBuf::from),
                "--tls-self-signed" => {
                    let first = self.directories.first().expect("the directory exists");
                    return Some(first.join("tls/certificate.pem"));
                }
                _ => {}
            }
        }
        None
    }

    /// Returns endpoint and client of a starting server. It waits for the certificate if the server creates
    /// it.
    fn reach(&self, listen: &str) -> (String, Client) {
        let Some(certificate) = self.certificate() else {
            let endpoint = format!("http://{listen}");
            let client =
                Client::new(&endpoint, ACCESS_KEY, SECRET_KEY).expect("the endpoint is valid");
            return (endpoint, client);
        };
        let trusted = eventually("the certificate exists", HANG_LIMIT, || {
            std::fs::read(&certificate)
                .map_err(|why| format!("{}: {why}\n{}", certificate.display(), self.printed()))
        });
        let endpoint = format!("https://{listen}");
        let client = Client::over_tls(&endpoint, ACCESS_KEY, SECRET_KEY, &trusted);
        (endpoint, client.expect("the endpoint is valid"))
    }
}

/// A running server. It is killed when the value is dropped.
#[derive(Debug)]
pub struct Server<'s> {
    site: &'s Site,
    process: Option<ServerProcess>,
    /// `http://127.0.0.1:port`, or `https`.
    pub endpoint: String,
    /// A client that signs with the root credentials.
    pub client: Client,
}

impl Server<'_> {
    /// Creates a `cairn admin` command with these arguments and the root credentials.
    #[must_use]
    pub fn admin(&self, words: &[&str]) -> Command {
        self.command("admin", words)
    }

    /// Like [`Server::admin`], for `cairn status`.
    #[must_use]
    pub fn status_command(&self, words: &[&str]) -> Command {
        self.command("status", words)
    }

    /// Like [`Server::admin`], for `cairn site`.
    #[must_use]
    pub fn site(&self, words: &[&str]) -> Command {
        self.command("site", words)
    }

    /// Like [`Server::admin`], for `cairn snapshot`.
    #[must_use]
    pub fn snapshot(&self, words: &[&str]) -> Command {
        self.command("snapshot", words)
    }

    /// Like [`Server::admin`], for `cairn receipt`.
    #[must_use]
    pub fn receipt(&self, words: &[&str]) -> Command {
        self.command("receipt", words)
    }

    /// Like [`Server::admin`], for any command that calls the server.
    pub fn command(&self, name: &str, words: &[&str]) -> Command {
        let mut command = Command::new(binary::cairn());
        give_credentials(&mut command);
        command.args([name, "--endpoint", &self.endpoint]);
        command.args(words);
        command
    }

    /// Waits until `/health/ready` answers 200.
    ///
    /// # Panics
    /// The process ends or does not become ready.
    pub fn wait_ready(&mut self) {
        let process = self.process.as_mut().expect("the server runs");
        let ready = process.wait_for(|| match health(&self.client, "ready") {
            Some(200) => Ok(()),
            other => Err(format!("{other:?}")),
        });
        ready.unwrap_or_else(|why| panic!("{why}"));
    }

    /// The status of `/health/{what}`, or `None` without a response.
    #[must_use]
    pub fn health(&self, what: &str) -> Option<u16> {
        health(&self.client, what)
    }

    /// Process id of the server, or of the command that started it.
    ///
    /// # Panics
    /// The server was stopped before.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.process.as_ref().expect("the server runs").pid()
    }

    /// The exit status, if the process has ended by itself.
    ///
    /// # Panics
    /// The server was stopped before.
    pub fn exited(&mut self) -> Option<ExitStatus> {
        self.process.as_mut().expect("the server runs").exited()
    }

    /// Sends SIGTERM.
    ///
    /// # Panics
    /// The process does not exist.
    pub fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    /// Stops all threads during `work`, which sees the files of one moment, as in a snapshot of the file system.
    pub fn while_frozen<T>(&self, work: impl FnOnce() -> T) -> T {
        let pid = self.pid();
        self.signal(Signal::STOP);
        eventually("all threads have stopped", HANG_LIMIT, || {
            let threads = std::fs::read_dir(format!("/proc/{pid}/task"));
            let threads = threads.map_err(|error| error.to_string())?.flatten();
            let mut states =
                threads.flat_map(|one| std::fs::read_to_string(one.path().join("stat")));
            states
                .find(|state| !state.contains(") T "))
                .map_or(Ok(()), Err)
        });
        let result = work();
        self.signal(Signal::CONT);
        result
    }

    /// Sends SIGHUP.
    pub fn hang_up(&self) {
        self.signal(Signal::HUP);
    }

    /// Waits for the end of a server after a signal.
    ///
    /// # Panics
    /// It does not end.
    pub fn wait_exit(mut self) -> ExitStatus {
        self.process.as_mut().expect("the server runs").wait_exit()
    }

    /// Sends SIGTERM and waits for the end of the server.
    ///
    /// # Panics
    /// The exit code is not 0.
    pub fn stop(self) {
        let site = self.site;
        self.terminate();
        let status = self.wait_exit();
        assert!(status.success(), "ended with {status}:\n{}", site.printed());
    }

    /// Sends SIGKILL and waits for the end of the server.
    ///
    /// # Panics
    /// The process does not exist.
    pub fn kill_nine(mut self) {
        self.kill_nine_now();
    }

    /// Sends SIGKILL and waits for the end of a server that is only borrowed.
    ///
    /// # Panics
    /// The process does not exist.
    pub fn kill_nine_now(&mut self) {
        drop(self.process.take().expect("the server runs"));
    }

    /// Prints the state of the disks, as the server and the operating system see it.
    fn show_disks(&self) {
        let mut free = Command::new("df");
        free.arg("-k").args(&self.site.directories);
        let mut used = Command::new("du");
        used.args(["-k", "-d", "2"]).args(&self.site.directories);
        let _ = writeln!(std::io::stderr(), "--- state of the disks:");
        for command in [
            self.admin(&["cluster"]),
            self.admin(&["repair"]),
            free,
            used,
        ] {
            show_output(command);
        }
    }

    fn signal(&self, signal: Signal) {
        self.process
            .as_ref()
            .expect("the server runs")
            .signal(signal);
    }
}

impl Drop for Server<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            match self.process.as_mut().map(ServerProcess::exited) {
                Some(Some(status)) => drop(writeln!(
                    std::io::stderr(),
                    "--- the server has ended: {status}"
                )),
                Some(None) => self.show_disks(),
                None => {}
            }
            let tail = log_tail(&self.site.log);
            let _ = writeln!(std::io::stderr(), "--- output of the server:\n{tail}");
        }
    }
}

fn health(client: &Client, what: &str) -> Option<u16> {
    let call = Call::new("GET", &format!("health/{what}")).signing(Signing::None);
    client.send(&call).ok().map(|response| response.status)
}

/// Prints the output of a command. The server or a disk may hang, so the command has a time limit.
fn show_output(mut command: Command) {
    let Ok(mut process) = command.stdout(std::io::stderr()).spawn() else {
        return;
    };
    for _ in 0..SHOW_TRIES {
        if !matches!(process.try_wait(), Ok(None)) {
            break;
        }
        std::thread::sleep(TICK);
    }
    let _ = process.kill();
    let _ = process.wait();
}

/// Removes the environment variables that would configure a server. The server may use the whole disk except for
/// two segments, so that a test does not depend on the free space of the machine.
pub fn without_settings(command: &mut Command) {
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CAIRN_") || text.starts_with("MINIO_") {
            command.env_remove(&name);
        }
    }
    // The tests may run in a systemd service, whose state directory is not that of their servers.
    command.env_remove("STATE_DIRECTORY");
    command.env("CAIRN_KEEP_FREE", "0");
    // A server with a synchronised clock accepts a pause of up to a week by itself. Stored data would then expire in a
    // test or not, depending on the date and the machine.
    command.env("CAIRN_CLOCK_SYNCHRONISED", "false");
}

/// Adds the credentials of the test servers to the environment of a command.
pub fn give_credentials(command: &mut Command) {
    command.env("CAIRN_ROOT_ACCESS_KEY", ACCESS_KEY);
    command.env("CAIRN_ROOT_SECRET_KEY", SECRET_KEY);
}
