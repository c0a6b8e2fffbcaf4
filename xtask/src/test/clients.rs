//! Installs the S3 clients: pip, npm, cargo and conda-forge packages under the target folder, and Debian packages
//! on request. Some of these are the brokers that get event notifications, Prometheus, and MinIO.
//!
//! Without network access the missing clients are printed and their tests are skipped. With `CI=true` a
//! missing client is a failure. The parts of the long run install what they need in addition.
//!
//! All packages and their dependencies have fixed versions: `compat-suite/clients/environments/*.txt`,
//! `compat-suite/clients/minio-js/package-lock.json`, `compat-suite/rust-sdks/Cargo.lock`.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::Bench;
use super::parts::Need;
use super::tally::Tally;
use crate::console;
use crate::subprocess::{Finished, cargo, on_path, run_quiet};

/// (environment under `target/clients`, its list of packages). The pip of the first environment installs into
/// the others.
const ENVIRONMENTS: [(&str, &str); 3] = [
    ("venv", "boto3.txt"),
    ("minio-py", "minio-py.txt"),
    ("libraries", "libraries.txt"),
];
/// The same for [`Need::AllClients`].
const MORE_ENVIRONMENTS: [(&str, &str); 2] = [("obstore", "obstore.txt"), ("s5cmd", "s5cmd.txt")];
/// The same for the server with which the long run compares Cairn.
const MOTO: (&str, &str) = ("moto", "moto.txt");
/// The same for [`Need::Engines`].
const ENGINES: (&str, &str) = ("engines", "engines.txt");
/// A server of conda-forge for `bench-peers` and [`Need::Sources`].
const SEAWEEDFS: &[&str] = &["seaweedfs=4.18"];
/// The optimised build for `bench-peers` and [`Need::Sources`]. That of [`Need::Garage`] is newer, but has to be compiled.
const GARAGE_RELEASE: &[&str] = &["garage=2.2.0"];
/// The tests move a real MinIO with its users to Cairn. `bench-peers` measures it.
const MINIO: &[&str] = &[
    "minio-server=2025.01.20.14.49.07",
    "minio-client=2025.08.13.08.35.41",
];
/// The long run manages buckets and users with Terraform's AWS provider.
const TERRAFORM: &[&str] = &["terraform=1.15.5", "terraform-provider-aws=6.46.0"];
/// The programs of `tests/nat-and-nginx.sh`.
const NAT: &[&str] = &["nginx=1.31.1", "rclone=1.73.3", "restic=0.18.1", "jq=1.8.2"];
/// The programs with which the long run purges folders during a move, and carries writes back to MinIO.
const RCLONE: &[&str] = &["rclone=1.73.3", "jq=1.8.2"];
/// Renders and installs the chart.
const HELM: &[&str] = &["kubernetes-helm=4.2.0"];
/// The orchestrators of [`Need::Platforms`].
const KUBERNETES: &[&str] = &[
    "kubernetes-server=1.34.3",
    "kubernetes-node=1.34.3",
    "kubernetes-client=1.34.3",
    "etcd=3.4.16",
    "coredns=1.8.4",
    "docker-compose=5.5.1",
];
/// The container runtimes of [`Need::Platforms`], from Debian.
const DOCKER: &[&str] = &[
    "docker.io",
    "containerd",
    "runc",
    "containernetworking-plugins",
];
/// Arguments of debootstrap. The result lacks `procps`, like the official image.
const DEBIAN: [&str; 3] = [
    "--variant=minbase",
    "--include=ca-certificates,curl,systemd,dbus",
    "bookworm",
];
/// The tests ask for reflection and health with it.
const GRPCURL: &[&str] = &["grpcurl=1.9.3"];
/// For the rehearsal of a release: a checker of workflows, and the oldest glibc on which a release must run.
const REHEARSAL: &[&str] = &["actionlint=1.7.12", "sysroot_linux-64=2.28"];
/// Checks the licences and bans of `deny.toml`.
const CARGO_DENY: &[&str] = &["cargo-deny=0.19.0"];
/// Arguments of cargo for Garage: with one database, and with bundled C libraries.
const GARAGE: [&str; 8] = [
    "install",
    "garage",
    "--version",
    "2.5.0",
    "--locked",
    "--no-default-features",
    "--features",
    "bundled-libs,lmdb",
];
/// If this variable is `true`, a run may change the system with `apt-get`.
const INSTALL_PACKAGES: &str = "CAIRN_INSTALL_PACKAGES";
const RELEASE_TOOLS: &str = "packaging/install-tools.sh";
const SOURCES: &str = "compat-suite/clients";
const MINIO_JS: &str = "compat-suite/clients/minio-js";

