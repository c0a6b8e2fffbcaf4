//! A MinIO server with its command-line client.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_compat_suite::{Call, Client};
use cairn_harness::ServerProcess;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::free_port;
use cairn_tests::skip;
use cairn_tests::tools::{Tool, must_run};

pub(crate) const KEYS: (&str, &str) = ("minioroot", "minioroot-secret");
/// A KMS key with 32 zero bytes.
pub(crate) const KMS: &str = "photos:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

/// A running server. It is killed when the value is dropped.
pub(crate) struct Minio {
    _process: ServerProcess,
    pub(crate) endpoint: String,
    pub(crate) client: Client,
    mc: PathBuf,
    home: PathBuf,
    /// The target of notifications. It only has to exist.
    _hook: TcpListener,
}

impl Minio {
    /// Starts a server with its files in `home`. Returns `None` if MinIO is not installed.
    pub(crate) fn start(home: &Path) -> Option<Self> {
        Self::start_with(home, &[("MINIO_KMS_SECRET_KEY", KMS)])
    }

    /// Like [`Minio::start`], with these variables instead of a KMS key.
    pub(crate) fn start_with(home: &Path, variables: &[(&str, &str)]) -> Option<Self> {
        let (Some(minio), Some(mc)) = (Tool::Minio.find(), Tool::Mc.find()) else {
            skip::missing_tool("minio");
            return None;
        };
        let hook = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = hook.local_addr().expect("an address");
        let listen = format!("127.0.0.1:{}", free_port());
        let mut command = Command::new(minio);
        command
            .env("MINIO_ROOT_USER", KEYS.0)
            .env("MINIO_ROOT_PASSWORD", KEYS.1)
            // An outdated count of MinIO's keys would look like keys that MinIO does not list.
            .env("MINIO_SCANNER_SPEED", "slowest")
            .envs(variables.iter().copied())
            .env("MINIO_NOTIFY_WEBHOOK_ENABLE_hook", "on")
            .env(
                "MINIO_NOTIFY_WEBHOOK_ENDPOINT_hook",
                format!("http://{address}/"),
            )
            .env("MINIO_NOTIFY_WEBHOOK_QUEUE_DIR_hook", home.join("events"))
            .env("MINIO_UPDATE", "off")
            .env("MINIO_CALLHOME_ENABLE", "off")
            .env("MINIO_BROWSER", "off")
            .env("HOME", home);
        command.args(["server", "--quiet", "--address", &listen]);
        command.arg(home.join("data"));
        std::fs::create_dir_all(home).expect("the folder is created");
        let log = home.join("minio.log");
        let process = ServerProcess::start(&mut command, &log).expect("MinIO starts");
        let endpoint = format!("http://{listen}");
        let client = Client::new(&endpoint, KEYS.0, KEYS.1).expect("the endpoint is valid");
        let minio = Self {
            _process: process,
            endpoint,
            client,
            mc,
            home: home.to_owned(),
            _hook: hook,
        };
        minio.wait_ready();
        minio.mc(&["alias", "set", "old", &minio.endpoint, KEYS.0, KEYS.1]);
        Some(minio)
    }

    fn wait_ready(&self) {
        let list = Call::new("GET", "");
        eventually("MinIO is ready", HANG_LIMIT, || {
            match self.client.send(&list) {
                Ok(listed) if listed.status == 200 => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    }

    /// Runs `mc` and returns what it prints.
    pub(crate) fn mc(&self, words: &[&str]) -> String {
        let mut command = Command::new(&self.mc);
        command.arg("--config-dir").arg(self.home.join("mc"));
        command.env("HOME", &self.home).current_dir(&self.home);
        must_run(command.args(words))
    }

    /// The keys for an import.
    pub(crate) fn give_keys(command: &mut Command) -> &mut Command {
        command.env("CAIRN_SOURCE_ACCESS_KEY", KEYS.0);
        command.env("CAIRN_SOURCE_SECRET_KEY", KEYS.1)
    }
}
