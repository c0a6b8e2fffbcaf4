//! Starts the runners of the clients and reads their results.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use super::rows::{self, Outcome, Row};
use super::{OWN_CASES, SURVEY};
use crate::client::Client;
use crate::runner;

/// Number of runners at the same time, so that a slow one does not delay the others.
const AT_ONCE: usize = 2;
/// The browser. It tests how Cairn behaves in web pages, and does not compare it with other servers.
const BROWSER: &str = "chromium";
/// Time limit of a runner. It only catches hangs: aws-cli starts a process for each call, which is slow on a busy machine.
const TICKS: u32 = 15_000;
const TICK: Duration = Duration::from_millis(100);

/// Folders and programs that the runners need.
#[derive(Debug, Clone)]
pub struct Bench {
    /// Folder of the installed clients: `venv`, `minio-py`, `obstore`, `s5cmd`, `minio-js`.
    pub tools: PathBuf,
    /// The folder `compat-suite/clients`.
    pub sources: PathBuf,
    /// Program that runs the Rust SDKs.
    pub rust_sdks: PathBuf,
    /// Folder for the output of the runners.
    pub out: PathBuf,
}

/// The server and the selection of clients.
#[derive(Debug, Clone)]
pub struct Order {
    /// `cairn`, `moto` or `garage`.
    pub subject: String,
    /// `http://host:port`.
    pub endpoint: String,
    /// Access key that signs the requests.
    pub access_key: String,
    /// Secret key of the access key.
    pub secret_key: String,
    /// Runs only these clients. Empty for all.
    pub only: BTreeSet<String>,
}

/// The runner of one client.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Runner {
    client: &'static str,
    /// Program or library of the client. If the file is missing, the client is not installed.
    needs: PathBuf,
    line: Vec<PathBuf>,
}

