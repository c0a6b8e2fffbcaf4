"""The Debian package on a minimal Debian that systemd has booted."""

import os
import re
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from load import Load, client, is_healthy
from programs import CLIENTS, ROOT_KEYS, CommandError, eventually, last_release, released_folder, run, start

ENDPOINT = "http://127.0.0.1:9000"


class Machine:
    """A container with three disks below /mnt. The third disk fails when its FUSE daemon is killed."""

    def __init__(self, folder: Path) -> None:
        self.root = folder / "root"
        run("cp", "--archive", f"{CLIENTS}/debian/.", self.root)
        for disk in [folder / "backing", *(self.root / f"mnt/disk{number}" for number in (1, 2, 3))]:
            disk.mkdir()
        self.third_disk = start("bindfs", "bindfs", "-f", folder / "backing", self.root / "mnt/disk3")
        eventually("the disk is mounted", (self.root / "mnt/disk3").is_mount)
        options = ["--boot", "--register=no", "--keep-unit", "--link-journal=no", "--directory", self.root]
        self.container = start("systemd", "systemd-nspawn", *options)
        eventually("systemd has booted", lambda: self.shell("systemctl is-active multi-user.target"))

    def shell(self, script: str) -> str:
        init = run("pgrep", "--parent", str(self.container.pid), "--exact", "systemd").strip()
        return run("nsenter", "--all", "--target", init, "sh", "-ec", script)

    def install(self, package: Path) -> None:
        shutil.copy(package, self.root / "root/cairn.deb")
        self.shell("dpkg --force-confold --install /root/cairn.deb")

    def configure(self, **settings: str) -> None:
        settings |= {"CAIRN_ROOT_ACCESS_KEY": ROOT_KEYS[0], "CAIRN_ROOT_SECRET_KEY": ROOT_KEYS[1]}
        with (self.root / "etc/cairn/server.env").open("a") as file:
            file.writelines(f"{name}={value}\n" for name, value in settings.items())
        self.shell("systemctl daemon-reload")

    def journal(self) -> str:
        return self.shell("journalctl --sync; journalctl --unit=cairn --output=cat")

    def server_process(self) -> int:
        return int(self.shell("systemctl show --value --property=MainPID cairn"))


@pytest.fixture
def package(pytestconfig: pytest.Config) -> Path:
    return pytestconfig.getoption("package") or pytest.fail("pass --package=FILE.deb from `cargo xtask package`")


@pytest.fixture
def machine(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Machine]:
    booted, failures = Machine(tmp_path), request.session.testsfailed
    yield booted
    if request.session.testsfailed > failures:
        print(booted.journal())
    booted.container.send_signal(signal.SIGTERM)
    booted.container.wait()


def released_package(folder: Path) -> Path:
    """Pack the program of the last release with the units, settings and scripts of its commit."""
    source, tree = released_folder("packaging", folder), folder / "tree"
    for pattern, place, mode in [
        ("debian/p*", "DEBIAN", "755"),
        ("settings/*.env", "etc/cairn", "644"),
        ("systemd/*.service", "usr/lib/systemd/system", "644"),
        ("systemd/cairn.conf", "usr/lib/sysusers.d", "644"),
        ("systemd/cairn-mounts", "usr/lib/systemd/system-generators", "755"),
    ]:
        run("install", "-D", "--mode", mode, "--target-directory", tree / place, *source.glob(pattern))
    run("install", "-D", os.environ["CAIRN_RELEASED"], tree / "usr/bin/cairn")
    (tree / "DEBIAN/conffiles").write_text("".join(f"/etc/cairn/{file.name}\n" for file in tree.glob("etc/cairn/*")))
    (tree / "DEBIAN/control").write_text(
        f"Package: cairn\nVersion: {last_release()[0]}-1\nArchitecture: all\nMaintainer: Cairn\nDescription: Cairn\n"
    )
    run("dpkg-deb", "-Znone", "--build", tree, folder / "released.deb")
    return folder / "released.deb"


def test_an_upgrade_restarts_the_server_and_keeps_all_writes(package: Path, machine: Machine, tmp_path: Path) -> None:
    machine.install(released_package(tmp_path))
    machine.configure()
    machine.shell("systemctl enable --now cairn")
    s3 = client(ENDPOINT)
    with Load(lambda: s3).during("the upgrade", allow_outage=True):
        machine.install(package)
    machine.shell(f"cmp /proc/{machine.server_process()}/exe /usr/bin/cairn; systemctl is-enabled cairn")
    machine.shell("dpkg --purge cairn; test -d /var/lib/cairn/shards")
    assert not is_healthy(ENDPOINT)


def test_the_service_finds_the_memory_and_reloads(package: Path, machine: Machine) -> None:
    machine.install(package)
    machine.configure(CAIRN_LOG="info,cairn_dirs::budget=debug")
    machine.shell("! dpkg --status procps && systemctl start cairn")
    budget = int(re.findall(r"memory_mib=(\d+)", machine.journal())[0]) << 20
    assert budget == pytest.approx(os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2, rel=0.05)
    before = machine.server_process()
    machine.shell("systemctl reload cairn")
    eventually("the server is ready", lambda: is_healthy(ENDPOINT))
    assert machine.server_process() == before


def test_the_service_names_a_forbidden_path_and_starts_with_a_dead_disk(package: Path, machine: Machine) -> None:
    machine.install(package)
    machine.shell("mkdir /disk; chown cairn: /disk /mnt/disk?")
    machine.configure(DIRECTORIES="/disk")
    with pytest.raises(CommandError):
        machine.shell("systemctl start cairn")
    assert "ReadWritePaths" in machine.journal()

    machine.configure(DIRECTORIES="/mnt/disk1 /mnt/disk2 /mnt/disk3", OPTIONS="--coding 1+2")
    machine.shell("systemctl restart cairn")
    s3 = client(ENDPOINT)
    with Load(lambda: s3).during("the restart with a dead disk", allow_outage=True):
        machine.third_disk.kill()
        machine.shell("systemctl restart cairn")
