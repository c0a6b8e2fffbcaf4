//! Tables that compare something other than the rates of servers: Cairn's own clients, and the disk space of small stores.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use cairn_harness::patience::Stopwatch;
use cairn_harness::scratch::{ScratchFolder, output_of};

use super::Comparison;
use super::deployment::occupied_bytes;
use super::file_copy::{CopyClient, CopyTool, DOWNLOADED, ORIGINAL, write_original};
use super::layout::Layout;
use super::processes::processor_time;
use super::running::{Running, measure};
use super::servers::Server;
use super::table::{MIB, middle, number};

/// The default size of a download.
const DOWNLOAD_MIB: usize = 1_024;
/// The space is measured after the first upload of 1 MiB, and after this many.
const SPACE_UPLOADS: usize = 80;
/// A server may preallocate space in the background.
const SPACE_PAUSE: Duration = Duration::from_secs(2);

/// A table that has its own stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Report {
    /// `cairn cp` and `cairn cat` against `mc`, with the same server.
    Downloads,
    /// The client libraries against boto3, s3fs and the AWS SDKs, with the same server.
    Libraries,
    /// The disk space of new stores.
    Space,
}

impl Report {
    pub(super) const ALL: [Self; 3] = [Self::Downloads, Self::Space, Self::Libraries];

    pub(super) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|report| report.name() == name)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Downloads => "downloads",
            Self::Libraries => "libraries",
            Self::Space => "space",
        }
    }

    pub(super) fn layout(self) -> Layout {
        match self {
            Self::Downloads | Self::Libraries => Layout::OneDirectory,
            Self::Space => Layout::SixDirectories,
        }
    }

    /// Returns the table in Markdown.
    pub(super) fn measure(self, comparison: &Comparison<'_>) -> Result<String, String> {
        match self {
            Self::Downloads => downloads(comparison),
            Self::Libraries => libraries(comparison),
            Self::Space => space(comparison),
        }
    }
}

/// Where a client puts an object.
#[derive(Clone, Copy, Debug)]
enum Download {
    ToFile,
    ToOutput,
}

/// The cost of one download.
#[derive(Clone, Copy, Debug)]
struct Cost {
    seconds: f64,
    client_seconds: f64,
    server_seconds: f64,
    megabytes: f64,
}

impl Cost {
    fn median(rounds: &[Self]) -> Self {
        let of = |figure: fn(&Self) -> f64| middle(rounds.iter().map(figure));
        Self {
            seconds: of(|cost| cost.seconds),
            client_seconds: of(|cost| cost.client_seconds),
            server_seconds: of(|cost| cost.server_seconds),
            megabytes: of(|cost| cost.megabytes),
        }
    }

    fn cells(self) -> String {
        let figures = [
            self.seconds,
            self.client_seconds,
            self.server_seconds,
            self.megabytes,
        ];
        figures.map(number).join(" | ")
    }
}

fn downloads(comparison: &Comparison<'_>) -> Result<String, String> {
    let Comparison { bench, options, .. } = *comparison;
    CopyTool::Mc.install(bench)?;
    let server = Server::Cairn(0).start(comparison)?;
    let program = comparison.program_of(Server::Cairn(0));
    let [cairn, mc] =
        [CopyTool::Cairn, CopyTool::Mc].map(|tool| tool.client(&bench.clients(), program));
    let folder = ScratchFolder::new()?;
    cairn.run(&server, &folder, &["mb", cairn.tool.bucket()])?;
    let mut lines = vec![
        "| download | speed | seconds | client's CPU | server's CPU | MB | mc: seconds | CPU | server's | MB |".to_owned(),
        "| --- ".repeat(10) + "|",
    ];
    // The two clients cut a file into different chunks.
    for uploader in [&cairn, &mc] {
        let key = uploader.tool.name();
        write_original(
            &folder,
            (options.mebibytes.unwrap_or(DOWNLOAD_MIB) as u64) << 20,
        )?;
        uploader.run(
            &server,
            &folder,
            &["cp", ORIGINAL, &format!("{}/{key}", uploader.tool.bucket())],
        )?;
        // Cairn caches only popular data.
        for _ in 0..2 {
            download(&mc, &server, &folder, key, Download::ToOutput)?;
        }
        for (name, kind) in [("cp", Download::ToFile), ("cat", Download::ToOutput)] {
            let (mut own, mut other) = (Vec::new(), Vec::new());
            for _ in 0..options.rounds {
                own.push(download(&cairn, &server, &folder, key, kind)?);
                other.push(download(&mc, &server, &folder, key, kind)?);
            }
            let (own, other) = (Cost::median(&own), Cost::median(&other));
            let speed = other.seconds / own.seconds;
            lines.push(format!(
                "| {name}, stored by {key} | {speed:.2} | {} | {} |",
                own.cells(),
                other.cells()
            ));
        }
    }
    Ok(lines.join("\n"))
}