impl Bench {
    /// Returns all runners, the slow ones first.
    fn runners(&self) -> Vec<Runner> {
        let python = self.tools.join("venv/bin/python");
        let script = |name: &str| self.sources.join(name);
        // A client program that a Python script calls.
        let driven = |client: &'static str, name: &str, program: PathBuf| Runner {
            client,
            line: vec![python.clone(), script(name), client.into(), program.clone()],
            needs: program,
        };
        // A Python library that a script imports.
        let imported =
            |client: &'static str, name: &str, interpreter: PathBuf, needs: PathBuf| Runner {
                client,
                line: vec![interpreter, script(name), client.into()],
                needs,
            };
        let sdk = |client: &'static str| Runner {
            client,
            line: vec![self.rust_sdks.clone(), client.into()],
            needs: self.rust_sdks.clone(),
        };
        let minio_py = self.tools.join("minio-py/bin/python");
        let obstore = self.tools.join("obstore/bin/python");
        let minio_js = self.tools.join("minio-js/run.mjs");
        let debian = PathBuf::from("/usr/lib/python3/dist-packages/boto3");
        vec![
            driven("aws-cli-2", "run_aws_cli.py", "/usr/bin/aws".into()),
            driven(
                "aws-cli-1",
                "run_aws_cli.py",
                self.tools.join("venv/bin/aws"),
            ),
            driven("s3fs", "run_s3fs.py", "/usr/bin/s3fs".into()),
            driven("s3cmd", "run_s3cmd.py", "/usr/bin/s3cmd".into()),
            driven("s5cmd", "run_s5cmd.py", self.tools.join("s5cmd/bin/s5cmd")),
            imported("boto3", "run_boto3.py", python.clone(), python.clone()),
            imported(
                "boto3-debian",
                "run_boto3.py",
                "/usr/bin/python3".into(),
                debian,
            ),
            imported("minio-py", "run_minio_py.py", minio_py.clone(), minio_py),
            imported("obstore", "run_obstore.py", obstore.clone(), obstore),
            Runner {
                client: "minio-js",
                line: vec!["/usr/bin/env".into(), "node".into(), minio_js.clone()],
                needs: minio_js,
            },
            driven("curl", "run_curl.py", "/usr/bin/curl".into()),
            driven(BROWSER, "run_chromium.py", on_path(BROWSER)),
            sdk("aws-sdk-s3"),
            sdk("object_store"),
            imported(SURVEY, "run_survey.py", python.clone(), python.clone()),
        ]
    }

    /// Runs the selected clients and the suite's own cases.
    ///
    /// # Errors
    /// The endpoint is invalid, or a selected client does not exist.
    pub fn run(&self, order: &Order) -> Result<Vec<Row>, String> {
        let runners = self.runners();
        let known: BTreeSet<&str> = runners
            .iter()
            .map(|runner| runner.client)
            .chain([OWN_CASES])
            .collect();
        if let Some(strange) = order
            .only
            .iter()
            .find(|name| !known.contains(name.as_str()))
        {
            return Err(format!(
                "unknown client {strange}; the known ones are {known:?}"
            ));
        }
        let wanted = |client: &str| {
            let is_selected = order.only.is_empty() || order.only.contains(client);
            is_selected && (client != BROWSER || order.subject == "cairn")
        };
        std::fs::create_dir_all(&self.out)
            .map_err(|why| format!("{}: {why}", self.out.display()))?;
        let mut found = if wanted(OWN_CASES) {
            own_cases(order)?
        } else {
            Vec::new()
        };
        let asked: Vec<&Runner> = runners
            .iter()
            .filter(|runner| wanted(runner.client))
            .collect();
        let queue = Mutex::new(asked.clone().into_iter());
        let done: Mutex<Vec<(&str, Vec<Row>)>> = Mutex::new(Vec::new());
        std::thread::scope(|scope| {
            for _ in 0..AT_ONCE {
                scope.spawn(|| {
                    loop {
                        // The lock must be released before the runner starts.
                        let next = locked(&queue).next();
                        let Some(runner) = next else { return };
                        let rows = self.play(runner, order);
                        locked(&done).push((runner.client, rows));
                    }
                });
            }
        });
        let done = done
            .into_inner()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        let mut by_name: Vec<_> = done;
        by_name.sort_by_key(|(client, _)| *client);
        found.extend(by_name.into_iter().flat_map(|(_, rows)| rows));
        Ok(found)
    }

    /// Returns the rows of one runner. If it does not run to its end, the only row has the reason.
    fn play(&self, runner: &Runner, order: &Order) -> Vec<Row> {
        if !runner.needs.exists() {
            let why = format!("not installed: {}", runner.needs.display());
            return vec![Row::of_runner(runner.client, Outcome::Skipped, &why)];
        }
        let printed = self.printed(runner, order);
        let rows = printed.and_then(|printed| rows::of_runner(&printed));
        rows.unwrap_or_else(|why| {
            let said = std::fs::read_to_string(self.file(runner, "err")).unwrap_or_default();
            let last = said.lines().last().unwrap_or_default();
            let why = format!("{why} {last}");
            vec![Row::of_runner(runner.client, Outcome::Failed, &why)]
        })
    }

    fn file(&self, runner: &Runner, ending: &str) -> PathBuf {
        self.out.join(format!("{}.{ending}", runner.client))
    }

    fn printed(&self, runner: &Runner, order: &Order) -> Result<String, String> {
        let printed = self.file(runner, "jsonl");
        let (program, arguments) = runner.line.split_first().ok_or("no program")?;
        let file =
            |path: &Path| File::create(path).map_err(|why| format!("{}: {why}", path.display()));
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null());
        command
            .stdout(file(&printed)?)
            .stderr(file(&self.file(runner, "err"))?);
        command
            .env("CAIRN_ENDPOINT", &order.endpoint)
            .env("CAIRN_SUBJECT", &order.subject);
        command
            .env("CAIRN_ACCESS_KEY", &order.access_key)
            .env("CAIRN_SECRET_KEY", &order.secret_key);
        for proxy in ["http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY"] {
            command.env_remove(proxy);
        }
        let mut child = command
            .spawn()
            .map_err(|why| format!("{}: {why}", program.display()))?;
        ended(&mut child)?;
        std::fs::read_to_string(&printed).map_err(|why| why.to_string())
    }
}

/// Returns the path of a program that may be installed anywhere. If it is missing, the path is that of Debian's
/// package.
fn on_path(name: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut places = std::env::split_paths(&path).map(|folder| folder.join(name));
    let found = places.find(|place| place.is_file());
    found.unwrap_or_else(|| Path::new("/usr/bin").join(name))
}

