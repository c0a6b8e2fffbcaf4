//! Manages buckets, objects, users and policies with the real Terraform and its AWS provider.
//!
//! ```text
//!   apply ── everything is created ── plan ── no difference ── destroy ── nothing is left
//!                                       └─ apply ── other tags ─┘   in the long run
//! ```
//!
//! All of it runs in a network from which no packet leaves, so Terraform can neither download anything nor reach AWS.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::network::on_island;
use cairn_tests::server::{Server, Site};
use cairn_tests::skip;
use cairn_tests::tools::{Tool, clients, command, must_run};

/// The host of the server. S3 Control puts the account before it, which is no bucket.
const HOST: &str = "s3.test";
/// The account of the root user of the cluster.
const ACCOUNT: &str = "000000000001";
/// More than 5 MiB, so that the provider uploads the file in parts.
const FILM_LEN: usize = (5 << 20) + 1;
/// The smallest number of types of resources that the configuration has.
const TYPES_MIN: usize = 25;

#[test]
#[ignore = "long: Terraform takes a minute, and the compat-suite has the same operations"]
fn terraform_creates_compares_changes_and_destroys() {
    let Some(program) = Tool::Terraform.find() else {
        return skip::missing_tool("terraform");
    };
    if let Err(why) = on_island(|| run(&program)) {
        skip::machine(&why);
    }
}

fn run(program: &Path) {
    let mut site = Site::new(1);
    let inbox = accept_everything();
    site.arguments = vec![
        "--domain".to_owned(),
        HOST.to_owned(),
        "--website-domain".to_owned(),
        "web.test".to_owned(),
        "--notify".to_owned(),
        format!("inbox=http://{inbox}/"),
        "--notify-private-addresses".to_owned(),
    ];
    let server = site.start();
    let terraform = Terraform::new(program, &site, &server);
    terraform.run(&["apply"], &[]);
    let state = terraform.run(&["state", "list"], &[]);
    let mut types: Vec<&str> = state
        .lines()
        .filter(|line| !line.starts_with("data."))
        .filter_map(|line| line.split('.').next())
        .collect();
    types.dedup();
    assert!(types.len() >= TYPES_MIN, "{types:?}");
    terraform.finds_no_difference(&[]);
    if skip::long_run() {
        let others = ["team=archive"];
        terraform.run(&["apply"], &others);
        terraform.finds_no_difference(&others);
    }
    terraform.run(&["destroy", "-refresh=false"], &[]);
    let left = server.client.send(&Call::new("GET", ""));
    let left = left.expect("the server answers").text();
    assert!(!left.contains("<Bucket>"), "{left}");
    server.stop();
}

/// Terraform with its configuration in a folder of the site.
struct Terraform {
    program: PathBuf,
    home: PathBuf,
    variables: Vec<String>,
}

impl Terraform {
    fn new(program: &Path, site: &Site, server: &Server<'_>) -> Self {
        let home = site.home().join("terraform");
        let configuration = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/terraform");
        std::fs::create_dir(&home).expect("the folder is created");
        copy_files(&configuration, &home);
        if skip::long_run() {
            copy_files(&configuration.join("long"), &home);
        }
        let film = home.join("film");
        std::fs::write(&film, vec![7; FILM_LEN]).expect("the file is written");
        std::fs::write(home.join("terraform.rc"), settings()).expect("the file is written");
        let hosts = format!("127.0.0.1 localhost {HOST} {ACCOUNT}.{HOST}\n");
        std::fs::write(home.join("hosts"), hosts).expect("the file is written");
        let endpoint = server.endpoint.replace("127.0.0.1", HOST);
        Self {
            program: program.to_owned(),
            home,
            variables: vec![
                format!("endpoint={endpoint}"),
                format!("film={}", film.display()),
            ],
        }
    }

    /// Runs a command and returns what it prints.
    fn run(&self, words: &[&str], variables: &[&str]) -> String {
        must_run(&mut self.command(words, variables))
    }

    fn finds_no_difference(&self, variables: &[&str]) {
        // The exit code is 2 if there is a difference.
        self.run(&["plan", "-detailed-exitcode"], variables);
    }

    /// The names of the server are in a file that only this command sees.
    fn command(&self, words: &[&str], variables: &[&str]) -> Command {
        let mut command = command(Path::new("/usr/bin/unshare"), &self.home);
        let see_names = "mount --bind hosts /etc/hosts && exec \"$@\"";
        command.args(["--mount", "sh", "-c", see_names, "sh"]);
        command.arg(&self.program).args(words);
        let name = words.first().copied().unwrap_or_default();
        if name != "state" {
            command.args(["-no-color", "-input=false", "-lock=false"]);
            let own = self.variables.iter().map(String::as_str);
            for variable in own.chain(variables.iter().copied()) {
                command.args(["-var", variable]);
            }
        }
        if matches!(name, "apply" | "destroy") {
            command.arg("-auto-approve");
        }
        command
            .env("TF_CLI_CONFIG_FILE", self.home.join("terraform.rc"))
            .env("CHECKPOINT_DISABLE", "1")
            // The provider describes thousands of resources at each start, and would collect garbage for a third of the time.
            .env("GOGC", "400")
            .env("TMPDIR", &self.home);
        command
    }
}

fn copy_files(from: &Path, to: &Path) {
    let files = std::fs::read_dir(from).expect("the configuration exists");
    for file in files.flatten().filter(|file| file.path().is_file()) {
        std::fs::copy(file.path(), to.join(file.file_name())).expect("the file is copied");
    }
}

/// Returns the settings of Terraform. It uses the installed provider as it is. Otherwise each command would compute the
/// hash of a file of 1.3 GB.
fn settings() -> String {
    let plugins = clients().join("terraform/plugins/registry.terraform.io/hashicorp/aws");
    let mut versions = std::fs::read_dir(&plugins).expect("the provider is installed");
    let version = versions.next().expect("the provider has a version");
    let version = version.expect("the folder is readable").path();
    let mut platforms = std::fs::read_dir(version).expect("the provider is installed");
    let platform = platforms.next().expect("the provider has a platform");
    let folder = platform.expect("the folder is readable").path();
    format!(
        "disable_checkpoint = true\nprovider_installation {{\n  dev_overrides {{\n    \"hashicorp/aws\" = {folder:?}\n  \
         }}\n}}\n"
    )
}

/// Answers every request with 200. The server tests the target of notifications before it stores them.
fn accept_everything() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("the listener has an address");
    // The thread ends with the process of the test.
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || accept(stream));
        }
    });
    address
}

fn accept(stream: TcpStream) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let (mut length, mut line) = (0, String::new());
        while reader.read_line(&mut line)? > 2 {
            let lower = line.to_lowercase();
            if let Some(value) = lower.strip_prefix("content-length:") {
                length = value.trim().parse().unwrap_or(0);
            }
            line.clear();
        }
        if line.is_empty() {
            return Ok(());
        }
        let body = (&mut reader).take(length);
        std::io::copy(&mut { body }, &mut std::io::sink())?;
        let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
        reader.get_mut().write_all(answer)?;
    }
}