/// Downloads an object under GNU `time`. A file counts as downloaded once it is flushed, which only `cairn cp` does itself.
fn download(
    client: &CopyClient,
    server: &Running,
    folder: &ScratchFolder,
    key: &str,
    kind: Download,
) -> Result<Cost, String> {
    const USAGE: &str = "usage";
    let in_folder = |program: &str, words: &[&str]| {
        output_of(folder.isolate(Command::new(program)).args(words))
    };
    let mut timed = server.isolated_client(Path::new("time"), folder);
    timed
        .args(["--format", "%U %S %M", "--output", USAGE])
        .arg(&client.program);
    let mut timed = client.tool.connect(timed, server);
    let object = format!("{}/{key}", client.tool.bucket());
    match kind {
        Download::ToFile => timed.args(["cp", &object, DOWNLOADED]),
        Download::ToOutput => timed.args(["cat", &object]),
    };
    in_folder("sync", &[])?;
    let before = processor_time(&server.pids)?;
    let stopwatch = Stopwatch::start();
    output_of(timed.stdout(Stdio::null()))?;
    if matches!(kind, Download::ToFile) {
        in_folder("sync", &[DOWNLOADED])?;
    }
    let seconds = stopwatch.elapsed().as_secs_f64();
    let server_seconds = (processor_time(&server.pids)? - before) / 1e6;
    if matches!(kind, Download::ToFile) {
        in_folder("cmp", &[ORIGINAL, DOWNLOADED])?;
        in_folder("rm", &[DOWNLOADED])?;
    }
    let usage = in_folder("cat", &[USAGE])?;
    let figures: Vec<f64> = usage.split(' ').flat_map(str::parse).collect();
    let [user, system, kibibytes] = figures[..] else {
        return Err(format!("time has printed {usage:?}"));
    };
    Ok(Cost {
        seconds,
        client_seconds: user + system,
        server_seconds,
        megabytes: kibibytes * 1_024.0 / 1e6,
    })
}

fn libraries(comparison: &Comparison<'_>) -> Result<String, String> {
    let Comparison { bench, options, .. } = *comparison;
    let server = Server::Cairn(0).start(comparison)?;
    // The script installs packages, so it keeps the proxies and registries of the user.
    let mut python = server.client(Path::new("python3"));
    python.arg(
        bench
            .repository
            .root()
            .join("clients/tests/peers/compare.py"),
    );
    python.arg(bench.clients().join("library-peers"));
    python.args(["--turns", &options.rounds.to_string()]);
    python.args(options.mebibytes.map(|size| format!("--mib={size}")));
    python.env("CAIRN_ACCESS_KEY", &server.access_key);
    python.env("CAIRN_SECRET_KEY", &server.secret_key);
    output_of(&mut python)
}

fn space(comparison: &Comparison<'_>) -> Result<String, String> {
    let mut lines = vec![
        format!("| six directories, MiB | after 1 MiB | after {SPACE_UPLOADS} MiB |"),
        "| --- | --- | --- |".to_owned(),
    ];
    for server in comparison.options.all_servers() {
        let running = server.start(comparison)?;
        let store = running
            .deployment
            .as_ref()
            .ok_or("the store has no folder")?;
        let occupied_after = |uploads: usize| {
            let load = format!("put --size 1MiB --clients 1 --requests {uploads}");
            if measure(&mut running.bench(comparison.generator, &load))?.failed > 0 {
                return Err("an upload has failed".to_owned());
            }
            std::thread::sleep(SPACE_PAUSE);
            Ok(number(occupied_bytes(store.folder()) as f64 / MIB))
        };
        let (first, all) = (occupied_after(1)?, occupied_after(SPACE_UPLOADS - 1)?);
        lines.push(format!(
            "| {} | {first} | {all} |",
            server.title(comparison.options)
        ));
    }
    Ok(lines.join("\n"))
}
