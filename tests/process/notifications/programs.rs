//! Starts real brokers, each with files and ports of its own. They listen on 127.0.0.1 only.

use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_harness::ServerProcess;
use cairn_tests::server::free_port;
use cairn_tests::skip;

const EPMD: &str = "/usr/bin/epmd";
const NATS: &str = "/usr/sbin/nats-server";
const RABBITMQ: &str = "/usr/lib/rabbitmq/bin/rabbitmq-server";
const REDIS: &str = "/usr/bin/redis-server";

/// Returns whether all brokers are installed. Otherwise, the running test is marked as skipped.
pub(super) fn are_installed() -> bool {
    let missing = [EPMD, NATS, RABBITMQ, REDIS]
        .into_iter()
        .find(|path| !Path::new(path).exists());
    if let Some(missing) = missing {
        skip::missing_tool(missing);
    }
    missing.is_none()
}

/// A certificate for 127.0.0.1 and its key, in files.
pub(super) struct Certificate {
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
}

impl Certificate {
    pub(super) fn create(home: &Path) -> Self {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]);
        let made = made.expect("the certificate is created");
        let write = |name: &str, text: String| {
            let path = home.join(name);
            std::fs::write(&path, text).expect("the file is written");
            path
        };
        Self {
            certificate: write("target.pem", made.cert.pem()),
            key: write("target.key", made.signing_key.serialize_pem()),
        }
    }
}

/// A running broker. It is killed when the value is dropped.
pub(super) struct Program(ServerProcess);

impl Drop for Program {
    #[allow(
        clippy::print_stderr,
        reason = "a failed test shows why the broker did not answer"
    )]
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- output of the broker:\n{}", self.0.log_tail());
        }
    }
}

/// Starts a program whose output goes to a file.
fn start(command: &mut Command, path: &Path) -> Program {
    Program(ServerProcess::start(command, path).expect("the broker starts"))
}

/// Starts a NATS server with the login `cairn:secret`.
pub(super) fn nats(home: &Path, port: u16) -> Program {
    let mut command = Command::new(NATS);
    command.args(["--addr", "127.0.0.1", "--port", &port.to_string()]);
    command.args(["--user", "cairn", "--pass", "secret", "--jetstream"]);
    command.arg("--store_dir").arg(home.join("nats"));
    start(&mut command, &home.join("nats.log"))
}

/// Starts a Redis server with the password `secret`.
pub(super) fn redis(home: &Path, port: u16, tls_port: u16, certificate: &Certificate) -> Program {
    let mut command = Command::new(REDIS);
    command.args(["--bind", "127.0.0.1", "--port", &port.to_string()]);
    command.args(["--requirepass", "secret", "--save", ""]);
    command.args(["--tls-port", &tls_port.to_string()]);
    command.args(["--tls-auth-clients", "no"]);
    command.arg("--tls-cert-file").arg(&certificate.certificate);
    command.arg("--tls-key-file").arg(&certificate.key);
    start(command.current_dir(home), &home.join("redis.log"))
}

/// Starts RabbitMQ, and the name server that it needs. It is ready after 5 to 20 seconds.
pub(super) fn rabbitmq(
    home: &Path,
    port: u16,
    tls_port: u16,
    certificate: &Certificate,
) -> [Program; 2] {
    let home = home.join("rabbitmq");
    std::fs::create_dir(&home).expect("the directory is created");
    let write = |name: &str, text: &str| {
        std::fs::write(home.join(name), text).expect("the file is written");
    };
    let settings = format!(
        "listeners.tcp.1 = 127.0.0.1:{port}\n\
         listeners.ssl.1 = 127.0.0.1:{tls_port}\n\
         ssl_options.certfile = {}\n\
         ssl_options.keyfile = {}\n\
         ssl_options.verify = verify_none\n",
        certificate.certificate.display(),
        certificate.key.display(),
    );
    write("rabbitmq.conf", &settings);
    // Erlang would wait for the name server of the machine.
    write(
        "inetrc",
        "{lookup, [file]}.\n{host, {127,0,0,1}, [\"localhost\"]}.\n",
    );
    let names = free_port().to_string();
    let mut epmd = Command::new(EPMD);
    epmd.args(["-port", &names, "-address", "127.0.0.1"]);
    let epmd = start(&mut epmd, &home.join("epmd.log"));
    let mut command = Command::new(RABBITMQ);
    command.env("HOME", &home);
    command.env("ERL_EPMD_PORT", &names);
    command.env("ERL_INETRC", home.join("inetrc"));
    command.env("RABBITMQ_NODENAME", "cairn@localhost");
    command.env("RABBITMQ_DIST_PORT", free_port().to_string());
    let local = "-kernel inet_dist_use_interface {127,0,0,1}";
    command.env("RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", local);
    command.env("RABBITMQ_LOGS", "-");
    for (name, file) in [
        ("RABBITMQ_CONF_ENV_FILE", "none"),
        ("RABBITMQ_CONFIG_FILE", "rabbitmq.conf"),
        ("RABBITMQ_ENABLED_PLUGINS_FILE", "plugins"),
        ("RABBITMQ_LOG_BASE", "log"),
        ("RABBITMQ_MNESIA_BASE", "data"),
        ("RABBITMQ_PID_FILE", "pid"),
    ] {
        command.env(name, home.join(file));
    }
    // The script then becomes the broker instead of waiting for it, so the broker can be killed.
    command.env("RUNNING_UNDER_SYSTEMD", "true");
    [start(&mut command, &home.join("rabbitmq.log")), epmd]
}