/// (file that shows that the package is installed, Debian package).
const APT: &[(&str, &str)] = &[
    ("/usr/bin/s3cmd", "s3cmd"),
    ("/usr/bin/s3fs", "s3fs"),
    ("/usr/bin/rclone", "rclone"),
    (
        "/usr/lib/python3/dist-packages/cryptography",
        "python3-cryptography",
    ),
    ("/usr/bin/go", "golang-go"),
    (
        "/usr/share/gocode/src/golang.org/x/mod",
        "golang-golang-x-mod-dev",
    ),
    (
        "/usr/share/gocode/src/google.golang.org/grpc",
        "golang-google-grpc-dev",
    ),
    (
        "/usr/share/gocode/src/google.golang.org/protobuf",
        "golang-google-protobuf-dev",
    ),
    ("/usr/bin/protoc-gen-go", "protoc-gen-go"),
    ("/usr/bin/protoc-gen-go-grpc", "protoc-gen-go-grpc"),
    ("/usr/bin/curl", "curl"),
    ("/usr/bin/chromium", "chromium"),
    ("/usr/bin/chromedriver", "chromium-driver"),
    ("/usr/bin/strace", "strace"),
    ("/usr/bin/faketime", "faketime"),
    ("/usr/sbin/ip", "iproute2"),
    ("/usr/sbin/nft", "nftables"),
    ("/usr/bin/prometheus", "prometheus"),
];
/// The same for [`Need::AllClients`].
const APT_CLIENTS: &[(&str, &str)] = &[
    ("/usr/bin/aws", "awscli"),
    ("/usr/bin/restic", "restic"),
    (
        "/usr/lib/python3/dist-packages/boto3/__init__.py",
        "python3-boto3",
    ),
];
/// The same for [`Need::Brokers`]. Debian starts them as services.
const APT_BROKERS: &[(&str, &str)] = &[
    ("/usr/sbin/nats-server", "nats-server"),
    ("/usr/lib/rabbitmq/bin/rabbitmq-server", "rabbitmq-server"),
    ("/usr/bin/redis-server", "redis-server"),
];
/// The same for [`Need::Platforms`].
const APT_PLATFORMS: &[(&str, &str)] = &[
    ("/usr/bin/bindfs", "bindfs"),
    ("/usr/bin/openssl", "openssl"),
    ("/usr/bin/systemd-nspawn", "systemd-container"),
    ("/usr/sbin/debootstrap", "debootstrap"),
    ("/usr/sbin/iptables", "iptables"),
];
/// The same for [`Need::Packaging`].
const APT_PACKAGING: &[(&str, &str)] = &[
    ("/usr/bin/buildah", "buildah"),
    ("/usr/sbin/debootstrap", "debootstrap"),
];
/// The same for [`Need::Chaos`].
const APT_CHAOS: &[(&str, &str)] = &[
    ("/usr/bin/bindfs", "bindfs"),
    ("/usr/sbin/haproxy", "haproxy"),
    ("/usr/sbin/mkfs.ext4", "e2fsprogs"),
];

pub(super) fn install(bench: &Bench<'_>) -> Tally {
    let failed = problems(bench).len() as u64;
    Tally {
        failed: if bench.strict { failed } else { 0 },
        ..Tally::default()
    }
}

/// Path of the program that runs the Rust SDKs.
pub(super) fn rust_sdks(bench: &Bench<'_>) -> PathBuf {
    bench.target.join("rust-sdks/debug/cairn-rust-sdks")
}