fn locked<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner)
}

/// Waits for the process and kills it after the time limit.
fn ended(child: &mut Child) -> Result<(), String> {
    for _ in 0..TICKS {
        if child.try_wait().map_err(|why| why.to_string())?.is_some() {
            return Ok(());
        }
        std::thread::sleep(TICK);
    }
    let _ = child.kill();
    let _ = child.wait();
    Err(format!("killed after {} s", TICKS / 10))
}

/// Runs the suite's own cases.
fn own_cases(order: &Order) -> Result<Vec<Row>, String> {
    let client = Client::new(&order.endpoint, &order.access_key, &order.secret_key)?;
    let mut found = Vec::new();
    runner::play(&client, "", |case, played| {
        let failure = played.err().map(|failure| failure.0);
        let outcome = if failure.is_none() {
            Outcome::Passed
        } else {
            Outcome::Failed
        };
        found.push(Row {
            version: String::new(),
            operation: case.operation.to_owned(),
            case: case.behaviour.replace('_', " "),
            ..Row::of_runner(OWN_CASES, outcome, &failure.unwrap_or_default())
        });
    });
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bench(name: &str) -> Bench {
        let folder = std::env::temp_dir().join(format!("{name}-{}", std::process::id()));
        Bench {
            tools: folder.join("tools"),
            sources: folder.join("sources"),
            rust_sdks: folder.join("sdks"),
            out: folder.join("out"),
        }
    }

    fn order(only: &[&str]) -> Order {
        Order {
            subject: "cairn".to_owned(),
            endpoint: "http://127.0.0.1:9".to_owned(),
            access_key: "a".to_owned(),
            secret_key: "s".to_owned(),
            only: only.iter().map(|&name| name.to_owned()).collect(),
        }
    }

    /// Replaces the program of the Rust SDKs by a shell script.
    fn scripted(bench: &Bench, script: &str) {
        use std::os::unix::fs::PermissionsExt as _;
        std::fs::create_dir_all(&bench.out).unwrap();
        std::fs::write(&bench.rust_sdks, format!("#!/bin/sh\n{script}\n")).unwrap();
        let mode = std::fs::Permissions::from_mode(0o755);
        std::fs::set_permissions(&bench.rust_sdks, mode).unwrap();
    }

    #[test]
    fn missing_clients_are_skipped_and_named() {
        let bench = bench("absent");
        let rows = bench.run(&order(&["object_store", "minio-py"])).unwrap();
        let found: Vec<_> = rows
            .iter()
            .map(|row| (row.client.as_str(), row.outcome))
            .collect();
        assert_eq!(
            found,
            [
                ("minio-py", Outcome::Skipped),
                ("object_store", Outcome::Skipped)
            ]
        );
        assert!(rows[0].why.contains("not installed"), "{rows:?}");
        assert!(
            bench
                .run(&order(&["word"]))
                .unwrap_err()
                .contains("unknown client word")
        );
        std::fs::remove_dir_all(bench.out.parent().unwrap()).unwrap();
    }

    #[test]
    fn a_runner_is_told_the_endpoint_and_its_rows_are_taken() {
        let bench = bench("scripted");
        let line = r#"{"client":"'$1'","version":"2","operation":"o","case":"'$CAIRN_ENDPOINT'","outcome":"passed","why":""}"#;
        scripted(&bench, &format!("echo '{line}'; echo passed 1 of 1"));
        let rows = bench.run(&order(&["object_store"])).unwrap();
        assert_eq!(rows[0].name(), "o/http://127.0.0.1:9");
        assert_eq!(rows[0].outcome, Outcome::Passed);
        scripted(&bench, "echo why >&2; exit 1");
        let rows = bench.run(&order(&["object_store"])).unwrap();
        assert_eq!((rows[0].outcome, rows.len()), (Outcome::Failed, 1));
        assert!(rows[0].why.ends_with("why"), "{rows:?}");
        std::fs::remove_dir_all(bench.out.parent().unwrap()).unwrap();
    }

    #[test]
    fn the_suites_own_cases_stand_beside_the_clients() {
        let rows = own_cases(&order(&[])).unwrap();
        assert!(rows.len() > 100 && rows.iter().all(|row| row.outcome == Outcome::Failed));
    }
}
