"""Makes a release with the settings of the workflow, and installs and runs its files.

`cargo xtask test --long release` starts this. A small C program stands in for the program for ARM64.
"""

import json
import os
import re
import shutil
import subprocess
import tarfile
import tomllib
from pathlib import Path

import pytest
import yaml

from programs import CAIRN, CLIENTS, HELM, PROJECT, CommandError, run

TARGET = CLIENTS.parent
VERSION = tomllib.loads((PROJECT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
WORKFLOW = (PROJECT / ".github/workflows/release.yml").read_text()
SETTINGS = {
    "github.repository": "team/cairn",
    "github.server_url": "https://git.example.org",
    "vars.MAINTAINER_EMAIL": "packages@example.org",
    "vars.MAINTAINER_NAME": "Packagers",
    "vars.REGISTRY": "registry.example.org",
    "vars.REGISTRY_NAMESPACE": "team",
}
URL = "https://git.example.org/team/cairn"
# A crate, and the authors of the C code in jemalloc, Zstandard, AWS-LC and ring.
CREDITS = ["Tokio Contributors", "Jason Evans", "Meta Platforms", "Stephan Mueller", "Brian Smith"]
# Starts the server with the command in its arguments, and stores and reads an object.
ROUND_TRIP = """
export CAIRN_ROOT_ACCESS_KEY=rootadmin CAIRN_ROOT_SECRET_KEY=correct-horse
export AWS_ACCESS_KEY_ID=rootadmin AWS_SECRET_ACCESS_KEY=correct-horse CAIRN_ENDPOINT=http://127.0.0.1:9000
"$@" server "$(mktemp -d "$PWD/store.XXXXXX")" >&2 &
until "$@" health >&2; do kill -0 $!; sleep 1; done
echo stored > object
"$@" mb s3://first >&2
"$@" cp object s3://first/ >&2
"$@" cat s3://first/object
kill $!
wait $!
"""


def isolated(*words: str | Path) -> str:
    """Run a command with only a loopback network. Its mounts and its children end with it."""
    unshare = ["unshare", "--net", "--mount", "--pid", "--kill-child", "--mount-proc"]
    return run("env", "-i", "PATH=/usr/sbin:/usr/bin", *unshare, "sh", "-ec", 'ip link set lo up; "$@"', "-", *words)


def workflow(settings: dict[str, str]) -> dict:
    return yaml.safe_load(re.sub(r"\$\{\{ (\S+) }}", lambda found: settings.get(found[1], ""), WORKFLOW))


def release(settings: dict[str, str], *programs: Path) -> None:
    """Run the workflow's command with its variables. Like a runner, this has no user in git."""
    found = workflow(settings)
    variables = found["env"] | {name: value or "" for name, value in found["jobs"]["build"]["env"].items()}
    variables |= {"GIT_CONFIG": os.devnull}
    command = ["cargo", "xtask", "release", "--tag", f"v{VERSION}", *programs]
    done = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True)
    if done.returncode != 0:
        raise CommandError(done.stdout + done.stderr)


def check_notices(folder: Path) -> None:
    crates = (folder / "third-party/crates.txt").read_text()
    assert [name for name in CREDITS if name not in crates] == []
    assert "The Rust Project" in (folder / "third-party/rust-standard-library.html").read_text()


@pytest.fixture(scope="session")
def upload(tmp_path_factory: pytest.TempPathFactory) -> Path:
    other = tmp_path_factory.mktemp("arm64") / "cairn"
    source = other.with_suffix(".c")
    source.write_text(f"""
        #include <stdio.h>
        #include <sys/stat.h>
        int main(int count, char **words) {{
            if (count == 3 && words[1][0] == 'm') {{
                mkdir("usr/share/man", 0755);
                return mkdir(words[2], 0755);
            }}
            puts({json.dumps(run(CAIRN, "--version").strip())});
        }}
    """)
    run("python3", "-m", "ziglang", "cc", "-target", "aarch64-linux-gnu.2.28", "-o", other, source)
    release(SETTINGS, CAIRN, other)
    return TARGET / "upload"


def test_the_workflows_are_valid_and_publish_last() -> None:
    run(CLIENTS / "rehearsal/bin/actionlint", *PROJECT.glob(".github/workflows/*"))
    jobs = workflow(SETTINGS)["jobs"]
    assert set(jobs["publish"]["needs"]) == set(jobs) - {"publish"}
    *_, wheels, page = jobs["publish"]["steps"]
    assert wheels["uses"].startswith("pypa/") and wheels["with"]["skip-existing"]
    assert "--draft=false" in page["run"]


@pytest.mark.parametrize(
    ("setting", "variable"),
    [("MAINTAINER_EMAIL", "DEBEMAIL"), ("REGISTRY", "RELEASE_IMAGE"), ("REGISTRY_NAMESPACE", "RELEASE_IMAGE")],
)
def test_a_missing_setting_stops_the_release(setting: str, variable: str) -> None:
    with pytest.raises(CommandError, match=variable):
        release(SETTINGS | {f"vars.{setting}": ""}, CAIRN)


def test_the_checksums_cover_all_files_and_the_sbom_names_the_crates(upload: Path) -> None:
    checked = run("env", "--chdir", upload, "sha256sum", "--check", "SHA256SUMS").splitlines()
    assert len(checked) == len(os.listdir(upload)) - 1 == 8
    bill = json.loads((upload / f"cairn-{VERSION}.cdx.json").read_text())
    assert bill["metadata"]["component"]["name"] == "cairn"
    crates = {component["name"] for component in bill["components"]}
    assert {"aws-lc-sys", "tokio"} <= crates and "proptest" not in crates


@pytest.mark.parametrize("architecture", ["amd64", "arm64"])
def test_a_debian_package_asks_for_the_glibc_of_its_program(upload: Path, architecture: str) -> None:
    package = upload / f"cairn_{VERSION}-1_{architecture}.deb"
    fields = yaml.safe_load(run("dpkg-deb", "--field", package, "Depends", "Maintainer", "Homepage"))
    assert fields["Depends"].startswith("libc6 (>= 2.28), systemd")
    assert (fields["Maintainer"], fields["Homepage"]) == ("Packagers <packages@example.org>", URL)
    assert run("ar", "t", package).split() == ["debian-binary", "control.tar.xz", "data.tar.xz"]


def test_the_debian_package_serves_objects(upload: Path, tmp_path: Path) -> None:
    root = tmp_path / "root"
    run("cp", "--archive", CLIENTS / "debian", root)
    shutil.copy(upload / f"cairn_{VERSION}-1_amd64.deb", root / "cairn.deb")
    script = f"mount -t proc none /proc; dpkg --install cairn.deb >&2; {ROUND_TRIP}"
    assert isolated("chroot", root, "sh", "-ec", script, "-", "cairn") == "stored\n"
    check_notices(root / "usr/share/doc/cairn")


def test_the_tarball_has_the_notices(upload: Path, tmp_path: Path) -> None:
    name = f"cairn-{VERSION}-linux-x86_64"
    with tarfile.open(upload / f"{name}.tar.gz") as archive:
        archive.extractall(tmp_path)
    check_notices(tmp_path / name / "share/doc/cairn")


def test_the_wheel_serves_objects_on_the_oldest_glibc(upload: Path, tmp_path: Path) -> None:
    (wheel,) = upload.glob("*-manylinux_2_28_x86_64.whl")
    run(CLIENTS / "venv/bin/python", "-m", "pip", "install", "--no-index", "--target", tmp_path, wheel)
    (information,) = tmp_path.glob("*.dist-info")
    assert f"Project-URL: Homepage, {URL}\n" in (information / "METADATA").read_text()
    check_notices(information / "licenses")
    (libraries,) = CLIENTS.glob("rehearsal/x86_64-*/sysroot/lib64")
    cairn = [libraries / "ld-2.28.so", "--library-path", libraries, tmp_path / "bin/cairn"]
    assert isolated("env", "--chdir", tmp_path, "sh", "-ec", ROUND_TRIP, "-", *cairn) == "stored\n"


def test_the_image_serves_objects(upload: Path, tmp_path: Path) -> None:
    (step,) = (one["with"] for one in workflow(SETTINGS)["jobs"]["publish"]["steps"] if one.get("id") == "image")
    arguments = [f"--build-arg={argument}" for argument in step["build-args"].split()]
    context = TARGET / Path(step["context"]).relative_to("target")

    def buildah(*words: str | Path) -> str:
        storage = [f"--root={tmp_path}/images", f"--runroot={tmp_path}/run", "--storage-driver=vfs"]
        return isolated("env", "BUILDAH_ISOLATION=chroot", "buildah", *storage, *words)

    # A minimal Debian stands in for the official image.
    buildah("from", "--name=base", "scratch")
    buildah("add", "base", CLIENTS / "debian", "/")
    buildah("commit", "--rm", "base", "debian:bookworm-slim")
    buildah("build", "--pull-never", "--format=docker", f"--file={step['file']}", "--tag=cairn", *arguments, context)
    buildah("from", "--pull-never", "--name=server", "cairn")
    assert buildah("run", "server", "sh", "-ec", f"id -u; {ROUND_TRIP}", "-", "cairn") == "10001\nstored\n"
    check_notices(Path(buildah("mount", "server").strip()) / "usr/share/doc/cairn")


def test_the_chart_names_the_image_of_the_workflow(upload: Path) -> None:
    found = workflow(SETTINGS | {"env.RELEASE_IMAGE": workflow(SETTINGS)["env"]["RELEASE_IMAGE"]})
    (step,) = (one["with"] for one in found["jobs"]["publish"]["steps"] if one.get("id") == "image")
    pushed = dict(option.split("=") for option in step["outputs"].split(","))["name"]
    values = "--set=rootAccessKey=rootadmin,rootSecretKey=correct-horse,buckets[0].name=first"
    rendered = run(HELM, "template", upload / f"cairn-{VERSION}.tgz", values)
    assert set(re.findall(r'image: "(.*)"', rendered)) == {f"{pushed}:{VERSION}"}
    assert pushed == "registry.example.org/team/cairn"