/// Installs missing clients and returns the errors, which it also prints. Downloads and compilations run at
/// the same time.
pub(super) fn problems(bench: &Bench<'_>) -> Vec<String> {
    let results = std::thread::scope(|scope| {
        let others = [
            scope.spawn(|| from_apt(bench).and(unpack_from_apt(bench, "slapd", &["slapd"]))),
            scope.spawn(|| from_pip(bench)),
            scope.spawn(|| from_npm(bench)),
            scope.spawn(|| from_conda(bench, "minio", MINIO)),
            scope.spawn(|| from_conda(bench, "helm", HELM)),
            scope.spawn(|| terraform(bench)),
            scope.spawn(|| sources(bench)),
            scope.spawn(|| from_conda(bench, "grpcurl", GRPCURL)),
            scope.spawn(|| install_cargo_deny(bench)),
        ];
        let compiled = [from_cargo(bench), garage(bench)];
        let mut results: Vec<Result<(), String>> = others
            .into_iter()
            .map(|other| {
                other
                    .join()
                    .unwrap_or_else(|_| Err("an installation panicked".into()))
            })
            .collect();
        results.extend(compiled);
        results
    });
    let problems: Vec<String> = results.into_iter().filter_map(Result::err).collect();
    for problem in &problems {
        console::say(&format!("clients: {problem}"));
    }
    if problems.is_empty() {
        console::say("clients: all are installed");
    }
    problems
}

fn terraform(bench: &Bench<'_>) -> Result<(), String> {
    if !bench.needs(Need::Terraform) {
        return Ok(());
    }
    from_conda(bench, "terraform", TERRAFORM)
}

fn sources(bench: &Bench<'_>) -> Result<(), String> {
    if !bench.needs(Need::Sources) {
        return Ok(());
    }
    from_conda(bench, "rclone", RCLONE)?;
    install_server(bench, "garage-release")?;
    install_server(bench, "seaweedfs")
}

pub(super) fn install_cargo_deny(bench: &Bench<'_>) -> Result<(), String> {
    if on_path("cargo-deny").is_some() {
        return Ok(());
    }
    from_conda(bench, "cargo-deny", CARGO_DENY)
}

fn downloads(bench: &Bench<'_>) -> PathBuf {
    bench.clients().join("downloads")
}

/// Prepares a program so that pip and npm keep their downloads below the target folder, and not in the home folder.
pub(super) fn installer(bench: &Bench<'_>, program: PathBuf) -> Command {
    let mut command = Command::new(program);
    command.env("XDG_CACHE_HOME", downloads(bench));
    command.env("npm_config_cache", downloads(bench).join("npm"));
    command
}

/// micromamba lists every environment in the home folder, whatever its settings say. So it gets a home of its own, and
/// is told where the settings of the user are, which may name a mirror.
fn micromamba(bench: &Bench<'_>) -> Option<Command> {
    let mut command = installer(bench, on_path("micromamba")?);
    command.env("HOME", downloads(bench));
    command.env("MAMBA_ROOT_PREFIX", downloads(bench).join("mamba"));
    for (variable, name) in [("CONDARC", ".condarc"), ("MAMBARC", ".mambarc")] {
        let settings = std::env::home_dir().map(|home| home.join(name));
        if let Some(settings) = settings.filter(|file| file.is_file())
            && std::env::var_os(variable).is_none()
        {
            command.env(variable, settings);
        }
    }
    Some(command)
}

/// Returns whether the folder was installed from exactly this list.
fn is_filled(folder: &Path, wanted: &str) -> bool {
    std::fs::read_to_string(folder.join("installed")).is_ok_and(|have| have == wanted)
}

fn filled(folder: &Path, wanted: &str) -> Result<(), String> {
    std::fs::write(folder.join("installed"), wanted).map_err(|why| why.to_string())
}

fn from_pip(bench: &Bench<'_>) -> Result<(), String> {
    let mut environments = ENVIRONMENTS.to_vec();
    if bench.needs(Need::AllClients) {
        environments.extend(MORE_ENVIRONMENTS);
    }
    if bench.needs(Need::Moto) {
        environments.push(MOTO);
    }
    if bench.needs(Need::Engines) {
        environments.push(ENGINES);
    }
    environments
        .into_iter()
        .try_for_each(|environment| python_environment(bench, environment))
}

fn python_environment(bench: &Bench<'_>, (name, list): (&str, &str)) -> Result<(), String> {
    let python = on_path("python3").ok_or("no python3 on the path")?;
    let root = bench.repository.root();
    let environment = bench.clients().join(name);
    let list = root.join(SOURCES).join("environments").join(list);
    let wanted =
        std::fs::read_to_string(&list).map_err(|why| format!("{}: {why}", list.display()))?;
    if is_filled(&environment, &wanted) {
        return Ok(());
    }
    let mut make = Command::new(python);
    make.args(["-m", "venv", "--clear"]).arg(&environment);
    if name != "venv" {
        make.arg("--without-pip");
    }
    done(&run_quiet(&mut make, root), "python3 -m venv")?;
    let mut pip = installer(bench, bench.clients().join("venv/bin/python"));
    pip.args(["-m", "pip", "--python"])
        .arg(environment.join("bin/python"));
    pip.args([
        "install",
        "--quiet",
        "--disable-pip-version-check",
        "--no-input",
    ]);
    pip.args(["--no-deps", "--requirement"]).arg(&list);
    done(&run_quiet(&mut pip, root), "pip install")?;
    filled(&environment, &wanted)
}

/// Installs a server of conda-forge in `target/clients/NAME`.
pub(super) fn install_server(bench: &Bench<'_>, name: &str) -> Result<(), String> {
    match name {
        "seaweedfs" => from_conda(bench, name, SEAWEEDFS),
        "minio" => from_conda(bench, name, MINIO),
        "garage-release" => from_conda(bench, name, GARAGE_RELEASE),
        _ => Err(format!("{name} cannot be installed")),
    }
}

/// Installs aws-cli in `target/clients/venv`.
pub(super) fn install_aws(bench: &Bench<'_>) -> Result<(), String> {
    let [with_aws, ..] = ENVIRONMENTS;
    python_environment(bench, with_aws)
}

/// Installs the programs of `tests/nat-and-nginx.sh`, and returns their folders.
pub(super) fn install_for_nat(bench: &Bench<'_>) -> Result<Vec<PathBuf>, String> {
    from_apt(bench)?;
    install_aws(bench)?;
    from_conda(bench, "nat", NAT)?;
    Ok(["nat/sbin", "nat/bin", "venv/bin"]
        .map(|folder| bench.clients().join(folder))
        .into())
}

fn from_conda(bench: &Bench<'_>, name: &str, packages: &[&str]) -> Result<(), String> {
    let folder = bench.clients().join(name);
    let wanted = packages.join("\n");
    if is_filled(&folder, &wanted) {
        return Ok(());
    }
    let create = micromamba(bench);
    let mut create = create.ok_or_else(|| format!("{name} is installed with micromamba"))?;
    let _ = std::fs::remove_dir_all(&folder);
    create.args(["create", "--yes", "--quiet", "--override-channels"]);
    create.args(["--channel", "conda-forge", "--prefix"]);
    create.arg(&folder).args(packages);
    done(
        &run_quiet(&mut create, bench.repository.root()),
        "micromamba create",
    )?;
    filled(&folder, &wanted)
}

fn from_npm(bench: &Bench<'_>) -> Result<(), String> {
    if !bench.needs(Need::AllClients) {
        return Ok(());
    }
    let npm = on_path("npm").ok_or("no npm on the path")?;
    let from = bench.repository.root().join(MINIO_JS);
    let folder = bench.clients().join("minio-js");
    let told = |why: std::io::Error| format!("minio-js: {why}");
    std::fs::create_dir_all(&folder).map_err(told)?;
    // Node.js searches packages next to the script.
    for name in ["package.json", "package-lock.json", "run.mjs"] {
        std::fs::copy(from.join(name), folder.join(name)).map_err(told)?;
    }
    let wanted = std::fs::read_to_string(folder.join("package-lock.json")).map_err(told)?;
    if is_filled(&folder, &wanted) {
        return Ok(());
    }
    let mut install = installer(bench, npm);
    install.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund"]);
    done(&run_quiet(&mut install, &folder), "npm ci")?;
    filled(&folder, &wanted)
}

/// The Rust SDKs have a workspace and a target folder of their own. They take minutes to compile.
fn from_cargo(bench: &Bench<'_>) -> Result<(), String> {
    if !bench.needs(Need::AllClients) {
        return Ok(());
    }
    let root = bench.repository.root();
    let mut build = cargo();
    build.args(["build", "--quiet", "--locked"]);
    build.args([
        "--manifest-path",
        "compat-suite/rust-sdks/Cargo.toml",
        "--target-dir",
    ]);
    build.arg(bench.target.join("rust-sdks"));
    done(
        &run_quiet(&mut build, root),
        "cargo build of compat-suite/rust-sdks",
    )
}

/// Compiles Garage once and then deletes the build folder.
fn garage(bench: &Bench<'_>) -> Result<(), String> {
    let folder = bench.clients().join("garage");
    let wanted = GARAGE.join(" ");
    if !bench.needs(Need::Garage) || is_filled(&folder, &wanted) {
        return Ok(());
    }
    console::say("clients: compiling Garage takes about 15 minutes");
    let build = bench.target.join("garage-build");
    let mut install = cargo();
    install.args(GARAGE).arg("--root").arg(&folder);
    install.arg("--target-dir").arg(&build);
    // The build time matters here, not the speed of the server.
    install.env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "1");
    done(
        &run_quiet(&mut install, bench.repository.root()),
        "cargo install of Garage",
    )?;
    let _ = std::fs::remove_dir_all(build);
    filled(&folder, &wanted)
}

fn may_change_system() -> bool {
    std::env::var(INSTALL_PACKAGES).is_ok_and(|value| value == "true")
}

/// Installs the Debian packages that are missing, if that is requested.
pub(super) fn from_apt(bench: &Bench<'_>) -> Result<(), String> {
    let mut packages = APT.to_vec();
    if bench.needs(Need::AllClients) {
        packages.extend(APT_CLIENTS);
    }
    if bench.needs(Need::Brokers) {
        packages.extend(APT_BROKERS);
    }
    if bench.needs(Need::Platforms) {
        packages.extend(APT_PLATFORMS);
    }
    if bench.needs(Need::Packaging) {
        packages.extend(APT_PACKAGING);
    }
    if bench.needs(Need::Chaos) {
        packages.extend(APT_CHAOS);
    }
    let absent: Vec<&str> = missing(&packages, &|file| Path::new(file).exists());
    if absent.is_empty() {
        return Ok(());
    }
    let root = bench.repository.root();
    if !may_change_system() || !rustix::process::geteuid().is_root() {
        return Err(format!(
            "these Debian packages are missing; install them, or run as root with {INSTALL_PACKAGES}=true: {}",
            absent.join(" ")
        ));
    }
    let apt = |arguments: &[&str], packages: &[&str]| {
        let mut command = Command::new("apt-get");
        command
            .env("DEBIAN_FRONTEND", "noninteractive")
            .args(arguments)
            .args(packages);
        run_quiet(&mut command, root)
    };
    done(&apt(&["update", "-qq"], &[]), "apt-get update")?;
    let arguments = ["install", "-y", "-qq", "--no-install-recommends"];
    done(&apt(&arguments, &absent), "apt-get install")
}

/// Unpacks Debian packages and the libraries that they lack below the target folder. An installation would start their
/// services.
fn unpack_from_apt(bench: &Bench<'_>, name: &str, packages: &[&str]) -> Result<(), String> {
    let folder = bench.clients().join(name);
    let wanted = packages.join("\n");
    if is_filled(&folder, &wanted) {
        return Ok(());
    }
    let apt = on_path("apt-get").ok_or_else(|| format!("{name} is downloaded with apt-get"))?;
    let (root, archives) = (bench.repository.root(), folder.join("archives"));
    let told = |why: std::io::Error| format!("{name}: {why}");
    std::fs::create_dir_all(archives.join("partial")).map_err(told)?;
    let mut download = Command::new(&apt);
    download.args(["install", "-y", "-qq", "--no-install-recommends"]);
    download.args(["--download-only", "--reinstall", "-oDebug::NoLocking=1"]);
    download.arg(format!("-oDir::Cache::archives={}", archives.display()));
    download.args(packages);
    let mut downloaded = run_quiet(&mut download, root);
    if !downloaded.success && may_change_system() {
        let updated = run_quiet(Command::new(&apt).args(["update", "-qq"]), root);
        done(&updated, "apt-get update")?;
        downloaded = run_quiet(&mut download, root);
    }
    done(&downloaded, &format!("the download of {name}"))?;
    for file in std::fs::read_dir(&archives).map_err(told)? {
        let file = file.map_err(told)?.path();
        if file.extension().is_some_and(|extension| extension == "deb") {
            let mut unpack = Command::new("dpkg-deb");
            unpack.arg("--extract").arg(file).arg(&folder);
            done(&run_quiet(&mut unpack, root), "dpkg-deb --extract")?;
        }
    }
    filled(&folder, &wanted)
}

/// Installs the programs that the scenarios of `tests/deployment` run, and the minimal Debian of their containers.
pub(super) fn install_platforms(bench: &Bench<'_>) -> Result<(), String> {
    from_apt(bench)?;
    from_pip(bench)?;
    unpack_from_apt(bench, "docker", DOCKER)?;
    from_conda(bench, "helm", HELM)?;
    from_conda(bench, "minio", MINIO)?;
    from_conda(bench, "kubernetes", KUBERNETES)?;
    install_debian(bench)
}

/// Installs the programs of `tests/deployment/rehearsal.py`, and returns the folders of those that build a release.
pub(super) fn install_for_rehearsal(bench: &Bench<'_>) -> Result<[PathBuf; 2], String> {
    from_apt(bench)?;
    from_pip(bench)?;
    from_conda(bench, "helm", HELM)?;
    from_conda(bench, "rehearsal", REHEARSAL)?;
    install_debian(bench)?;
    let root = bench.repository.root();
    let (script, folder) = (root.join(RELEASE_TOOLS), bench.clients().join("release"));
    let wanted =
        std::fs::read_to_string(&script).map_err(|why| format!("{RELEASE_TOOLS}: {why}"))?;
    if !is_filled(&folder, &wanted) {
        let mut install = installer(bench, script);
        done(&run_quiet(install.arg(&folder), root), RELEASE_TOOLS)?;
        filled(&folder, &wanted)?;
    }
    Ok([folder.join("bin"), bench.clients().join("helm/bin")])
}

fn install_debian(bench: &Bench<'_>) -> Result<(), String> {
    let (folder, wanted) = (bench.clients().join("debian"), DEBIAN.join(" "));
    if is_filled(&folder, &wanted) {
        return Ok(());
    }
    let _ = std::fs::remove_dir_all(&folder);
    // An interrupted debootstrap must leave no mounts in the folder.
    let mut bootstrap = Command::new("unshare");
    bootstrap
        .args(["--mount", "debootstrap"])
        .args(DEBIAN)
        .arg(&folder);
    done(
        &run_quiet(&mut bootstrap, bench.repository.root()),
        "debootstrap",
    )?;
    filled(&folder, &wanted)
}

/// The packages whose file does not exist.
fn missing<'p>(packages: &[(&str, &'p str)], exists: &dyn Fn(&str) -> bool) -> Vec<&'p str> {
    packages
        .iter()
        .filter(|(file, _)| !exists(file))
        .map(|(_, package)| *package)
        .collect()
}

fn done(finished: &Finished, what: &str) -> Result<(), String> {
    if finished.success {
        return Ok(());
    }
    let lines: Vec<&str> = finished.output.lines().collect();
    let tail = lines
        .get(lines.len().saturating_sub(5)..)
        .unwrap_or(&[])
        .join("\n");
    Err(format!("{what} failed: {tail}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn asks_only_for_what_is_missing() {
        let absent = missing(APT, &|file| file != "/usr/bin/s3cmd");
        assert_eq!(absent, ["s3cmd"]);
        assert!(missing(APT, &|_| true).is_empty());
    }

    #[test]
    fn says_what_failed_with_the_end_of_its_output() {
        let output = (0..9).map(|n| format!("line {n}\n")).collect();
        let why = done(
            &Finished {
                success: false,
                output,
            },
            "pip install",
        )
        .unwrap_err();
        assert!(why.starts_with("pip install failed: line 4\n"), "{why}");
        assert!(
            done(
                &Finished {
                    success: true,
                    output: String::new()
                },
                "x"
            )
            .is_ok()
        );
    }
}
